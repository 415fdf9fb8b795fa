import { deepEqual, equal, match, ok, rejects, throws } from "assert/strict";
import { spawnSync } from "child_process";
import { readFileSync, writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { text as readText } from "stream/consumers";
import { programDir } from "../../../cli/project/paths";
import { main, parseChanges } from "../../../policy/check-preview";
import { detectCommentApi, upsertComment } from "../../../policy/comment";
import { formatMarker } from "../../../policy/report";
import { useTempDir } from "../../support/runner/temp-dir";

const createUrn = (type: string, name: string) => `urn:pulumi:prod::consul::consul:index:EcsServers$${type}::${name}`;

const instance = createUrn("alicloud:ecs/instance:Instance", "consul-consul-1");
const disk = createUrn("alicloud:ecs/ecsDisk:EcsDisk", "consul-consul-1-data");
const caKey = createUrn("tls:index/privateKey:PrivateKey", "consul-trust-ca-key-1");
const securityRule = createUrn("alicloud:ecs/securityGroupRule:SecurityGroupRule", "consul-rpc-10.16.0.0-16");

/** Returns a step in the engine's format. */
const createStep = (op: string, urn: string, replaceReasons?: string[], diffReasons?: string[]) => ({
  op,
  urn,
  provider: "urn:pulumi:prod::consul::pulumi:providers:alicloud::default_3_108_0::04da6b54-80e4-46f7-96ec-b56ff0331ba9",
  oldState: { urn, custom: true, type: "t", inputs: { userData: "[secret]" }, protect: true },
  newState: { urn, custom: true, type: "t", inputs: { userData: "[secret]" }, protect: true },
  ...(replaceReasons ? { replaceReasons } : {}),
  ...(diffReasons ? { diffReasons } : {}),
  detailedDiff: null,
});

/** Returns the output of `pulumi preview --json`. */
const createDigest = (...steps: object[]) => ({
  config: { "consul:environment": "prod" },
  steps,
  duration: 1e9,
  changeSummary: {},
});

describe("parseChanges", () => {
  /** Returns the operation of each change and the kind of stateful resource that it destroys. */
  const classify = (...steps: object[]) =>
    parseChanges(createDigest(...steps)).map(({ op, destroys }) => [op, destroys]);

  it("does not flag creations or in-place updates", () => {
    const steps = [
      createStep("create", instance),
      createStep("update", disk, undefined, ["size"]),
      createStep("same", caKey),
    ];

    deepEqual(classify(...steps), [
      ["create", undefined],
      ["update", undefined],
    ]);
  });

  for (const [kind, urn] of [
    ["server", instance],
    ["disk", disk],
    ["key", caKey],
    ["key", createUrn("random:index/randomPassword:RandomPassword", "consul-trust-gossip-key-1")],
    ["key", createUrn("tls:index/selfSignedCert:SelfSignedCert", "consul-trust-ca-1")],
    ["server", createUrn("kubernetes:apps/v1:StatefulSet", "consul-server")],
    ["server", createUrn("kubernetes:core/v1:Namespace", "consul-namespace")],
    ["disk", createUrn("kubernetes:core/v1:PersistentVolumeClaim", "data")],
    ["backup", createUrn("alicloud:oss/bucket:Bucket", "backups")],
  ] as const) {
    const type = urn.split("::")[2]?.split("$")[1] ?? "";

    it(`flags deleting or replacing ${type} as destroying a ${kind}`, () => {
      deepEqual(classify(createStep("delete", urn)), [["delete", kind]]);
      for (const op of ["replace", "create-replacement", "delete-replaced", "import-replacement"]) {
        deepEqual(classify(createStep(op, urn)), [["replace", kind]], op);
      }
    });
  }

  it("merges the three steps of a replacement into one change with its changed properties", () => {
    const steps = ["create-replacement", "replace", "delete-replaced"].map((op) =>
      createStep(op, instance, ["availabilityZone"], ["availabilityZone", "vswitchId"]),
    );

    deepEqual(parseChanges(createDigest(...steps)), [
      {
        urn: instance,
        type: "alicloud:ecs/instance:Instance",
        name: "consul-consul-1",
        op: "replace",
        changedProperties: ["availabilityZone", "vswitchId"],
        destroys: "server",
      },
    ]);
  });

  it("does not flag stateless resources such as security group rules and ConfigMaps", () => {
    const configMap = createUrn("kubernetes:core/v1:ConfigMap", "old");

    deepEqual(classify(createStep("replace", securityRule), createStep("delete", configMap)), [
      ["replace", undefined],
      ["delete", undefined],
    ]);
  });

  it("ignores steps that affect only the Pulumi state", () => {
    const ops = [
      "same",
      "read",
      "read-replacement",
      "refresh",
      "discard",
      "discard-replaced",
      "remove-pending-replace",
    ];
    deepEqual(classify(...ops.map((op) => createStep(op, instance))), []);
  });

  it("treats an unknown operation from a newer CLI as destructive", () => {
    deepEqual(classify(createStep("teleport", instance)), [["unknown", "server"]]);
  });

  it("rejects input that is not a preview", () => {
    for (const value of [null, {}, [], { error: "x" }, "text"]) {
      throws(() => parseChanges(value), /not the output of pulumi preview --json/);
    }
    throws(() => parseChanges({ steps: [{ op: "same" }] }), /a step is missing op or urn/);
  });

  it("accepts a preview that has a summary but no steps", () => {
    deepEqual(parseChanges({ changeSummary: { same: 3 } }), []);
  });
});

describe("policy/check-preview.ts", () => {
  const unchanged = JSON.stringify(createDigest(createStep("same", instance)));
  const diskReplacement = JSON.stringify(
    createDigest(
      createStep("replace", disk, ["zoneId"]),
      createStep("update", securityRule, undefined, ["description"]),
    ),
  );

  const directory = useTempDir();

  function writePreview(preview: string): string {
    const file = join(directory, "preview.json");
    writeFileSync(file, preview);
    return file;
  }

  function runCheck(preview: string, ...args: string[]) {
    let stdout = "";
    let stderr = "";
    const exitCode = main(
      [writePreview(preview), ...args],
      (text) => (stdout += text),
      (text) => (stderr += text),
    );
    return { exitCode, stdout, stderr };
  }

  it("fails if a disk is replaced", () => {
    const { exitCode, stdout } = runCheck(diskReplacement, "--stack", "prod");

    equal(exitCode, 1);
    match(
      stdout,
      /\| \*\*replace: destroys a disk\*\* \| consul-consul-1-data \| alicloud:ecs\/ecsDisk:EcsDisk \| zoneId \|/,
    );
    match(stdout, /add the `allow-replacement` label/);
  });

  it("passes a replacement with --allow", () => {
    const { exitCode, stdout } = runCheck(diskReplacement, "--stack", "prod", "--allow");

    equal(exitCode, 0);
    match(stdout, /Approved by the `allow-replacement` label/);
  });

  it("writes a comment that starts with the marker and contains no property values", () => {
    const commentFile = join(directory, "comment.md");

    equal(runCheck(diskReplacement, "--stack", "prod", "--comment", commentFile).exitCode, 1);

    const comment = readFileSync(commentFile, "utf8");
    equal(comment.split("\n")[0], formatMarker("prod"));
    ok(!comment.includes("[secret]"));
  });

  it("passes and reports no changes for an empty preview", () => {
    const { exitCode, stdout } = runCheck(unchanged, "--stack", "dev");

    equal(exitCode, 0);
    match(stdout, /No server, disk or key is replaced or deleted\.\n\nNo resource changes\.\n$/);
  });

  it("exits with 2 if the file is not a preview", () => {
    equal(runCheck("", "--stack", "prod").exitCode, 2);
    equal(runCheck('{"message": "error"}', "--stack", "prod").exitCode, 2);
  });

  it("requires --stack and prints usage with --help", () => {
    match(runCheck(diskReplacement).stderr, /FILE and --stack are required/);
    match(runCheck("", "--help").stdout, /^node --require/);
  });

  it("shows warnings, and advises only the label that --allow stands for", () => {
    const token = "urn:pulumi:prod::consul::consul:index:AccessTokens$random:index/randomPassword:RandomPassword::a";
    const diagnostics = [{ severity: "warning", message: "warning: consul:a is risky\n" }];
    const preview = JSON.stringify({ ...createDigest(createStep("delete", token)), diagnostics });

    match(runCheck(preview, "--stack", "prod").stdout, /consul:a is risky[^]*add the `allow-replacement` label/);
  });

  // Users' pipelines may still call the script by its earlier path.
  describe("and its earlier path, policy/precious.ts", () => {
    function runScript(script: string, args: readonly string[]) {
      const nodeArgs = ["--require", "sucrase/register/ts", script, ...args];
      const { status, stdout, stderr } = spawnSync(process.execPath, nodeArgs, { cwd: programDir, encoding: "utf8" });
      return { exitCode: status, stdout, stderr };
    }

    for (const [name, preview, flags, exitCode] of [
      ["an empty preview", unchanged, [], 0],
      ["a replaced disk", diskReplacement, [], 1],
      ["an approved replacement", diskReplacement, ["--allow"], 0],
      ["a file that is not a preview", "{}", [], 2],
    ] as const) {
      it(`both exit with ${exitCode} and print the same output for ${name}`, () => {
        const expected = { ...runCheck(preview, "--stack", "prod", ...flags), exitCode };
        const args = [writePreview(preview), "--stack", "prod", ...flags];

        deepEqual(runScript("policy/check-preview.ts", args), expected);
        deepEqual(runScript("policy/precious.ts", args), expected);
      });
    }
  });
});

describe("the pull request comment", () => {
  interface RecordedRequest {
    method: string;
    path: string;
    token: string;
    body: string;
  }

  /** Runs a test against a fake GitHub or GitLab API that serves `comments` and records every request. */
  async function withFakeApi(
    comments: { id: number; body: string }[],
    test: (url: string, requests: RecordedRequest[]) => Promise<void>,
  ): Promise<void> {
    const requests: RecordedRequest[] = [];
    const server = createServer((request, response) => {
      void readText(request).then((body) => {
        const { method = "", url = "", headers } = request;
        const token = String(headers["private-token"] ?? headers.authorization);
        requests.push({ method, path: url, token, body });
        if (token.includes("wrong")) return response.writeHead(403).end("permission denied");

        const page = Number(new URL(url, "http://x").searchParams.get("page") ?? 1);
        return response.end(JSON.stringify(method === "GET" ? comments.slice((page - 1) * 100, page * 100) : {}));
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));

    try {
      await test(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  }

  const getGithubApi = (url: string, token = "t") =>
    detectCommentApi({ GITHUB_API_URL: url, GITHUB_REPOSITORY: "team/consul", PULL_REQUEST: "7", GITHUB_TOKEN: token });
  const getGitlabApi = (url: string) =>
    detectCommentApi({
      GITLAB_CI: "true",
      CI_API_V4_URL: url,
      CI_PROJECT_ID: "3",
      CI_MERGE_REQUEST_IID: "9",
      GITLAB_TOKEN: "t",
    });

  const comment = `${formatMarker("prod")}\nnew`;
  const otherComments = Array.from({ length: 120 }, (_, i) => ({ id: i + 1, body: `I like ${formatMarker("prod")}` }));

  it("is added if there is none yet", async () => {
    await withFakeApi(otherComments.slice(0, 3), async (url, requests) => {
      equal(await upsertComment(comment, getGithubApi(url)), "added");

      deepEqual(
        requests.map(({ method, path }) => `${method} ${path}`),
        ["GET /repos/team/consul/issues/7/comments?per_page=100&page=1", "POST /repos/team/consul/issues/7/comments"],
      );
      deepEqual(JSON.parse(requests[1]?.body ?? ""), { body: comment });
      equal(requests[1]?.token, "Bearer t");
    });
  });

  it("is updated if an earlier run added it, even beyond the first page of comments", async () => {
    await withFakeApi([...otherComments, { id: 121, body: `${formatMarker("prod")}\nold` }], async (url, requests) => {
      equal(await upsertComment(comment, getGithubApi(url)), "changed");

      equal(requests.at(-1)?.method, "PATCH");
      equal(requests.at(-1)?.path, "/repos/team/consul/issues/comments/121");
    });
  });

  it("is separate for each stack", async () => {
    await withFakeApi([{ id: 1, body: `${formatMarker("dev")}\nold` }], async (url) => {
      equal(await upsertComment(comment, getGithubApi(url)), "added");
    });
  });

  it("is added on GitLab", async () => {
    await withFakeApi([], async (url, requests) => {
      equal(await upsertComment(comment, getGitlabApi(url)), "added");
      equal(requests.at(-1)?.path, "/projects/3/merge_requests/9/notes");
    });
  });

  it("is updated on GitLab", async () => {
    await withFakeApi([{ id: 5, body: `${formatMarker("prod")}\nold` }], async (url, requests) => {
      equal(await upsertComment(comment, getGitlabApi(url)), "changed");

      deepEqual(
        requests.map(({ method, path }) => `${method} ${path}`),
        [
          "GET /projects/3/merge_requests/9/notes?sort=asc&per_page=100&page=1",
          "PUT /projects/3/merge_requests/9/notes/5",
        ],
      );
    });
  });

  it("fails with the name of a missing environment variable", () => {
    throws(
      () => detectCommentApi({ GITHUB_API_URL: "x", GITHUB_REPOSITORY: "a/b", GITHUB_TOKEN: "t" }),
      /^Error: PULL_REQUEST is not set$/,
    );
    throws(() => detectCommentApi({ GITLAB_CI: "true" }), /^Error: CI_API_V4_URL is not set$/);
  });

  it("fails with the API's response if the token is rejected", async () => {
    await withFakeApi([], async (url) => {
      await rejects(upsertComment(comment, getGithubApi(url, "wrong")), /GET http.*: 403 permission denied/);
    });
  });
});
