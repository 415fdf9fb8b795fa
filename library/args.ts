/* eslint-disable -- generated */
// Made by `npm run expected` from settings/.
import type * as pulumi from "@pulumi/pulumi";

export interface ConsulClusterArgs {
  /**
   * what the stack is for; `prod` protects machines, disks and the CA key
   */
  environment: "prod" | "staging" | "dev" | "local";
  /**
   * name of the Consul datacenter; "dc1" unless given
   */
  datacenter?: string;
  /**
   * version of Consul on servers and agents: docs/settings.md#which-version; "1.22.7" unless given
   */
  version?: string;
  /**
   * URL from which servers on ECS fetch Consul; <version>/consul_<version>_linux_<arch>.zip and its SHA256SUMS are below it; "https://releases.hashicorp.com/consul" unless given
   */
  downloadMirror?: string;
  /**
   * SHA-256 of the zip in hex; empty means that the mirror's SHA256SUMS decides
   */
  downloadSha256?: string;
  /**
   * registry and namespace where pods get their image, <imageRegistry>/consul:<version>; the default is on Docker Hub; "hashicorp" unless given
   */
  imageRegistry?: string;
  /**
   * digest of that image, sha256:...; empty means that the registry's tag decides
   */
  imageDigest?: string;
  /**
   * Secrets in `cluster.namespace` by which nodes pull the image
   */
  imagePullSecrets?: string[];
  /**
   * how much servers and agents log; "info" unless given
   */
  logLevel?: "trace" | "debug" | "info" | "warn" | "error";
  /**
   * raft's timing at the servers, from 1 (fast machines, quick failover) to 10; 1 unless given
   */
  raftMultiplier?: number;
  /**
   * how long metrics are kept for Prometheus; at least twice its scrape interval; "360s" unless given
   */
  telemetryRetention?: string;
  /**
   * the keys of gossip
   */
  gossip?: {
    /**
     * generation of the gossip key that encrypts; a new one goes in three steps, docs/change.md; 1 unless given
     */
    generation?: number;
    /**
     * generations whose keys every node knows besides: the next one before it encrypts, the last one until no node starts with it
     */
    alsoAccepted?: number[];
    /**
     * days after which a new gossip key is due; 365 unless given
     */
    lifetimeDays?: number;
    /**
     * key of a hand-made cluster that is moved here, as generation 1: 16, 24 or 32 bytes in base64; set it with `--secret`, docs/migration.md
     */
    existingKey?: string;
  };
  /**
   * the authority, and the servers' certificates
   */
  certificates?: {
    /**
     * generation of the certificate authority that signs; a new one goes in three steps, docs/change.md; 1 unless given
     */
    caGeneration?: number;
    /**
     * generations that are trusted besides: the next one before it signs, the last one until nobody uses it
     */
    caAlsoTrusted?: number[];
    /**
     * days that the authority's certificate is valid; 3650 unless given
     */
    caDays?: number;
    /**
     * days that a server's certificate is valid; at most `certificates.caDays`; 365 unless given
     */
    serverDays?: number;
    /**
     * `up` renews a server's certificate with fewer days left; fewer than `certificates.serverDays`; 60 unless given
     */
    renewDays?: number;
    /**
     * each preview warns below this many days left, of a certificate, the authority or the gossip key; 30 unless given
     */
    warnDays?: number;
  };
  /**
   * tokens of this program's own nodes
   */
  tokens?: {
    /**
     * raise by one to have a new token for the agents; 1 unless given
     */
    agentGeneration?: number;
  };
  /**
   * what is asked before servers are changed, and when `up` ends: docs/how-it-works.md
   */
  gate?: {
    /**
     * how long an update waits for the other servers, and at the end for all, to be healthy voters, and for machines that take no commands; 10 unless given
     */
    waitMinutes?: number;
    /**
     * servers that are lost: nothing is expected of them, and an update repairs them; empty it afterwards
     */
    skip?: string[];
  };
  /**
   * only while a hand-made cluster is moved here: docs/migration.md
   */
  migration?: {
    /**
     * addresses of the old servers; ours join them and take over. Empty once they have left
     */
    servers?: string[];
    /**
     * ACLs of the old cluster: `none`, or its `default_policy`, which is `allow` where it has not set one. Ours refuse nothing else until the migration ends; "deny" unless given
     */
    acl?: "none" | "allow" | "deny";
    /**
     * TLS of the new servers: `offer` gives it to whoever wants it, with `use` they use it themselves; after the migration it is demanded; "offer" unless given
     */
    tls?: "offer" | "use";
  };
  /**
   * the Kubernetes cluster for agents, for servers as pods, and for the Secrets of applications
   */
  cluster?: {
    /**
     * an ACK cluster; its kubeconfig is asked for with the credentials of the run
     */
    ackClusterId?: pulumi.Input<string>;
    /**
     * content of a kubeconfig; set it with `--secret --path`
     */
    kubeconfig?: pulumi.Input<string>;
    /**
     * a context of the kubeconfig of whoever runs this; `cluster.kubeconfig` may be given with it
     */
    context?: string;
    /**
     * namespace of everything that this program puts into the cluster; "consul" unless given
     */
    namespace?: string;
    /**
     * create the namespace; off where somebody else owns it; true unless given
     */
    createNamespace?: boolean;
    /**
     * labels of every pod of this program: agents, servers, Jobs
     */
    podLabels?: {
      [k: string]: string;
    };
    /**
     * annotations of every pod of this program: agents, servers, Jobs
     */
    podAnnotations?: {
      [k: string]: string;
    };
  };
  /**
   * the servers: machines, pods or processes
   */
  servers?:
    | {
        /**
         * where the servers run: here as ECS machines
         */
        platform: "ecs";
        /**
         * the servers, 3 or 5
         */
        nodes: {
          /**
           * Consul node name, and host name of the machine
           */
          name: string;
          /**
           * zone of machine and data disk, such as cn-hangzhou-h, in `alicloud:region`; it stays for the server's life
           */
          zone: string;
          /**
           * a vSwitch of that zone
           */
          vswitchId: pulumi.Input<string>;
          /**
           * CIDR of the vSwitch; given, the address is checked against it
           */
          vswitchCidr?: string;
          /**
           * fixed private address; agents join it, certificates name it
           */
          address: string;
          /**
           * for this server instead of `servers.systemDisk.category`, while servers move to another one
           */
          systemDiskCategory?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * for this server instead of `servers.imageId`: a lost server whose image the cloud no longer has
           */
          imageId?: pulumi.Input<string>;
          /**
           * for this server instead of `servers.instanceType`: where the cloud has no more of that type
           */
          instanceType?: string;
        }[];
        /**
         * VPC of the vSwitches
         */
        vpcId: pulumi.Input<string>;
        /**
         * a pinned image whose cloud-init reads user data from this cloud, see `servers.metadataTokens`
         */
        imageId: pulumi.Input<string>;
        /**
         * instance type of every server; no burstable one, raft needs steady CPU; "ecs.g7.large" unless given
         */
        instanceType?: string;
        /**
         * the machines' system disks
         */
        systemDisk?: {
          /**
           * category of the system disk; "cloud_essd" unless given
           */
          category?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * size of the system disk; 40 unless given
           */
          size?: number;
        };
        /**
         * the disks with raft's data
         */
        dataDisk?: {
          /**
           * category of the data disk, which is encrypted; "cloud_essd" unless given
           */
          category?: "cloud_essd" | "cloud_auto" | "cloud_essd_entry";
          /**
           * size of the data disk; may grow later; 100 unless given
           */
          size?: number;
          /**
           * for `cloud_essd` only; PL0 of 100 GiB gives about 3,000 IOPS; "PL0" unless given
           */
          performanceLevel?: "PL0" | "PL1" | "PL2" | "PL3";
          /**
           * KMS key that encrypts the disk; without one the account's service key
           */
          kmsKeyId?: string;
        };
        /**
         * networks that may talk to the servers
         */
        allowedCidrs: {
          /**
           * networks of the agents' nodes: they reach RPC and gossip, 8300 and 8301
           */
          nodes: string[];
          /**
           * networks that reach the HTTPS API and the UI, 8501
           */
          api?: string[];
        };
        /**
         * security group of the agents' nodes, which gets rules that let in the servers' gossip, 8301
         */
        nodeSecurityGroupId?: pulumi.Input<string>;
        /**
         * `required`: only token requests reach the metadata service, which needs cloud-init 23.2.2 or later in the image; "required" unless given
         */
        metadataTokens?: "required" | "optional";
        /**
         * RAM role of the machines
         */
        roleName?: string;
        /**
         * SSH key pair; without one nobody can log in, and no rule opens port 22 either way
         */
        keyName?: string;
        /**
         * tags of machines, disks, security group and bucket
         */
        tags?: {
          [k: string]: string;
        };
        /**
         * web interface over HTTPS, for `servers.allowedCidrs.api`; false unless given
         */
        ui?: boolean;
        /**
         * gRPC with TLS at 8503, for whoever reaches 8501: HashiCorp's catalog sync needs it (docs/applications.md); false unless given
         */
        grpc?: boolean;
        /**
         * merged last into the configuration of each server, docs/settings.md#consuls-own-configuration; kept in plain text: no secrets
         */
        extraConfig?: {
          [k: string]: unknown;
        };
        /**
         * refuse to replace or delete machines, disks and the CA key; without a value on in `prod` and off elsewhere
         */
        protect?: boolean;
      }
    | {
        /**
         * where the servers run: here as pods of a StatefulSet
         */
        platform: "kubernetes";
        /**
         * pods, each on a node of its own; 3 unless given
         */
        count?: 3 | 5;
        /**
         * image with Consul; without a value `imageRegistry` decides
         */
        image?: pulumi.Input<string>;
        /**
         * requests and limits of the container, as Kubernetes has them
         */
        resources?: {
          /**
           * what the container asks for
           */
          requests?: {
            /**
             * CPU that the container asks for; "250m" unless given
             */
            cpu?: number | string;
            /**
             * memory that the container asks for; "256Mi" unless given
             */
            memory?: number | string;
          };
          /**
           * what the container gets at most
           */
          limits?: {
            /**
             * most CPU that the container gets; without a value no limit
             */
            cpu?: number | string;
            /**
             * memory above which the container is killed; "1Gi" unless given
             */
            memory?: number | string;
          };
        };
        /**
         * the volumes with raft's data
         */
        storage?: {
          /**
           * a StorageClass that binds with the pod: any other makes the disk in a zone of its own choice; "alicloud-disk-topology-alltype" unless given
           */
          class?: string;
          /**
           * access mode of the claims; `ReadWriteMany` for a class of shared storage (NAS); "ReadWriteOnce" unless given
           */
          accessMode?: "ReadWriteOnce" | "ReadWriteOncePod" | "ReadWriteMany";
          /**
           * for each server; may grow where the class allows it. 20Gi is the least that ESSDs come in; "20Gi" unless given
           */
          size?: number | string;
          /**
           * keep claims, and the namespace they are in, when servers or the stack go; true unless given
           */
          keep?: boolean;
          /**
           * a directory on an NFS server (NAS) for all, instead of a class
           */
          nfs?: {
            /**
             * host name or address of the NFS server
             */
            server: string;
            /**
             * directory on it, writable for uid 100 and gid 1000; "/" unless given
             */
            path?: string;
            /**
             * NFS 4: with version 3 and nolock, other nodes would not see raft's own lock
             */
            mountOptions?: string[];
          };
        };
        /**
         * web interface: `true` for whoever forwards a port, or an Ingress; without a value off
         */
        ui?:
          | boolean
          | {
              /**
               * an Ingress for the page, not in `prod`
               */
              ingress?: {
                /**
                 * IngressClass; this program knows the annotations of nginx. In `prod` an Ingress is refused; "nginx" unless given
                 */
                class?: string;
                /**
                 * host name of the page
                 */
                host: string;
                /**
                 * TLS Secret of the host, in `cluster.namespace`: people type tokens into that page
                 */
                tlsSecret: string;
                /**
                 * networks that are let in
                 */
                sourceRanges: string[];
                /**
                 * instead of those for nginx; docs/in-cluster.md has those for ALB
                 */
                annotations?: {
                  [k: string]: string;
                };
              };
            };
        /**
         * gRPC with TLS at 8503, for whoever reaches 8501: HashiCorp's catalog sync needs it (docs/applications.md); false unless given
         */
        grpc?: boolean;
        /**
         * labels of the nodes that may run servers; by default any node
         */
        nodeSelector?: {
          [k: string]: string;
        };
        /**
         * taints that the servers tolerate, as Kubernetes has them
         */
        tolerations?: {
          key?: string;
          operator?: "Exists" | "Equal";
          value?: string;
          effect?: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
          tolerationSeconds?: number;
        }[];
        /**
         * PriorityClass that keeps the servers when a node is full; "system-cluster-critical" unless given
         */
        priorityClassName?: string;
        /**
         * labels of the servers' pods, with those of the cluster
         */
        podLabels?: {
          [k: string]: string;
        };
        /**
         * annotations of the servers' pods, with those of the cluster
         */
        podAnnotations?: {
          [k: string]: string;
        };
        /**
         * merged last into the configuration of each server, docs/settings.md#consuls-own-configuration; kept in plain text: no secrets
         */
        extraConfig?: {
          [k: string]: unknown;
        };
      }
    | {
        /**
         * where the servers run: here servers that exist, and that stay as they are
         */
        platform: "existing";
        /**
         * addresses of all servers; agents join them at 8301
         */
        addresses: string[];
        /**
         * the key that encrypts their gossip (`encrypt`); without a value gossip is not encrypted
         */
        gossipKey?: pulumi.Input<string>;
        /**
         * a second key that the servers know, while they change from one to another
         */
        otherGossipKey?: pulumi.Input<string>;
        /**
         * PEM of the authority that signed the servers' certificates; with it agents speak TLS to them, and the API is HTTPS at 8501; without a value plain HTTP at 8500
         */
        caCertificate?: pulumi.Input<string>;
        /**
         * agents get a certificate from the servers, which need `auto_encrypt.allow_tls`; off where servers ask agents for none (`verify_incoming`); true unless given
         */
        autoEncrypt?: boolean;
        /**
         * demand server.<datacenter>.consul in the servers' certificates, as `consul tls cert create` makes them; true unless given
         */
        verifyServerHostname?: boolean;
        /**
         * the token with which agents register their nodes; without a value the Job that has `servers.managementToken` makes one; without both agents go without ACLs
         */
        agentToken?: pulumi.Input<string>;
        /**
         * a token with `acl:write`: `apps`, `logins` and `monitoring.scrape` get their tokens by it
         */
        managementToken?: pulumi.Input<string>;
        /**
         * what the servers have as `acl.default_policy`: agents judge by the same; "deny" unless given
         */
        aclDefaultPolicy?: "deny" | "allow";
      };
  /**
   * another stack that has the servers, organization/project/stack, instead of `servers`
   */
  serversStack?: string;
  /**
   * the agents; `{}` is enough in Kubernetes
   */
  agents?: {
    /**
     * where the agents run: here as a pod on every node; "kubernetes" unless given
     */
    platform?: "kubernetes";
    /**
     * image with Consul; without a value `imageRegistry` decides
     */
    image?: pulumi.Input<string>;
    /**
     * requests and limits of the container, as Kubernetes has them
     */
    resources?: {
      /**
       * what the container asks for
       */
      requests?: {
        /**
         * CPU that the container asks for; "100m" unless given
         */
        cpu?: number | string;
        /**
         * memory that the container asks for; "128Mi" unless given
         */
        memory?: number | string;
      };
      /**
       * what the container gets at most
       */
      limits?: {
        /**
         * most CPU that the container gets; without a value no limit
         */
        cpu?: number | string;
        /**
         * memory above which the container is killed; "512Mi" unless given
         */
        memory?: number | string;
      };
    };
    /**
     * taints that the agents tolerate; all of them, since an agent belongs on every node
     */
    tolerations?: {
      key?: string;
      operator?: "Exists" | "Equal";
      value?: string;
      effect?: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
      tolerationSeconds?: number;
    }[];
    /**
     * PriorityClass that keeps the agents when a node is full; "system-node-critical" unless given
     */
    priorityClassName?: string;
    /**
     * how fast a change goes from node to node
     */
    updatePace?: {
      /**
       * agents that may be down at once: a number, or a share of the nodes; 1 unless given
       */
      maxUnavailable?: number | string;
      /**
       * how long an agent must be ready before the next one goes: time for the first run of its services' HTTP checks; 10 unless given
       */
      minReadySeconds?: number;
    };
    /**
     * directory of each node for the agent's data: a restarted pod is then the same Consul node; "/var/lib/consul-agent" unless given
     */
    hostDataPath?: string;
    /**
     * leave the cluster before stopping: the node's services go missing for 6 to 8 s at each restart; false unless given
     */
    leaveOnStop?: boolean;
    /**
     * how long a node that is gone stays in the catalog, at least 1m; "15m" unless given
     */
    reconnectTimeout?: string;
    /**
     * register `consul-members` on each node, for monitoring; true unless given
     */
    registerMember?: boolean;
    /**
     * resolvers for names outside `.consul`; without any such names are refused
     */
    recursors?: string[];
    /**
     * further addresses at which an agent answers HTTP and DNS: 127.0.0.1 for processes on the node that expect Consul there
     */
    listen?: string[];
    /**
     * labels of the agents' pods, with those of the cluster
     */
    podLabels?: {
      [k: string]: string;
    };
    /**
     * annotations of the agents' pods, with those of the cluster
     */
    podAnnotations?: {
      [k: string]: string;
    };
    /**
     * merged last into the configuration of each agent, docs/settings.md#consuls-own-configuration; kept in plain text: no secrets
     */
    extraConfig?: {
      [k: string]: unknown;
    };
    /**
     * does the same as `servers.nodeSecurityGroupId`, which is to be preferred; one of the two
     */
    nodeSecurityGroupId?: pulumi.Input<string>;
  };
  /**
   * agents on machines that are no nodes of the cluster: docs/machines.md. Without the block there is no user data for them
   */
  machines?: {
    /**
     * names below .consul for the machine's own programs, by systemd-resolved 246 or later; false unless given
     */
    dns?: boolean;
    /**
     * leave the cluster before stopping: the machine's services go missing for 6 to 8 s at each restart; false unless given
     */
    leaveOnStop?: boolean;
    /**
     * how long a machine that is gone stays in the catalog; "15m" unless given
     */
    reconnectTimeout?: string;
  };
  /**
   * names below .consul in pods: docs/dns.md
   */
  dns?: {
    /**
     * `patch`: `up` adds the stub domain to a ConfigMap that CoreDNS imports, and `destroy` takes it away; `snippet`: the output dnsSnippet says what to put where by hand; "snippet" unless given
     */
    coredns?: "patch" | "snippet";
    /**
     * for `patch`: a ConfigMap that exists and that the Corefile imports, as `import custom/*.server` does; "coredns-custom" unless given
     */
    configMap?: string;
    /**
     * namespace of that ConfigMap; "kube-system" unless given
     */
    configMapNamespace?: string;
    /**
     * key in that ConfigMap, of its own; never Corefile; "consul.server" unless given
     */
    key?: string;
    /**
     * port on which the cluster's CoreDNS listens, as its Corefile has it; 53 unless given
     */
    port?: number;
    /**
     * fixed cluster IP of the Service consul-dns: CoreDNS is told the address, so a recreated Service should keep it
     */
    clusterIp?: string;
  };
  /**
   * applications and what each may do: docs/applications.md. Keep an empty list where there were applications
   */
  apps?: {
    /**
     * names its policy, its token and its Secret, <name>-consul-token; not `consul-…`, not `secrets`
     */
    name: string;
    /**
     * namespace that gets the Secret; the application's own, which exists already. Not for one outside Kubernetes: its token is in the output `appTokens`
     */
    namespace?: string;
    /**
     * services it registers: names, or prefixes that end with *; it finds every service anyway
     */
    services?: string[];
    /**
     * prefixes of keys that it may use
     */
    kv?: {
      /**
       * prefixes of keys it reads
       */
      read?: string[];
      /**
       * prefixes of keys it writes and reads
       */
      write?: string[];
    };
    /**
     * more rules in Consul's policy language
     */
    policy?: string;
    /**
     * folder of its keys, all below `kv.write`; written with its own token: docs/contents.md
     */
    contents?: string;
    /**
     * raise by one to have a new token; the one before stays valid beside it; 1 unless given
     */
    tokenGeneration?: number;
    /**
     * revoke the token of the generation before: once the application runs with the new one; at once for a leak; false unless given
     */
    revokeOldToken?: boolean;
  }[];
  /**
   * applications that get tokens by themselves: docs/applications.md. Keep an empty list where there were some
   */
  logins?: {
    /**
     * URL of the API server as the Consul servers reach it; required but for servers in Kubernetes
     */
    apiServer?: string;
    /**
     * who may log in, and what for; keep an empty list where there were some
     */
    namespaces: {
      /**
       * namespace of the service accounts; it exists already
       */
      namespace: string;
      /**
       * service accounts that may log in; without any all that the namespace has and will have
       */
      serviceAccounts?: string[];
      /**
       * services that each registers; without a value the one that is called like the service account
       */
      services?: string[];
      /**
       * prefixes of keys that it may use
       */
      kv?: {
        /**
         * prefixes of keys it reads
         */
        read?: string[];
        /**
         * prefixes of keys it writes and reads
         */
        write?: string[];
      };
      /**
       * more rules in Consul's policy language
       */
      policy?: string;
    }[];
  };
  /**
   * snapshots of the cluster's state: docs/restore.md. Without the block there are none
   */
  backups?: {
    /**
     * hours between snapshots, counted from midnight UTC; 6 unless given
     */
    everyHours?: 1 | 2 | 3 | 4 | 6 | 8 | 12 | 24;
    /**
     * snapshots kept on each server's data disk, or on the volume of the CronJob; 28 unless given
     */
    keep?: number;
    /**
     * name of a new OSS bucket for copies: private, encrypted, versioned
     */
    bucket?: string;
    /**
     * where in the bucket, with a slash at the end; whoever takes snapshots may put objects there and nowhere else; "consul/" unless given
     */
    prefix?: string;
    /**
     * days after which the bucket drops a copy; 90 unless given
     */
    bucketDays?: number;
    /**
     * for a bucket with servers in Kubernetes: how their pod gets a RAM role, once the cluster has RRSA
     */
    rrsa?: {
      /**
       * ARN of the OIDC provider that ACK made in RAM for the cluster
       */
      providerArn: string;
      /**
       * URL of the cluster's OIDC issuer, which ACK shows beside it
       */
      issuerUrl: string;
    };
    /**
     * volume of the CronJob, with servers in Kubernetes; "20Gi" unless given
     */
    volumeSize?: number | string;
  };
  /**
   * what Prometheus and Grafana get: docs/monitoring.md. Without the block nothing is installed
   */
  monitoring?: {
    /**
     * namespace of rules, monitors and dashboard; without a value `cluster.namespace`
     */
    namespace?: string;
    /**
     * let Prometheus' operator scrape agents and servers, with a token for it; true unless given
     */
    scrape?: boolean;
    /**
     * install `monitoring/rules.yaml` as a PrometheusRule; true unless given
     */
    rules?: boolean;
    /**
     * install `monitoring/dashboard.json` as a ConfigMap that Grafana's sidecar finds; true unless given
     */
    dashboard?: boolean;
    /**
     * labels by which Prometheus picks its monitors and rules, such as release: kube-prometheus-stack
     */
    labels?: {
      [k: string]: string;
    };
  };
  /**
   * folder of what is in Consul: keys, configuration entries, queries, external services: docs/contents.md
   */
  contents?: string;
  /**
   * keys whose values are secret, beside those of `contents`; encrypted in the stack's file
   */
  secretKeys?: {
    [k: string]: pulumi.Input<string>;
  };
  /**
   * secrets that files in contents folders refer to as `${pulumi-secret:NAME}`
   */
  contentsSecrets?: {
    [k: string]: pulumi.Input<string>;
  };
  /**
   * allows an update to delete up to this many items even if they are most of a contents folder
   */
  contentsAllowDeletions?: number;
  /**
   * when the scheduled pipeline may run `pulumi up`: docs/how-it-works.md. Without the block it never does
   */
  maintenance?: {
    /**
     * days on which the window opens
     */
    days?: ("sun" | "mon" | "tue" | "wed" | "thu" | "fri" | "sat")[];
    /**
     * when it opens, HH:MM; "02:00" unless given
     */
    from?: string;
    /**
     * when it closes, an hour later or more; may be on the next day; "05:00" unless given
     */
    to?: string;
    /**
     * zone of days and times; "UTC" unless given
     */
    timeZone?: string;
  };
}
