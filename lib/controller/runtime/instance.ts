// A service instance, as its own agent has it.

/** Starts the ID of every check that the controller adds. */
export const checkPrefix = "pod:";

/** Spring's default TTL. The agent does not report a check's own. */
export const heartbeatMs = 30_000;

export interface AddedCheck {
  readonly id: string;
  readonly isPassing: boolean;
  /** False while the agent has yet to run it, so that its status is only the initial one. */
  readonly hasResult: boolean;
  /** Whether it may have an old token, keeps having another status in the catalog, or exists only there. */
  readonly isOutOfSync?: boolean;
}

export interface Instance {
  readonly id: string;
  readonly service: string;
  /** The node's address if it was registered without one. */
  readonly address: string;
  readonly port: number;
  readonly tags: readonly string[];
  /** Its own TTL check, unless that is critical. */
  readonly heartbeatCheckId?: string | undefined;
  /** The worst status of the checks that the controller did not add, including maintenance mode. */
  readonly ownStatus: "passing" | "warning" | "critical";
  readonly addedChecks: readonly AddedCheck[];
}

/** An entry of `/v1/agent/services`. */
export interface ServiceObject {
  readonly ID: string;
  readonly Service: string;
  readonly Address: string;
  readonly Port?: number;
  readonly Tags?: readonly string[] | null;
}

/** An entry of `/v1/agent/checks`. */
export interface CheckObject {
  readonly CheckID: string;
  readonly ServiceID: string;
  readonly Status: string;
  readonly Output: string;
  readonly Type?: string;
}

export const isAddedCheck = ({ CheckID }: CheckObject): boolean => CheckID.startsWith(checkPrefix);

export function summarizeInstances(
  services: readonly ServiceObject[],
  checks: readonly CheckObject[],
  hostIp: string,
): Instance[] {
  return services.map(({ ID, Service, Address, Port = 0, Tags }) => {
    const all = checks.filter(({ ServiceID }) => ServiceID === ID);
    const own = all.filter((check) => !isAddedCheck(check));
    const addedChecks = all.filter(isAddedCheck).map(({ CheckID, Status, Output }) => ({
      id: CheckID,
      isPassing: Status === "passing",
      hasResult: Output !== "",
    }));
    const ownStatus = (["critical", "warning"] as const).find((status) => own.some(({ Status }) => Status === status));

    return {
      id: ID,
      service: Service,
      address: Address || hostIp,
      port: Port,
      tags: Tags ?? [],
      heartbeatCheckId: own.find(({ Type, Status }) => Type === "ttl" && Status !== "critical")?.CheckID,
      ownStatus: ownStatus ?? "passing",
      addedChecks,
    };
  });
}
