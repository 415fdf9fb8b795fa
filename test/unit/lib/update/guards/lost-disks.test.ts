import { equal, match } from "assert/strict";
import { assessLostDisks, Survivor } from "../../../../../lib/update/guards/lost-disks";

const listServers = (count: number): string[] => Array.from({ length: count }, (_, i) => `consul-${i + 1}`);

function createSurvivor(number: number, changes: Partial<Survivor> = {}): Survivor {
  return { name: `consul-${number}`, canRecover: true, seesLeader: false, ...changes };
}

describe("an update that would create data disks", () => {
  const cases: [situation: string, servers: number, survivors: Survivor[], action: string][] = [
    ["one of three disks is left", 3, [createSurvivor(2)], "reject"],
    ["two of five disks are left", 5, [createSurvivor(1), createSurvivor(5)], "reject"],
    [
      "one of two survivors has no instance",
      5,
      [createSurvivor(1, { canRecover: false }), createSurvivor(5)],
      "reject",
    ],
    ["the only survivor has no instance", 3, [createSurvivor(3, { canRecover: false })], "warn"],
    ["the survivor has been recovered", 3, [createSurvivor(1, { seesLeader: true })], "allow"],
    ["one of two survivors sees a leader", 5, [createSurvivor(1), createSurvivor(2, { seesLeader: true })], "allow"],
    ["two of three disks are left", 3, [createSurvivor(1), createSurvivor(3)], "allow"],
    ["three servers grow to five", 5, [createSurvivor(1), createSurvivor(2), createSurvivor(3)], "allow"],
    ["no disk is left", 3, [], "allow"],
  ];

  for (const [situation, servers, survivors, action] of cases) {
    it(`gets the verdict "${action}" if ${situation}`, () => {
      equal(assessLostDisks(listServers(servers), survivors)?.action ?? "allow", action);
    });
  }

  it("names the lost servers, the survivor and the fix", () => {
    const { message = "" } = assessLostDisks(listServers(3), [createSurvivor(2)]) ?? {};

    match(message, /^consul-1, consul-3 have no data disk.* elect consul-2, .*Run `npm run recover`.*quorum-lost\.md/);
  });
});
