import { Secret } from "@pulumi/kubernetes/core/v1/secret";
import { ServiceAccount } from "@pulumi/kubernetes/core/v1/serviceAccount";
import * as pulumi from "@pulumi/pulumi";
import { AclObject, deriveAccessorId } from "../../lib/consul/acl/objects";
import { buildGrantObjects, getGrantOwner, StackName } from "../../lib/consul/acl/applications";
import { digest, formatTokenUuid } from "../../lib/consul/config/secrets";
import { buildLabels } from "../../lib/kubernetes/labels";
import { listStored } from "../../lib/state/cluster-state";
import { getHolderTokenName } from "../../lib/state/resource-names";
import { createRandomToken } from "../random";
import { TokenReference } from "../kubernetes/apps/app-access";
import { ClusterAccess } from "../kubernetes/cluster/cluster";
import { encodeSecretData } from "../kubernetes/cluster/objects";
import { Grants, GrantsArgs, TokenRoute } from "./grants";
import type { TokenHolder } from "./holders";

export interface AccessTokensArgs extends Pick<GrantsArgs, "deployed" | "skipsCheck" | "formatRotation"> {
  readonly holders: readonly TokenHolder[];
  readonly stackName: pulumi.Input<StackName>;
  /** Protects the resource that revokes tokens, so that it cannot be deleted while tokens are still in use. */
  readonly protect: boolean;
  /** Additional ACL objects to apply. Secret. */
  readonly extraObjects?: pulumi.Input<readonly AclObject[]>;
  /** The tokens among them that the caller publishes, by holder. Secret. */
  readonly extraTokens?: Readonly<Record<string, pulumi.Output<string>>>;
  /** Has the holders' Secrets. */
  readonly cluster?: ClusterAccess | undefined;
  /** A function gets this component, as the parent of what the route needs. */
  readonly route: TokenRoute | ((parent: AccessTokens) => TokenRoute);
}

const labels = buildLabels("access-tokens");

/**
 * ACL policies and tokens for applications and built-in clients. `pulumi up` applies them, and revokes those that the
 * stack no longer declares. Secrets and outputs wait for that step, so a token is valid by the time anyone can read it.
 */
export class AccessTokens extends pulumi.ComponentResource {
  /** Where each holder's token is stored, by holder name. */
  readonly tokens: Record<string, pulumi.Output<TokenReference>> = {};
  /** The current token of each holder, by holder name. Secret. */
  readonly secrets: Record<string, pulumi.Output<string>> = {};
  /** For `dependsOn`. Resolves when Consul has the objects. */
  readonly applied: pulumi.Output<pulumi.Resource[]>;
  /** Declared only once the state has been read, if that has it. */
  readonly unusedAccount: Promise<ServiceAccount | undefined> | undefined;

  readonly grants: Grants;

  constructor(
    private readonly name: string,
    args: AccessTokensArgs,
    opts?: pulumi.ComponentResourceOptions,
  ) {
    super("consul:index:AccessTokens", name, {}, opts);
    const { holders, stackName, cluster, protect, deployed, skipsCheck, extraObjects = [], extraTokens = {} } = args;

    const issued = holders.map((holder) => ({ holder, ...createHolderTokens(name, holder, this) }));
    const grants = issued.map(({ holder, validTokens }) => ({
      name: holder.name,
      rules: holder.rules,
      secrets: validTokens,
    }));
    const objects = pulumi
      .all([stackName, grants, extraObjects])
      .apply(([stackName, grants, extraObjects]) => [...buildGrantObjects(stackName, grants), ...extraObjects]);

    const published = [
      ...issued.map(({ holder, currentToken }) => ({
        holder: holder.name,
        token: currentToken,
        publisher: this.getPublisher(holder),
      })),
      ...Object.entries(extraTokens).map(([holder, token]) => ({ holder, token })),
    ];

    const grantsArgs = {
      route: typeof args.route === "function" ? args.route(this) : args.route,
      owner: pulumi.output(stackName).apply(getGrantOwner),
      objects: pulumi.secret(objects),
      keep: holders.filter(({ keepsReplaced }) => keepsReplaced).map((holder) => holder.name),
      published,
      deployed,
      skipsCheck,
      formatRotation: args.formatRotation,
    };
    this.grants = new Grants(`${name}-grants`, grantsArgs, { parent: this, protect });
    this.applied = this.grants.applied;
    if (cluster && typeof args.route !== "function") this.unusedAccount = this.keepUnusedAccount(cluster, deployed);

    for (const { holder, currentToken } of issued) {
      const secretOpts = { parent: this, dependsOn: this.applied, provider: cluster?.getDataUpdater() };
      this.secrets[holder.name] = this.applied.apply(() => currentToken);
      const stored = createTokenSecret(`${name}-${holder.name}`, holder, currentToken, secretOpts);
      this.tokens[holder.name] = stored;
      if (holder.reloadSeconds !== undefined) this.grants.revokeAfter(holder.name, stored, holder.reloadSeconds);
    }
  }

  /**
   * Revokes the previous token of a holder with `keepsReplaced`, once `user` has the new one. Until then, both are valid.
   * @param revision changes whenever `user` gets another token
   */
  revokeReplacedToken(holder: string, user: pulumi.CustomResource, revision: pulumi.Input<string>): void {
    this.grants.revokeOnChange(holder, user, revision, this);
  }

  /** The service account of a pod through which the objects are applied. */
  createAccount({ namespace }: ClusterAccess, accountName = "consul-access-tokens"): ServiceAccount {
    const args = { metadata: { name: accountName, namespace, labels }, automountServiceAccountToken: false };
    return new ServiceAccount(`${this.name}-account`, args, { parent: this, protect: false });
  }

  /** Releases up to 0.10.0 protected the Job's account, and an update cannot delete a protected resource. */
  private async keepUnusedAccount(
    cluster: ClusterAccess,
    deployed: GrantsArgs["deployed"],
  ): Promise<ServiceAccount | undefined> {
    // The update guard reports its own failure.
    const state = await deployed.catch(() => undefined);
    const isStored = state !== undefined && listStored(state, "ServiceAccount", "access-account").length > 0;

    return isStored ? this.createAccount(cluster) : undefined;
  }

  /** This component stands for the controller's Secret, which is declared later. */
  private getPublisher({ name, namespace, rotatesWith }: TokenHolder): pulumi.Output<string> | undefined {
    if (namespace === undefined) return rotatesWith && this.urn;
    return pulumi.createUrn(`${this.name}-${name}`, "kubernetes:core/v1:Secret", this);
  }
}

/** Generates a holder's current token, and keeps the previous one until it is revoked. */
export function createHolderTokens(
  name: string,
  holder: TokenHolder,
  parent: pulumi.Resource | undefined,
): { currentToken: pulumi.Output<string>; validTokens: pulumi.Output<string>[] } {
  const createToken = (generation: number): pulumi.Output<string> => {
    const token = createRandomToken(getHolderTokenName(name, holder.name, generation), { parent });
    if (holder.rotatesWith === undefined) return token;
    return pulumi
      .all([token, holder.rotatesWith])
      .apply(([own, other]) => (other === undefined ? own : formatTokenUuid(digest(`${own},${other}`).slice(0, 32))));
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
