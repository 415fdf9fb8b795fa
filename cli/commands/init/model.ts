export type Environment = "dev" | "staging" | "prod";

export type Forge = "github" | "gitlab";

/** The options of `init`; see command.ts. */
export interface InitOptions {
  readonly region?: string;
  readonly cluster?: string;
  readonly environment?: Environment;
  readonly twoStacks?: boolean;
  readonly join?: string;
  readonly datacenter?: string;
  readonly zones?: readonly string[];
  readonly instanceType?: string;
  readonly allowUnencryptedSystemDisk?: boolean;
  readonly context?: string;
  readonly secretsProvider?: string | undefined;
  readonly offlinePreview?: boolean | undefined;
  readonly pipelines?: Forge;
  readonly filesOnly?: boolean;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

export interface VSwitch {
  readonly id: string;
  readonly zone: string;
  readonly cidr: string;
  readonly freeAddressCount: number;
  /** What else takes addresses from it at any time, and so could take a server's before `pulumi up` does. */
  readonly usedBy: { readonly nodes: boolean; readonly pods: boolean };
  /** Whether a NAT gateway serves it. Undefined if that cannot be determined. */
  readonly reachesInternet: boolean | undefined;
  /** Set if another stack's servers admit it, or may come to. It is excluded unless they admit the cluster's nodes anyway. */
  readonly shared?: { readonly reason: string; readonly isExcluded: boolean } | undefined;
}

/** An ACK cluster and the VPC around it. */
export interface Network {
  readonly clusterId: string;
  readonly clusterName: string;
  /** As ACK reports it, such as 1.36.1-aliyun.1. Empty if it does not. */
  readonly kubernetesVersion: string;
  readonly hasPublicEndpoint: boolean;
  readonly vpcId: string;
  readonly vswitches: readonly VSwitch[];
  readonly nodeCidrs: readonly string[];
  readonly podCidrs: readonly string[];
  readonly nodeSecurityGroupId: string | undefined;
}

export interface Hardware {
  readonly instanceType: string;
  /** Of both the system disk and the data disk. */
  readonly diskCategory: string;
  readonly imageId: string;
}

export interface Server {
  readonly name: string;
  readonly vswitch: VSwitch;
  readonly address: string;
}

/** Everything that the stack files say. */
export interface Plan {
  readonly region: string;
  readonly environment: Environment;
  readonly datacenter: string;
  readonly network: Network;
  readonly hardware: Hardware;
  readonly servers: readonly Server[];
  /** The kubectl context to use instead of a kubeconfig from ACK. */
  readonly context: string | undefined;
}

/** Reports something that the user should know before deploying. */
export type Warn = (message: string) => void;
