import { Job } from "@pulumi/kubernetes/batch/v1/job";
import { Secret } from "@pulumi/kubernetes/core/v1/secret";
import type * as inputs from "@pulumi/kubernetes/types/input";
import * as pulumi from "@pulumi/pulumi";
import { AclObject, deriveAccessorId } from "../../../lib/consul/acl/objects";
import { buildGrantObjects, getGrantOwner, StackName } from "../../../lib/consul/acl/applications";
import { resolveServerApi } from "../../../lib/consul/config/existing-servers";
import { digest, formatTokenUuid } from "../../../lib/consul/config/secrets";
import { podLayout } from "../../../lib/pod/pod";
import { readApiScript } from "../../../lib/consul/scripts";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { getHolderTokenName } from "../../../lib/update/resource-names";
import type { GrantsArgs } from "../../../lib/update/changes/acl";
import { Settings } from "../../../settings";
import { createRandomToken } from "../../random";
import { Grants } from "../../servers/grants";
import { TokenReference } from "./app-access";
import { ClusterAccess, getJobImage } from "../cluster/cluster";
import { createImagePullHooks } from "../cluster/job-image";
import { createServiceAccount, encodeSecretData } from "../cluster/objects";
import { buildPodMetadata, buildPodSpec, buildTmpMount, createFileMounts } from "../cluster/pod";

/** An application that gets an ACL token, or a built-in client such as the snapshot CronJob. */
export interface TokenHolder {
  readonly name: string;
  readonly rules: readonly string[];
  /** The namespace of the token's Secret. Undefined for a holder outside Kubernetes. */
  readonly namespace: pulumi.Input<string> | undefined;
  readonly secretName: string;
  readonly generation: number;
  /** Whether to revoke the token of the previous generation. */
  readonly revokeOld: boolean;
  /** Secret. If set, the token is replaced whenever this value changes, and `revokeReplacedToken` revokes the old one. */
  readonly rotatesWith?: pulumi.Output<string>;
}

interface CommonArgs {
  readonly holders: readonly TokenHolder[];
  readonly stackName: pulumi.Input<StackName>;
  /** Protects the resources that revoke tokens, so that they cannot be deleted while tokens are still in use. */
  readonly protect: boolean;
  /** Additional ACL objects to apply. Secret. */
  readonly extraObjects?: pulumi.Input<readonly AclObject[]>;
}

export interface TokenJobArgs {
  readonly cluster: ClusterAccess;
  /** The name of the Job's service account. Each Job in a namespace needs its own. */
  readonly serviceAccountName: string;
  readonly serverOutputs: {
    readonly serverUrls: pulumi.Output<string[]>;
    readonly caCertificate: pulumi.Output<string>;
    /** Secret. */
    readonly managementToken: pulumi.Output<string>;
  };
}

type ArgsWithJob = CommonArgs & { readonly job: TokenJobArgs };
type ArgsWithServers = CommonArgs & { readonly servers: Omit<GrantsArgs, "owner"> };

/** `keep` names a holder whose undeclared tokens stay. */
type JobFactory = (name: string, options: { keep?: string; dependsOn?: pulumi.Resource }) => Job;

const labels = buildLabels("access-tokens");
const jobDeadlineMinutes = 25;

/**
 * ACL policies and tokens for applications and built-in clients. A Job applies them, and revokes those that the stack
 * no longer declares. Without a Kubernetes cluster, `pulumi up` does the same through a server. Secrets and outputs
 * wait for that step, so a token is valid by the time anyone can read it.
 */
export class AccessTokens extends pulumi.ComponentResource {
  /** Where each holder's token is stored, by holder name. */
  readonly tokens: Record<string, pulumi.Output<TokenReference>> = {};
  /** The current token of each holder, by holder name. Secret. */
  readonly secrets: Record<string, pulumi.Output<string>> = {};

  private readonly createJob: JobFactory | undefined;

