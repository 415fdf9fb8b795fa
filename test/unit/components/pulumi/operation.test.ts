import { deepEqual, equal } from "assert/strict";
import fc from "fast-check";
import {
  findCliProcesses,
  globalSwitches,
  operationsByCommand,
  parseOperation,
  parseSplitOperation,
  readFlag,
  readFlagValues,
} from "../../../../components/pulumi/operation";

describe("parseOperation", () => {
  it("finds the command among any flags, even if their values are commands", async () => {
    const commands = [...operationsByCommand.keys()];
    const flag = fc.oneof(
      fc.tuple(fc.constantFrom(...globalSwitches, "-v=3", "-Cdestroy", "--stack=refresh")),
      fc.tuple(fc.constantFrom("-s", "--stack", "-C", "--message"), fc.constantFrom(...commands, "prod", "", "--diff")),
      fc.tuple(fc.constantFrom("--yes", "-y"), fc.constantFrom("--skip-preview", "-f", "--non-interactive")),
    );

    const property = fc.property(
      fc.array(flag),
      fc.constantFrom(...commands),
      fc.array(flag),
      (before, command, after) =>
        equal(parseOperation([...before.flat(), command, ...after.flat()]), operationsByCommand.get(command)),
    );
    await fc.assert(property, { seed: 1 });
  });

  it("assumes an update if it knows no command", () => {
    for (const args of [[], ["future"], ["constructor"], ["-s", "destroy"]]) equal(parseOperation(args), "update");
  });
});

describe("readFlag", () => {
  const cases = {
    up: undefined,
    "up --strict": true,
    "up --strict=true": true,
    "up --strict=1": true,
    "up --strict=false": false,
    "up --strict=F": false,
    "up --strict=0": false,
    "up --strict --strict=false": false,
    "up --strict=false --strict": true,
    "up --strictly": undefined,
  };

  for (const [line, isOn] of Object.entries(cases)) {
    it(`is ${String(isOn)} for ${line}`, () => equal(readFlag({ args: line.split(" "), env: {} }, "--strict"), isOn));
  }

  it("finds a letter among other switches, but not in a value", () => {
    const args = ["-r", "-yr", "-ry", "-r=true", "-r=false", "-sprod", "--run-program"];
    const found = args.filter((arg) => readFlag({ args: [arg], env: {} }, "--refresh", "r"));

    deepEqual(found, ["-r", "-yr", "-ry", "-r=true"]);
  });

  it("reads the flag's variable, unless the command line has the flag", () => {
    const env = { PULUMI_OPTION_IGNORE_PROTECT: "true" };

    equal(readFlag({ args: [], env }, "--ignore-protect"), true);
    equal(readFlag({ args: ["--ignore-protect=false"], env }, "--ignore-protect"), false);
  });
});

describe("readFlagValues", () => {
  it("finds every spelling of a flag, and no other flag", () => {
    const args = "up --target a --target=b -t c -td -t=e -yt f --target-replace g --target-dependents -stest".split(
      " ",
    );

    deepEqual(readFlagValues({ args }, "--target", "t"), ["a", "b", "c", "d", "e", "f"]);
  });
});

describe("parseSplitOperation", () => {
  const parse = (line: string) => parseSplitOperation(line.split(" "));

  it("never takes an update for another operation, whatever the values of its flags", async () => {
    const text = fc.array(fc.constantFrom(...operationsByCommand.keys(), "scale", "-e", "--stack"), { minLength: 1 });
    const flag = fc.tuple(fc.constantFrom("--message ", "--message=", "-m", "-e -C "), text);
    const flags = fc.array(flag.map(([name, words]) => name + words.join(" ")));

    const property = fc.property(flags, flags, (before, after) =>
      equal(parse([...before, "up", ...after].join(" ")), "update"),
    );
    await fc.assert(property, { seed: 1 });
  });

  it("finds a command that comes first, or that no other word contradicts", () => {
    equal(parse("--non-interactive destroy --message clean up"), "destroy");
    equal(parse("--cwd my project refresh"), "refresh");
  });
});

describe("findCliProcesses", () => {
  const programPid = 10;

  /** @param lines for each process its ID, its parent's ID and its command line */
  function find(...lines: readonly string[]): string {
    const processes = lines.map((line) => {
      const [pid, parentPid, ...args] = line.split(" ");
      return { pid: Number(pid), parentPid: Number(parentPid), args };
    });
    return findCliProcesses(processes, programPid, "prod")[0]?.args.slice(1).join(" ") ?? "";
  }

  it("takes the nearest CLI that has started the program", () => {
    const host = ["3 2 /opt/pulumi-language-nodejs 127.0.0.1:1", "10 3 node run"];

    equal(find("1 0 pulumi destroy", "2 1 /opt/pulumi-3.277 refresh", ...host), "refresh");
    equal(find("1 0 pulumi destroy", "2 1 pulumi up", "4 1 pulumi refresh", ...host), "up");
  });

  it("takes no other program for the CLI", () => {
    equal(find("1 0 make destroy", "2 1 npm run refresh", "10 2 node deploy.js"), "");
    equal(find("10 10 node"), "");
    equal(find(), "");
  });

  it("takes the CLI that an inline program has started for this stack", () => {
    const others = [
      "10 1 node deploy.js",
      "11 10 pulumi destroy --client=a --stack dev",
      "12 10 pulumi destroy --stack prod",
      "13 1 pulumi destroy --client=b --stack prod",
    ];

    const args = "refresh --client=c --stack acme/consul/prod";
    equal(find(...others, "14 10 sh wrapper", `15 14 pulumi ${args}`), args);
  });

  it("does not guess between stacks of the same name", () => {
    const started = ["11 10 pulumi destroy --client=a --stack a/prod", "12 10 pulumi up --client=b --stack b/prod"];

    deepEqual(find("10 1 node deploy.js", ...started), "");
  });
});
