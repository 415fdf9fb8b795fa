/* eslint-disable -- generated */
// Generated from settings/ by `npm run expected`. Do not edit.
import type * as pulumi from "@pulumi/pulumi";

export interface ConsulClusterArgs {
  /**
   * Deployment environment. `prod` protects ECS instances, disks and the CA key from deletion and replacement, and requests more CPU for agents and caches.
   */
  environment: "prod" | "staging" | "dev" | "local";
  /**
   * Name of the Consul datacenter. Default: "dc1".
   */
  datacenter?: string;
  /**
   * Required, except for local servers. Consul version to run on servers and agents. See docs/reference/settings.md#choose-a-consul-version.
   */
  version?: string;
  /**
   * Base URL from which ECS servers download Consul. It must serve <version>/consul_<version>_linux_<arch>.zip and its SHA256SUMS file. Default: "https://releases.hashicorp.com/consul".
   */
  downloadMirror?: string;
  /**
   * SHA-256 checksum of the Consul zip file, in hex. If empty, the mirror's SHA256SUMS file is used.
   */
  downloadSha256?: string;
  /**
   * Registry and namespace of the Consul image. Pods pull <imageRegistry>/consul:<version>. The default is on Docker Hub. Default: "hashicorp".
   */
  imageRegistry?: string;
  /**
   * Digest that pins the Consul image (sha256:...). If empty, the image is pulled by tag.
   */
  imageDigest?: string;
  /**
   * Names of existing Secrets in `cluster.namespace` used to pull the image.
   */
  imagePullSecrets?: string[];
  /**
   * Login for a private registry. The stack creates a pull secret from it, which all its pods use. See docs/operations/mainland-china.md.
   */
  registryCredentials?: {
    /**
     * User name for the registry.
     */
    username: string;
    /**
     * Password or access token. Set it with `--secret --path`.
     */
    password: pulumi.Input<string>;
    /**
     * Host of the registry. If not set, the registry of the Consul image (the `consulImage` output).
     */
    server?: string;
  };
  /**
   * Log level of servers and agents. Default: "info".
   */
  logLevel?: "trace" | "debug" | "info" | "warn" | "error";
  /**
   * Scales Raft timeouts on the servers. 1 gives the fastest failover and needs fast hosts. Default: 1.
   */
  raftMultiplier?: number;
  /**
   * How long Consul retains metrics for Prometheus. Use at least twice the scrape interval. Default: "360s".
   */
  telemetryRetention?: string;
  /**
   * Gossip encryption keys.
   */
  gossip?: {
    /**
     * Generation of the primary gossip encryption key. Rotation takes three steps. See docs/operations/rotate.md. Default: 1.
     */
    generation?: number;
    /**
     * Other key generations in every node's keyring. During a rotation, list the new key before it becomes primary, and list the old key until no node starts with that key.
     */
    alsoAccepted?: number[];
    /**
     * Number of days after which the gossip key is due for rotation. Default: 365.
     */
    lifetimeDays?: number;
    /**
     * Gossip key of the cluster being migrated (16, 24 or 32 bytes, base64-encoded). Used as generation 1. Set it with `--secret`. See docs/operations/migration.md.
     */
    existingKey?: string;
  };
  /**
   * The CA and the server TLS certificates.
   */
  certificates?: {
    /**
     * Generation of the CA that signs certificates. Rotation takes three steps. See docs/operations/rotate.md. Default: 1.
     */
    caGeneration?: number;
    /**
     * Other CA generations to trust. During a rotation, list the new CA before it signs certificates, and list the old CA until that CA is no longer in use.
     */
    caAlsoTrusted?: number[];
    /**
     * Validity period of the CA certificate, in days. A change reissues the certificate with the same key. Default: 3650.
     */
    caDays?: number;
    /**
     * Validity period of server certificates, in days. Must not exceed `certificates.caDays`. The default shrinks to half of that, but not below a year. Default: 1095.
     */
    serverDays?: number;
    /**
     * `pulumi up` renews server certificates that expire within this many days. Must be less than `certificates.serverDays`. The default shrinks to two thirds of that. Default: 365.
     */
    renewDays?: number;
    /**
     * Previews warn if a certificate, the CA or the gossip key expires within this many days. Default: 30.
     */
    warnDays?: number;
  };
  /**
   * ACL tokens of the Consul nodes that this stack manages.
   */
  tokens?: {
    /**
     * Increment to rotate the ACL tokens of the agents and the add-ons. Default: 1.
     */
    agentGeneration?: number;
    /**
     * Increment to rotate the management token and the servers' own tokens. See docs/operations/rotate.md. Default: 1.
     */
    managementGeneration?: number;
    /**
     * Keeps the previous management token valid during a rotation. Remove this setting to revoke that token. Default: false.
     */
    keepOldManagementToken?: boolean;
    /**
     * Lets agents keep reporting the health of instances whose token was revoked. Root on any node can then register any service. Set this option in the stack that creates the agents' token. See docs/reference/security.md. Default: false.
     */
    agentsWriteServices?: boolean;
  };
  /**
   * The quorum gate: health checks that run before a server is changed and at the end of `pulumi up`. See docs/reference/architecture.md.
   */
  gate?: {
    /**
     * How long an update waits for servers to be healthy voters, before each server is changed and at the end. Also limits the wait for an instance to accept commands. Default: 10.
     */
    waitMinutes?: number;
    /**
     * Names of failed servers. The quorum gate does not wait for them, and an update repairs them. Clear the list afterwards.
     */
    skip?: string[];
    /**
     * Lets an update remove `migration` although some services have no ACL token, or may have none. Remove this setting afterwards.
     */
    ignoreMissingTokens?: boolean;
    /**
     * Lets an update delete something that is in use. The error of the rejected update names the entry to add. Remove the entry afterwards.
     */
    allowDeletion?: (
      | "coredns-patch"
      | "node-gossip-rules"
      | "namespace"
      | "server-volumes"
      | "snapshot-volume"
      | "controller"
      | "app-tokens"
      | "agents"
      | "injection"
    )[];
  };
  /**
   * Set only while migrating an existing cluster to this stack. See docs/operations/migration.md.
   */
  migration?: {
    /**
     * IP addresses of the legacy servers, which the new servers join and replace. Clear the list after they leave the cluster.
     */
    servers?: string[];
    /**
     * ACL mode of the legacy cluster: `none` if ACLs are disabled, otherwise its `default_policy` (`allow` if unset). Until the migration ends, the new nodes allow whatever the legacy cluster allows. Default: "deny".
     */
    acl?: "none" | "allow" | "deny";
    /**
     * TLS mode of the new servers. `offer` accepts incoming TLS connections, and otherwise matches the legacy cluster. `use` switches to this stack's CA for all connections, and requires that no legacy node remains. Default: "offer".
     */
    tls?: "offer" | "use";
    /**
     * Set if the legacy servers use TLS for RPC.
     */
    legacyTls?: {
      /**
       * The CAs that the legacy nodes trust (their `ca_file`) and any intermediate CAs, in PEM format. The new nodes trust them until the migration ends.
       */
      caBundle: string;
      /**
       * Private key of one of those CAs. The key signs the new servers' certificates until `migration.tls` is `use`, and is not sent to any node. Set it with `--secret`.
       */
      caKey?: pulumi.Input<string>;
      /**
       * The legacy servers' `verify_incoming` for RPC. If false, the new servers also accept plaintext RPC. Default: true.
       */
      verifyIncoming?: boolean;
      /**
       * The legacy servers' `verify_server_hostname`. If false, their certificates need not have the name `server.<datacenter>.consul`. Default: true.
       */
      verifyServerHostname?: boolean;
    };
  };
  /**
   * The Kubernetes cluster that hosts agents, server pods and application Secrets.
   */
  cluster?: {
    /**
     * ID of an ACK cluster. Its kubeconfig is fetched with the current Alibaba Cloud credentials.
     */
    ackClusterId?: pulumi.Input<string>;
    /**
     * Use the private endpoint of `cluster.ackClusterId`. Pulumi and the CLI must then reach the cluster's VPC.
     */
    privateEndpoint?: boolean;
    /**
     * Contents of a kubeconfig file. Set it with `--secret --path`.
     */
    kubeconfig?: pulumi.Input<string>;
    /**
     * Context to use from `cluster.kubeconfig`, or from the local kubeconfig if that is not set.
     */
    context?: string;
    /**
     * Namespace for the Consul resources in the cluster. Default: "consul".
     */
    namespace?: string;
    /**
     * Whether to create the namespace. Set to false if the namespace is managed elsewhere. A namespace that the stack has already created is then kept. Default: true.
     */
    createNamespace?: boolean;
    /**
     * Labels to add to all pods of this stack: agents, servers and Jobs.
     */
    podLabels?: {
      [k: string]: string;
    };
    /**
     * Annotations to add to all pods of this stack: agents, servers and Jobs.
     */
    podAnnotations?: {
      [k: string]: string;
    };
  };
  /**
   * The Consul servers: ECS instances, pods, existing servers or local processes.
   */
  servers?:
    | {
        /**
         * Where the servers run. `ecs` runs them on ECS instances.
         */
        platform: "ecs";
        /**
         * The servers. Must have 3 or 5 entries.
         */
        nodes: {
          /**
           * Consul node name and hostname of the instance.
           */
          name: string;
          /**
           * Zone of the instance and its data disk, such as cn-hangzhou-h. Must be in `alicloud:region`. Change it only with `server replace --zone`.
           */
          zone: string;
          /**
           * ID of a vSwitch in the server's zone.
           */
          vswitchId: pulumi.Input<string>;
          /**
           * CIDR block of the vSwitch. If set, `address` is validated against it.
           */
          vswitchCidr?: string;
          /**
           * Static private IP address. Agents join this address, and the certificate includes it.
           */
          address: string;
          /**
           * Overrides `servers.systemDisk.category` for this server. Use this override while changing the category.
           */
          systemDiskCategory?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * Set to false only in ap-southeast-1a and cn-hongkong-d, where ECS cannot encrypt a system disk. The disk stores this server's TLS key and tokens. Cannot be changed after creation. Default: true.
           */
          systemDiskEncrypted?: boolean;
          /**
           * Overrides `servers.imageId` for this server. Use it to recreate a lost server whose image is no longer available.
           */
          imageId?: pulumi.Input<string>;
          /**
           * Overrides `servers.instanceType` for this server. Use this override if the shared type is out of stock.
           */
          instanceType?: string;
        }[];
        /**
         * ID of the VPC that contains the vSwitches.
         */
        vpcId: pulumi.Input<string>;
        /**
         * ID of a specific Linux image whose cloud-init supports Alibaba Cloud user data. See `servers.metadataTokens`.
         */
        imageId: pulumi.Input<string>;
        /**
         * Instance type of the servers. Burstable types are not allowed, because Raft needs steady CPU. Default: "ecs.g7.large".
         */
        instanceType?: string;
        /**
         * Buys the instances by subscription, and converts existing ones. If not set, new instances are pay-as-you-go, and existing ones keep their billing method. See docs/operations/sizing.md.
         */
        subscription?: {
          /**
           * Term that is paid in advance for each new or converted instance: 1, 2, 3, 6 or a multiple of 12. Default: 1.
           */
          months?: number;
          /**
           * Renews each instance for the same term, up to 12 months at a time. ECS stops an instance that expires. Default: true.
           */
          autoRenew?: boolean;
        };
        /**
         * System disk of each instance.
         */
        systemDisk?: {
          /**
           * Category of the system disk. Default: "cloud_essd".
           */
          category?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * Size of the system disk in GiB. Default: 40.
           */
          size?: number;
        };
        /**
         * Data disk of each instance, which stores the Raft data.
         */
        dataDisk?: {
          /**
           * Category of the data disk. The disk is always encrypted. Default: "cloud_essd".
           */
          category?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * Size of the data disk in GiB. Can be increased later. Default: 100.
           */
          size?: number;
          /**
           * ESSD performance level. Applies only to `cloud_essd`. A 100 GiB PL0 disk provides about 3,000 IOPS. Default: "PL0".
           */
          performanceLevel?: "PL0" | "PL1" | "PL2" | "PL3";
          /**
           * ID of the KMS key that encrypts the disk. If not set, the account's service key is used.
           */
          kmsKeyId?: string;
        };
        /**
         * Networks that can access the servers.
         */
        allowedCidrs: {
          /**
           * CIDR blocks of the agent nodes. They can access server RPC (8300) and gossip (8301).
           */
          nodes: string[];
          /**
           * CIDR blocks that can access the HTTPS API and the UI (8501).
           */
          api?: string[];
        };
        /**
         * Security group of the agent nodes. Rules are added to that group to allow gossip (8301) from the servers.
         */
        nodeSecurityGroupId?: pulumi.Input<string>;
        /**
         * Whether the instance metadata service requires a token. `required` needs cloud-init 23.2.2 or later in the image. Default: "required".
         */
        metadataTokens?: "required" | "optional";
        /**
         * Name of the RAM role to attach to the instances. As with `keyName`, removing this setting does not detach the role from existing instances.
         */
        roleName?: string;
        /**
         * Name of the SSH key pair. The security group does not open port 22. If you remove this setting, existing instances keep the key pair, and `pulumi up` prints how to detach the key pair.
         */
        keyName?: string;
        /**
         * Tags to add to the instances, disks, security group and bucket.
         */
        tags?: {
          [k: string]: string;
        };
        /**
         * Serves the Consul UI over HTTPS to `servers.allowedCidrs.api`, and to the tunnel of the `ui` command. Default: false.
         */
        ui?: boolean;
        /**
         * Enables gRPC over TLS on port 8503 for clients that can reach port 8501. Required by HashiCorp's catalog sync. See examples/catalog-sync/README.md. Default: false.
         */
        grpc?: boolean;
        /**
         * Additional Consul configuration, merged last into each server's configuration. Stored in plaintext, so do not include secrets. See docs/reference/settings.md#extra-consul-configuration.
         */
        extraConfig?: {
          [k: string]: unknown;
        };
        /**
         * Protects instances, disks and the CA key from deletion and replacement. Defaults to true in `prod` and false otherwise.
         */
        protect?: boolean;
      }
    | {
        /**
         * Where the servers run. `kubernetes` runs them as a StatefulSet.
         */
        platform: "kubernetes";
        /**
         * Number of server pods. Each runs on a different node. Default: 3.
         */
        count?: 3 | 5;
        /**
         * Consul container image. If not set, it is derived from `imageRegistry`.
         */
        image?: pulumi.Input<string>;
        /**
         * Kubernetes resource requests and limits of the container.
         */
        resources?: {
          /**
           * Resource requests of the container.
           */
          requests?: {
            /**
             * CPU request of the container. Default: "250m".
             */
            cpu?: number | string;
            /**
             * Memory request of the container. Default: "256Mi".
             */
            memory?: number | string;
          };
          /**
           * Resource limits of the container.
           */
          limits?: {
            /**
             * CPU limit of the container. Unlimited if not set.
             */
            cpu?: number | string;
            /**
             * Memory limit of the container. The container is killed if it exceeds the limit. Default: "1Gi".
             */
            memory?: number | string;
          };
        };
        /**
         * Persistent volumes that store the Raft data.
         */
        storage?: {
          /**
           * StorageClass of the server volumes. Use one with `WaitForFirstConsumer` binding, so that each disk is created in its pod's zone. Default: "alicloud-disk-topology-alltype".
           */
          class?: string;
          /**
           * Access mode of the PersistentVolumeClaims. Use `ReadWriteMany` for shared storage (NAS). Default: "ReadWriteOnce".
           */
          accessMode?: "ReadWriteOnce" | "ReadWriteOncePod" | "ReadWriteMany";
          /**
           * Volume size of each server. Can be increased if the StorageClass allows expansion. The minimum ESSD size is 20Gi. Default: "20Gi".
           */
          size?: number | string;
          /**
           * Retains the PersistentVolumeClaims and their namespace when the servers or the stack are deleted. Default: true.
           */
          keep?: boolean;
          /**
           * Stores the data of all servers in one NFS (NAS) directory instead of using a StorageClass.
           */
          nfs?: {
            /**
             * Hostname or IP address of the NFS server.
             */
            server: string;
            /**
             * Directory on the NFS server. Must be writable by UID 100 and GID 1000. Default: "/".
             */
            path?: string;
            /**
             * NFS mount options. Use NFSv4: with NFSv3 and `nolock`, other nodes cannot see Raft's file lock.
             */
            mountOptions?: string[];
          };
        };
        /**
         * Enables the Consul UI. Use `true` for access through `kubectl port-forward`, or a block with `ingress`. Disabled if not set.
         */
        ui?:
          | boolean
          | {
              /**
               * Exposes the UI through an Ingress. Not allowed in `prod`.
               */
              ingress?: {
                /**
                 * IngressClass name. Classes other than `nginx` require `annotations`. An Ingress is not allowed in `prod`. Default: "nginx".
                 */
                class?: string;
                /**
                 * Hostname of the UI.
                 */
                host: string;
                /**
                 * Name of the TLS Secret for the hostname, in `cluster.namespace`. Required because users enter ACL tokens in the UI.
                 */
                tlsSecret: string;
                /**
                 * CIDR blocks that can access the UI.
                 */
                sourceRanges: string[];
                /**
                 * Ingress annotations that replace the default nginx ones. For ALB, see docs/operations/kubernetes-servers.md.
                 */
                annotations?: {
                  [k: string]: string;
                };
              };
            };
        /**
         * Enables gRPC over TLS on port 8503 for clients that can reach port 8501. Required by HashiCorp's catalog sync. See examples/catalog-sync/README.md. Default: false.
         */
        grpc?: boolean;
        /**
         * Node selector of the server pods. By default they can run on any node.
         */
        nodeSelector?: {
          [k: string]: string;
        };
        /**
         * Tolerations of the server pods and the snapshot pods.
         */
        tolerations?: {
          key?: string;
          operator?: "Exists" | "Equal";
          value?: string;
          effect?: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
          tolerationSeconds?: number;
        }[];
        /**
         * PriorityClass of the server pods. Protects them from eviction if a node runs out of resources. Default: "system-cluster-critical".
         */
        priorityClassName?: string;
        /**
         * Labels to add to server pods, merged with those set in `cluster`.
         */
        podLabels?: {
          [k: string]: string;
        };
        /**
         * Annotations to add to server pods, merged with those set in `cluster`.
         */
        podAnnotations?: {
          [k: string]: string;
        };
        /**
         * Additional Consul configuration, merged last into each server's configuration. Stored in plaintext, so do not include secrets. See docs/reference/settings.md#extra-consul-configuration.
         */
        extraConfig?: {
          [k: string]: unknown;
        };
      }
    | {
        /**
         * Where the servers run. `existing` connects to servers managed elsewhere and never modifies them.
         */
        platform: "existing";
        /**
         * IP addresses of all servers. Agents join them on `servers.gossipPort`.
         */
        addresses: string[];
        /**
         * The servers' `ports.serf_lan`. Agents always listen on 8301. Default: 8301.
         */
        gossipPort?: number;
        /**
         * The servers' `ports.server`. Default: 8300.
         */
        rpcPort?: number;
        /**
         * How Prometheus, `ui` and the pod that creates the agent token reach the servers' HTTP API. Agents do not use it.
         */
        api?: {
          /**
           * Defaults to `https` if `servers.caCertificate` is set. `http` sends tokens in plain text.
           */
          scheme?: "https" | "http";
          /**
           * Defaults to 8501 for HTTPS and 8500 for HTTP.
           */
          port?: number;
          /**
           * A name in every server's HTTPS certificate, or `ip` to verify each server's IP address. Defaults to server.<datacenter>.<domain>.
           */
          serverName?: string;
        };
        /**
         * The servers' `domain`. Agents answer DNS queries for both this domain and `.consul`. Default: "consul".
         */
        domain?: string;
        /**
         * The servers' `primary_datacenter`, if they belong to a secondary datacenter.
         */
        primaryDatacenter?: string;
        /**
         * Gossip encryption key of the servers (`encrypt`). If not set, gossip is not encrypted.
         */
        gossipKey?: pulumi.Input<string>;
        /**
         * Second key in the servers' keyring. Set it during a gossip key rotation.
         */
        otherGossipKey?: pulumi.Input<string>;
        /**
         * PEM certificate of the CA that signed the server certificates. If set, agents connect over TLS.
         */
        caCertificate?: pulumi.Input<string>;
        /**
         * Whether agents request a client certificate from the servers. Requires `auto_encrypt.allow_tls` on the servers. Set to false if the servers do not require client certificates (`verify_incoming`). Default: true.
         */
        autoEncrypt?: boolean;
        /**
         * Requires server certificates to be valid for server.<datacenter>.<domain>, like those from `consul tls cert create`. Default: true.
         */
        verifyServerHostname?: boolean;
        /**
         * ACL token with which agents register their nodes. If not set, the stack creates one with `servers.managementToken`. If neither is set, agents run without ACLs.
         */
        agentToken?: pulumi.Input<string>;
        /**
         * ACL token with `acl:write`. Used to create the tokens for `apps`, `logins` and `monitoring.scrape`.
         */
        managementToken?: pulumi.Input<string>;
        /**
         * The servers' `acl.default_policy`. Agents are configured with the same value. Default: "deny".
         */
        aclDefaultPolicy?: "deny" | "allow";
      };
  /**
   * The stack that manages the servers, as organization/project/stack. Conflicts with `servers`.
   */
  serversStack?: string;
  /**
   * Exports the keys and tokens to every stack that references this one. See docs/reference/outputs.md. Default: false.
   */
  exportSecrets?: boolean;
  /**
   * The Consul client agents. They run on Kubernetes by default.
   */
  agents?: {
    /**
     * Where the agents run. `kubernetes` runs them as a DaemonSet, one pod per node. Default: "kubernetes".
     */
    platform?: "kubernetes";
    /**
     * Consul container image. If not set, it is derived from `imageRegistry`.
     */
    image?: pulumi.Input<string>;
    /**
     * Kubernetes resource requests and limits of the container.
     */
    resources?: {
      /**
       * Resource requests of the container.
       */
      requests?: {
        /**
         * CPU request of the container. In `prod`, the default is 400m. Default: "100m".
         */
        cpu?: number | string;
        /**
         * Memory request of the container. Default: "128Mi".
         */
        memory?: number | string;
      };
      /**
       * Resource limits of the container.
       */
      limits?: {
        /**
         * CPU limit of the container. Unlimited if not set.
         */
        cpu?: number | string;
        /**
         * Memory limit of the container. The container is killed if it exceeds the limit. Default: "512Mi".
         */
        memory?: number | string;
      };
    };
    /**
     * Tolerations of the agent pods. The default tolerates all taints, because every node needs an agent.
     */
    tolerations?: {
      key?: string;
      operator?: "Exists" | "Equal";
      value?: string;
      effect?: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
      tolerationSeconds?: number;
    }[];
    /**
     * PriorityClass of the agent pods. Protects them from eviction if a node runs out of resources. Default: "system-node-critical".
     */
    priorityClassName?: string;
    /**
     * Rolling update settings of the agent DaemonSet.
     */
    updatePace?: {
      /**
       * Maximum number or percentage of agents that restart at once during an update. If not set, one canary restarts first, then up to 5% of the agents at once. With a value above 1, there is no canary.
       */
      maxUnavailable?: number | string;
      /**
       * How long an updated agent must be ready before the rollout continues. Allows time for the first run of its services' HTTP checks. Default: 10.
       */
      minReadySeconds?: number;
    };
    /**
     * Host directory for the agent's data. The stored data lets a restarted pod keep its Consul node identity and its registrations. A change is rejected while connected pods run. Default: "/var/lib/consul-agent".
     */
    hostDataPath?: string;
    /**
     * Whether an agent leaves the cluster before it stops. If true, the node's services are not discoverable for several seconds on every restart. Default: false.
     */
    leaveOnStop?: boolean;
    /**
     * How long a failed node stays in the catalog. Use at least 1m. Default: "15m".
     */
    reconnectTimeout?: string;
    /**
     * Registers the agent's API as the service `consul-members`, for Prometheus without the operator. See docs/reference/clients.md#gateways. Default: false.
     */
    registerMember?: boolean;
    /**
     * Upstream DNS servers for names outside `.consul`. If empty, such queries are refused.
     */
    recursors?: string[];
    /**
     * Additional addresses on which agents serve HTTP and DNS. Add 127.0.0.1 for host processes that expect Consul on localhost.
     */
    listen?: string[];
    /**
     * A node-local HTTP cache that answers lookups while an agent or the servers are down. See docs/reference/cache.md.
     */
    cache?: {
      /**
       * Required. Runs the cache on every node that has an agent.
       */
      enabled?: boolean;
      /**
       * Whether the outputs and the `consul-access` ConfigMaps point applications at an enabled cache. Before you disable the cache, set this to false and redeploy the applications. Default: true.
       */
      advertise?: boolean;
      /**
       * The official nginx image or a copy of it, not a `slim` variant. Default: "docker.io/library/nginx:1.30.9-alpine".
       */
      image?: pulumi.Input<string>;
      /**
       * Maximum age of an answer that is served when no agent can respond. Default: "1h".
       */
      maxAge?: string;
      /**
       * KV prefixes whose reads may get an old answer.
       */
      keyPrefixes?: string[];
      /**
       * Kubernetes resource requests and limits of the container.
       */
      resources?: {
        /**
         * Resource requests of the container.
         */
        requests?: {
          /**
           * CPU request of the container. In `prod`, the default is 400m. Default: "100m".
           */
          cpu?: number | string;
          /**
           * Memory request of the container. Default: "32Mi".
           */
          memory?: number | string;
        };
        /**
         * Resource limits of the container.
         */
        limits?: {
          /**
           * CPU limit of the container. Unlimited if not set.
           */
          cpu?: number | string;
          /**
           * Memory limit of the container. The container is killed if it exceeds the limit. Default: "512Mi".
           */
          memory?: number | string;
        };
      };
    };
    /**
     * Follows the applications' pods, and takes a dead or terminating one out of discovery. See docs/reference/controller.md.
     */
    controller?: {
      /**
       * Runs the controller once `apps` or `logins` has a namespace whose pods can register a service. Default: false.
       */
      enabled?: boolean;
      /**
       * The official Node image or a copy of it. Default: "docker.io/library/node:26.15.1-alpine".
       */
      image?: pulumi.Input<string>;
      /**
       * Kubernetes resource requests and limits of the container.
       */
      resources?: {
        /**
         * Resource requests of the container.
         */
        requests?: {
          /**
           * CPU request of the container. Default: "50m".
           */
          cpu?: number | string;
          /**
           * Memory request of the container. Default: "96Mi".
           */
          memory?: number | string;
        };
        /**
         * Resource limits of the container.
         */
        limits?: {
          /**
           * CPU limit of the container. Unlimited if not set.
           */
          cpu?: number | string;
          /**
           * Memory limit of the container. The container is killed if it exceeds the limit. Default: "256Mi".
           */
          memory?: number | string;
        };
      };
      /**
       * Tolerations of the controller's pods.
       */
      tolerations?: {
        key?: string;
        operator?: "Exists" | "Equal";
        value?: string;
        effect?: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
        tolerationSeconds?: number;
      }[];
    };
    /**
     * Connects each pod that has the label `consul-alicloud/app`. See docs/operations/applications.md#the-label.
     */
    injection?: {
      /**
       * Creates the admission policies once `apps` has a namespace. Needs Kubernetes 1.36. Default: false.
       */
      enabled?: boolean;
      /**
       * Version of the MutatingAdmissionPolicy API. `v1beta1` is for Kubernetes 1.34 and 1.35 with that API on. Default: "v1".
       */
      apiVersion?: "v1" | "v1beta1";
    };
    /**
     * Labels to add to agent pods, merged with those set in `cluster`.
     */
    podLabels?: {
      [k: string]: string;
    };
    /**
     * Annotations to add to agent pods, merged with those set in `cluster`.
     */
    podAnnotations?: {
      [k: string]: string;
    };
    /**
     * Additional Consul configuration, merged last into each agent's configuration. Stored in plaintext, so do not include secrets. See docs/reference/settings.md#extra-consul-configuration.
     */
    extraConfig?: {
      [k: string]: unknown;
    };
    /**
     * Security group of this cluster's nodes. Rules are added to that group to allow gossip (8301) from the servers. A stack with ECS servers can set either this or `servers.nodeSecurityGroupId`.
     */
    nodeSecurityGroupId?: pulumi.Input<string>;
  };
  /**
   * Agents on VMs outside the Kubernetes cluster. If omitted, no user data is generated for them. See docs/operations/vm-agents.md.
   */
  machines?: {
    /**
     * Resolves .consul names for programs on the VM. Requires systemd-resolved 246 or later. Default: false.
     */
    dns?: boolean;
    /**
     * Whether an agent leaves the cluster before it stops. If true, the VM's services are not discoverable for several seconds on every restart. Default: false.
     */
    leaveOnStop?: boolean;
    /**
     * How long a failed VM stays in the catalog. Default: "15m".
     */
    reconnectTimeout?: string;
    /**
     * Registers the agent's API as the service `consul-members`, for Prometheus without the operator. See docs/reference/clients.md#gateways. Default: false.
     */
    registerMember?: boolean;
  };
  /**
   * Resolution of .consul names from pods. See docs/operations/dns.md.
   */
  dns?: {
    /**
     * How to configure CoreDNS. `patch` adds the stub domain to a ConfigMap that CoreDNS imports, and removes the stub domain on `pulumi destroy`. `snippet` returns manual instructions in the `dnsSnippet` output. Default: "snippet".
     */
    coredns?: "patch" | "snippet";
    /**
     * ConfigMap to modify in `patch` mode. The ConfigMap must exist, and the Corefile must import it, for example with `import custom/*.server`. Default: "coredns-custom".
     */
    configMap?: string;
    /**
     * Namespace of `dns.configMap`. Default: "kube-system".
     */
    configMapNamespace?: string;
    /**
     * Key in `dns.configMap` that this stack manages. Cannot be `Corefile`. Default: "consul.server".
     */
    key?: string;
    /**
     * Port on which CoreDNS listens, as set in its Corefile. Default: 53.
     */
    port?: number;
    /**
     * Forward AAAA queries to the agents, for services with IPv6 addresses. Lookups from musl (Alpine) then fail while all servers are down. Default: false.
     */
    ipv6?: boolean;
    /**
     * Static cluster IP of the consul-dns Service. CoreDNS forwards to this address, so the address should not change if the Service is recreated.
     */
    clusterIp?: string;
  };
  /**
   * Applications and their ACL permissions. When you remove the last one, keep an empty list so that its token is revoked. See docs/operations/applications.md.
   */
  apps?: {
    /**
     * Name of the application. Used for its ACL policy, its token and the Secret <name>-consul-token. Cannot be `secrets` or start with `consul-`.
     */
    name: string;
    /**
     * Existing namespace in which to create the token Secret. Omit it for an application outside Kubernetes, whose token is in `appTokens`.
     */
    namespace?: string;
    /**
     * Services that the application can register, as names or prefixes ending in `*`. With `preset`, defaults to the application's name. The application can always discover all services.
     */
    services?: string[];
    /**
     * KV permissions of the application.
     */
    kv?: {
      /**
       * KV prefixes that the application can read.
       */
      read?: string[];
      /**
       * KV prefixes that the application can read and write.
       */
      write?: string[];
    };
    /**
     * Additional rules in Consul's ACL policy language, as HCL or JSON.
     */
    policy?: string;
    /**
     * Adds the permissions that a framework needs for each service. `spring` can register NAME and NAME-management, and read Spring Cloud Consul's shared configuration and the configuration of NAME, with all profiles. A prefix such as `shop-*` covers every NAME that starts with it.
     */
    preset?: "spring";
    /**
     * Overrides `consul:springDiscovery` for this application.
     */
    springDiscovery?: "heartbeat" | "http-check" | "none";
    /**
     * How long a terminating pod keeps serving after the controller has hidden the pod from discovery. Used by the injection label and the `apps` output. Must exceed the time for which the pod's callers cache a lookup. Default: 10.
     */
    drainSeconds?: number;
    /**
     * Folder of KV keys to sync with the application's own token. Every key must be under a `kv.write` prefix. See docs/operations/contents.md.
     */
    contents?: string;
    /**
     * Increment to rotate the token. The previous token stays valid, unless `revokeOldToken` is set. Default: 1.
     */
    tokenGeneration?: number;
    /**
     * Set it to the previous `tokenGeneration` to revoke that token, which finishes a rotation. Rejected while pods still use that token.
     */
    revokedGeneration?: number;
    /**
     * Revokes the previous generation's token. While this option is set, an update that increments `tokenGeneration` revokes the current token at once, as for a leak. Default: false.
     */
    revokeOldToken?: boolean;
  }[];
  /**
   * Required if the stack has an application or a login. Adds variables to the applications' environment that override Spring Cloud Consul's registration and lookup settings. `heartbeat` needs Spring Cloud Consul 4.0 or later, and `http-check` needs 2.2 or later. `none` adds no variables. See docs/reference/spring.md.
   */
  springDiscovery?: "heartbeat" | "http-check" | "none";
  /**
   * Applications that obtain ACL tokens through the Kubernetes auth method. When you remove the last one, keep an empty `logins.namespaces` list. See docs/operations/tokens.md.
   */
  logins?: {
    /**
     * URL at which the Consul servers reach the Kubernetes API server. Required unless the servers run on Kubernetes.
     */
    apiServer?: pulumi.Input<string>;
    /**
     * Service accounts that can log in, and their permissions. When you remove the last entry, keep an empty list.
     */
    namespaces: {
      /**
       * Existing namespace of the service accounts.
       */
      namespace: string;
      /**
       * Service accounts that can log in. If empty, all current and future service accounts in the namespace can.
       */
      serviceAccounts?: string[];
      /**
       * Services that each service account can register. Defaults to the service with the account's name.
       */
      services?: string[];
      /**
       * KV permissions of the application.
       */
      kv?: {
        /**
         * KV prefixes that the application can read.
         */
        read?: string[];
        /**
         * KV prefixes that the application can read and write.
         */
        write?: string[];
      };
      /**
       * Additional rules in Consul's ACL policy language, as HCL or JSON.
       */
      policy?: string;
      /**
       * Adds the permissions that a framework needs for each service. `spring` can register NAME and NAME-management, and read Spring Cloud Consul's shared configuration and the configuration of NAME, with all profiles. A prefix such as `shop-*` covers every NAME that starts with it.
       */
      preset?: "spring";
    }[];
  };
  /**
   * Scheduled Consul snapshots. ECS servers take them by default. Server pods take them only if this is set, which `prod` requires. See docs/operations/snapshots.md.
   */
  backups?: {
    /**
     * Set it to false for no scheduled snapshots. Default: true.
     */
    enabled?: boolean;
    /**
     * Interval between snapshots in hours, starting at midnight UTC. Default: 6.
     */
    everyHours?: 1 | 2 | 3 | 4 | 6 | 8 | 12 | 24;
    /**
     * Number of snapshots to retain on each server's data disk, or on the CronJob's volume. Default: 28.
     */
    keep?: number;
    /**
     * Name of an OSS bucket to create for snapshot copies. The bucket is private, encrypted and versioned.
     */
    bucket?: string;
    /**
     * Whether a new bucket stores its data in one zone (`LRS`, the default) or in several (`ZRS`). Has no effect on an existing bucket, or on the replica.
     */
    redundancy?: "LRS" | "ZRS";
    /**
     * Object key prefix in the bucket, ending with a slash. Snapshot uploads are restricted to this prefix. Default: "consul/".
     */
    prefix?: string;
    /**
     * Number of days until a snapshot expires in the bucket and in its replica. OSS deletes an expired snapshot after another `noncurrentDays` days. Default: 90.
     */
    bucketDays?: number;
    /**
     * Number of days for which an expired, overwritten or deleted snapshot can still be recovered from the bucket. Defaults to `bucketDays`.
     */
    noncurrentDays?: number;
    /**
     * Replicates the bucket to a second region. See docs/operations/multi-region.md.
     */
    replica?: {
      /**
       * Region of the replica bucket. Use the region of the standby stack.
       */
      region: string;
      /**
       * Name of the bucket to create in the replica's region. The bucket is private, encrypted and versioned, and is kept if the stack is destroyed.
       */
      bucket: string;
      /**
       * Existing RAM roles that may read the replica, such as the role that operates the standby stack.
       */
      readerRoles?: string[];
    };
    /**
     * Prefix of the names of the RAM roles and policies. Defaults to `consul-<datacenter>`. Set it if another stack in the account, in any region, has the same datacenter name.
     */
    ramPrefix?: string;
    /**
     * Lets the snapshot pod assume a RAM role. Required for `backups.bucket` if the servers run on Kubernetes. RRSA must be enabled on the cluster.
     */
    rrsa?: {
      /**
       * ARN of the RAM OIDC provider that ACK created for the cluster.
       */
      providerArn: string;
      /**
       * URL of the cluster's OIDC issuer. ACK shows it next to the provider ARN.
       */
      issuerUrl: string;
    };
    /**
     * Size of the snapshot CronJob's volume. Applies only if the servers run on Kubernetes. Default: "20Gi".
     */
    volumeSize?: number | string;
  };
  /**
   * Other Consul clusters to peer with, and the services to export to them. See docs/operations/peering.md.
   */
  peers?: {
    /**
     * Name of the peer in DNS and in the API. Must be the other cluster's stack or datacenter name.
     */
    name: string;
    /**
     * Networks of the peer's servers, which may reach the gRPC port 8503. If empty, this cluster can only dial the peer.
     */
    cidrs?: string[];
    /**
     * Services that the peer may discover. `*` exports all of them.
     */
    exportedServices?: string[];
    /**
     * Lets `failover-<service>.query.consul` resolve to this peer. Peers are tried in the order of the list. Default: true.
     */
    failover?: boolean;
  }[];
  /**
   * Alerts that ECS servers send to a webhook. If omitted, none are sent. See docs/operations/alerts.md.
   */
  alerts?: {
    /**
     * URL to which the servers post alerts. Set it with `--secret`.
     */
    webhookUrl: pulumi.Input<string>;
    /**
     * Message format. Defaults to the format of the chat service in `alerts.webhookUrl`, and otherwise `json`.
     */
    format?: "dingtalk" | "feishu" | "wecom" | "slack" | "json";
    /**
     * Secret of a DingTalk or Feishu bot that requires signatures. Set it with `--secret`.
     */
    signingSecret?: pulumi.Input<string>;
    /**
     * URL that each server requests about once a minute while writes and alerting work. Set it with `--secret`.
     */
    heartbeatUrl?: pulumi.Input<string>;
    /**
     * HTTP proxy for messages and heartbeats, as `http://USER:PASSWORD@HOST:PORT`. Set it with `--secret`.
     */
    proxyUrl?: pulumi.Input<string>;
    /**
     * Base URL of your published copy of the manual. Messages then link to their runbook there.
     */
    manualUrl?: string;
  };
  /**
   * Prometheus and Grafana integration. If omitted, nothing is installed. See docs/operations/monitoring.md.
   */
  monitoring?: {
    /**
     * Namespace of the rules, monitors and dashboard. Defaults to `cluster.namespace`.
     */
    namespace?: string;
    /**
     * Configures the Prometheus Operator to scrape agents and servers, and creates an ACL token for Prometheus. Default: true.
     */
    scrape?: boolean;
    /**
     * Installs `monitoring/rules.yaml` as a PrometheusRule. Default: true.
     */
    rules?: boolean;
    /**
     * Base URL of the manual, as published with `npm run site`. Each alert's `runbook_url` then links to its page there. If not set, `runbook_url` is the runbook's path in this repository.
     */
    manualUrl?: string;
    /**
     * Installs `monitoring/dashboard.json` as a ConfigMap for the Grafana dashboard sidecar. Default: true.
     */
    dashboard?: boolean;
    /**
     * Labels that Prometheus uses to select monitors and rules, such as `release: kube-prometheus-stack`.
     */
    labels?: {
      [k: string]: string;
    };
  };
  /**
   * Folder of KV keys, config entries, prepared queries and external services to sync to Consul. See docs/operations/contents.md.
   */
  contents?: string;
  /**
   * KV keys with secret values, synced in addition to `contents`. Stored encrypted in the stack file.
   */
  secretKeys?: {
    [k: string]: pulumi.Input<string>;
  };
  /**
   * Secrets that files in contents folders reference as `${pulumi-secret:NAME}`.
   */
  contentsSecrets?: {
    [k: string]: pulumi.Input<string>;
  };
  /**
   * Allows an update to delete up to this many items, even if they are most of a contents folder.
   */
  contentsAllowDeletions?: number;
  /**
   * Maintenance window in which the scheduled pipeline may run `pulumi up`. If omitted, it never does. See docs/operations/maintenance.md.
   */
  maintenance?: {
    /**
     * Days of the week on which the maintenance window starts.
     */
    days?: ("sun" | "mon" | "tue" | "wed" | "thu" | "fri" | "sat")[];
    /**
     * Start time of the window (HH:MM). Default: "02:00".
     */
    from?: string;
    /**
     * End time of the window (HH:MM). Must be at least one hour after the start. Can be on the next day. Default: "05:00".
     */
    to?: string;
    /**
     * IANA time zone of the days and times. Default: "UTC".
     */
    timeZone?: string;
  };
}