  constructor(
    private readonly name: string,
    args: ArgsWithJob | ArgsWithServers,
    opts?: pulumi.ComponentResourceOptions,
  ) {
    super("consul:index:AccessTokens", name, {}, opts);
    const { holders, stackName, extraObjects = [] } = args;

    const issued = holders.map((holder) => ({ holder, ...createHolderTokens(name, holder, this) }));
    const grants = issued.map(({ holder, validTokens }) => ({
      name: holder.name,
      rules: holder.rules,
      secrets: validTokens,
    }));
    const objects = pulumi
      .all([stackName, grants, extraObjects])
      .apply(([stackName, grants, extraObjects]) => [...buildGrantObjects(stackName, grants), ...extraObjects]);

    let applied: pulumi.Resource;
    if ("job" in args) {
      this.createJob = prepareAclJob(name, args, pulumi.secret(objects), this);
      applied = this.createJob(name, { keep: holders.find(({ rotatesWith }) => rotatesWith)?.name });
    } else {
      const grantsArgs = { ...args.servers, owner: pulumi.output(stackName).apply(getGrantOwner) };
      applied = new Grants(`${name}-grants`, grantsArgs, pulumi.secret(objects), {
        parent: this,
        protect: args.protect,
      });
    }

    for (const { holder, currentToken } of issued) {
      const provider = "job" in args ? args.job.cluster.getDataUpdater() : undefined;
      const secretOpts = { parent: this, dependsOn: [applied], provider };
      this.secrets[holder.name] = applied.urn.apply(() => currentToken);
      this.tokens[holder.name] = createTokenSecret(`${name}-${holder.name}`, holder, currentToken, secretOpts);
    }
  }

  /** Runs the Job again once `user` has the new token of the holder with `rotatesWith`. Until then, both are valid. */
  revokeReplacedToken(user: pulumi.Resource): void {
    this.createJob?.(`${this.name}-revoke`, { dependsOn: user });
  }
}

/** Generates a holder's current token, and keeps the previous one until it is revoked. */
function createHolderTokens(
  name: string,
  holder: TokenHolder,
  parent: pulumi.Resource,
): { currentToken: pulumi.Output<string>; validTokens: pulumi.Output<string>[] } {
  const createToken = (generation: number): pulumi.Output<string> => {
    const token = createRandomToken(getHolderTokenName(name, holder.name, generation), { parent });
    if (holder.rotatesWith === undefined) return token;
    return pulumi.all([token, holder.rotatesWith]).apply((parts) => formatTokenUuid(digest(parts.join()).slice(0, 32)));
  };

  const currentToken = createToken(holder.generation);
  const validTokens = [currentToken];
  if (holder.generation > 1 && !holder.revokeOld) validTokens.push(createToken(holder.generation - 1));

  return { currentToken, validTokens };
}

/** The Secret's name is fixed, so a pod that restarts before its Deployment is updated still finds a token. */
function createTokenSecret(
  name: string,
  { secretName, namespace }: TokenHolder,
  token: pulumi.Output<string>,
  opts: pulumi.CustomResourceOptions,
): pulumi.Output<TokenReference> {
  const tokenAccessorId = pulumi.unsecret(token.apply(deriveAccessorId));
  if (namespace === undefined) {
    return tokenAccessorId.apply((id) => ({ namespace: "", secretName: "", key: "", accessorId: id }));
  }

  const data = token.apply((value) => encodeSecretData({ token: value }));
  const secret = new Secret(name, { metadata: { name: secretName, namespace, labels }, type: "Opaque", data }, opts);
  return pulumi
    .all([secret.metadata.namespace, secret.metadata.name, tokenAccessorId])
    .apply(([namespace, secretName, id]) => ({ namespace, secretName, key: "token", accessorId: id }));
}

/** Pulumi waits for the Job to succeed. A changed policy or token replaces it. Otherwise it does not run again. */
function prepareAclJob(
  name: string,
  { stackName, protect, job }: ArgsWithJob,
  objects: pulumi.Output<AclObject[]>,
  parent: pulumi.Resource,
): JobFactory {
  const { settings, namespace, podMetadata } = job.cluster;
  const { caCertificate, managementToken, serverUrls } = job.serverOutputs;
  const component = { name, namespace, labels, parent };

  const files = caCertificate.apply((ca) => ({ "acl.sh": readApiScript("host/shared/acl.sh"), "ca.pem": ca }));
  const secretFiles = pulumi.all([objects, managementToken]).apply(([objects, token]): Record<string, string> => ({
    ...Object.fromEntries(objects.map(({ file, content }) => [file, content])),
    "management-token": token,
  }));

  const { urls, podNetwork } = getServerRoute(settings, serverUrls);
  const mounts = [...createFileMounts(component, files, secretFiles), buildTmpMount("Memory")];
  const serviceAccountName = createServiceAccount(component, job.serviceAccountName, protect);

  const buildSpec = (keep: string | undefined): inputs.core.v1.PodSpec =>
    buildPodSpec({
      name: "script",
      image: getJobImage(settings),
      command: ["/bin/sh", `${podLayout.configDir}/acl.sh`, podLayout.secretDir],
      env: [
        { name: "CONSUL_HTTP_ADDR", value: urls.apply((urls) => urls.join(" ")) },
        { name: "CONSUL_CACERT", value: `${podLayout.configDir}/ca.pem` },
        { name: "CONSUL_HTTP_TOKEN_FILE", value: `${podLayout.secretDir}/management-token` },
        { name: "ACL_OWNER", value: pulumi.output(stackName).apply(getGrantOwner) },
        ...(keep === undefined ? [] : [{ name: "ACL_KEEP", value: keep }]),
      ],
      resources: { requests: { cpu: "10m", memory: "32Mi" }, limits: { memory: "64Mi" } },
      mounts,
      spec: { serviceAccountName, restartPolicy: "Never", ...podNetwork },
    });

  return (jobName, { keep, dependsOn }) =>
    new Job(
      `${jobName}-job`,
      {
        // The next `pulumi up` replaces a failed Job instead of reporting the same failure again.
        metadata: { namespace, labels, annotations: { "pulumi.com/replaceUnready": "true" } },
        // No ttlSecondsAfterFinished: after a refresh, `pulumi up` would recreate a Job that had been cleaned up.
        spec: {
          backoffLimit: 1,
          activeDeadlineSeconds: jobDeadlineMinutes * 60,
          template: { metadata: buildPodMetadata(labels, podMetadata), spec: buildSpec(keep) },
        },
      },
      {
        parent,
        dependsOn,
        hooks: createImagePullHooks({ ...component, name: jobName }, job.cluster),
        customTimeouts: { create: `${jobDeadlineMinutes + 5}m` },
      },
    );
}

/** The server URLs for a pod, and the pod spec fields that it needs to reach them. */
interface ServerRoute {
  readonly urls: pulumi.Output<string[]>;
  readonly podNetwork: Pick<inputs.core.v1.PodSpec, "hostNetwork" | "dnsPolicy" | "hostAliases">;
}

function getServerRoute({ servers, datacenter }: Settings, urls: pulumi.Output<string[]>): ServerRoute {
  if (servers?.platform === "kubernetes") return { urls, podNetwork: {} };

  // Servers outside the cluster accept traffic from the node network, but not from the pod network.
  const onHostNetwork = { hostNetwork: true, dnsPolicy: "ClusterFirstWithHostNet" };
  if (servers?.platform !== "existing") return { urls, podNetwork: onHostNetwork };

  const { port, serverName } = resolveServerApi(servers, datacenter);
  if (serverName === undefined) return { urls, podNetwork: onHostNetwork };

  // Certificates from `consul tls cert create` have a name that is not in DNS, and lack the server's IP address.
  const hostAliases = servers.addresses.map((ip) => ({ ip, hostnames: [serverName] }));
  return { urls: pulumi.output([`https://${serverName}:${port}`]), podNetwork: { ...onHostNetwork, hostAliases } };
}
