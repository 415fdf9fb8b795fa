import type { V1Job } from "@kubernetes/client-node";
import assert from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { gunzipSync } from "zlib";
import { parse } from "yaml";
import type { DueResult } from "../../cli/commands/due/report";
import { getPermission } from "../../lib/alicloud/actions";
import { vpcId } from "../support/alicloud/account";
import { AckIdentities, createAckIdentities } from "../support/alicloud/ack-identities";
import { useCleanups } from "../support/runner/cleanup";
import { FakeForge, startFakeForge } from "../support/fakes/forge";
import { FakeBucket } from "../support/fakes/bucket";
import { WebhookReceiver } from "../support/fakes/webhook-receiver";
import { eventually } from "../support/harness/health";
import { testedVersion } from "../support/runner/consul-binary";
import { extractCommands, extractSection } from "../support/docs/documents";
import { RunningCommand, startCommand } from "../support/docs/shell";
import { region } from "../support/e2e/account";
import { formatSetWebhook, startSnapshotBucket } from "../support/e2e/backups-and-alerts";
import { Cluster, getNodeName, startCluster, waitForNode } from "../support/e2e/cluster";
import { IsolatedVpc, isolateVpc, mirrorBucketName } from "../support/e2e/isolated-vpc";
import { requireCluster } from "../support/e2e/prerequisites";
import { findAgentPid } from "../support/scenarios/pods/faults";
import { createStacks, Stacks } from "../support/e2e/stacks";
import { consulNamespace } from "../support/e2e/testbed";
import {
  expectBrokenHop,
  expectVerified,
  listChecks,
  listVerifyResources,
  parseReport,
  whileDropping,
} from "../support/e2e/verify";
import { createAppNamespace } from "../support/e2e/workload";
import { readProjectFile } from "../support/project/project-files";
import { isReleaseRun, isWeeklyRun, itBeforeRelease, itWeekly } from "../support/runner/scope";
import { checkThreeHealthyVoters } from "../support/system/prod-servers";
import { addImageProxy } from "../support/system/image-proxy";
import { monitoringCrds } from "../support/system/kube-objects";
import { mirrorAddress, startWebhookReceiver } from "../support/system/machine-services";

const stack = "prod";
const [node1, node2, node3] = [getNodeName(1), getNodeName(2), getNodeName(3)];

/** With pipelines, whose jobs the later tests run. */
const tutorial = readProjectFile("docs/tutorials/first-deployment.md").replace(
  "init prod",
  "init prod --pipelines github",
);

/** The first YAML block is the entry of the Spring service. */
const applicationSettings = parse(
  /```yaml\n([^]*?)```/.exec(readProjectFile("docs/operations/applications.md"))?.[1] ?? "",
) as Record<string, unknown>;

/** With the test's bucket and VPC in place of the examples. */
const mirrorsPage = readProjectFile("docs/operations/mainland-china.md")
  .replaceAll("example-consul-mirror", mirrorBucketName)
  .replace(/vpc-bp1example\w+/, vpcId)
  .replaceAll("STACK", stack);

function readCommands(page: string, heading: string): string[] {
  const commands = extractCommands(extractSection(page, `## ${heading}`));
  assert.ok(commands.length > 0, `"${heading}" has no command`);
  return commands;
}

/** Returns the first command of a step of the tutorial, and the lines of the output that follows it. */
function readStep(heading: string): { command: string; output: string[] } {
  const section = extractSection(tutorial, `## ${heading}`);
  const [command] = extractCommands(section);
  const output = /^```text\n([\s\S]*?)\n```/m.exec(section)?.[1];

  assert.ok(command !== undefined && output !== undefined, `"${heading}" needs a command and its output`);
  return { command, output: output.split("\n") };
}

/** In the tutorial, `…` stands for any text, and columns may be narrower. */
function toPattern(line: string): RegExp {
  const escaped = line.trim().replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  return new RegExp(escaped.replaceAll("…", ".*").replace(/ +/g, " +"));
}

describe("docs/tutorials/first-deployment.md, for a team that has only the package and no NAT gateway", function () {
  let cluster: Cluster;
  let stacks: Stacks;
  let team: AckIdentities;
  let vpc: IsolatedVpc;
  let forge: FakeForge;
  let receiver: WebhookReceiver;
  let snapshots: FakeBucket;
  let proxiedRequests: string[];
  const defer = useCleanups();

  /** Runs a command that must succeed. @returns its output */
  async function run(command: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
    const workspace = { workDir: stacks.workDir, envVars: { ...stacks.env, ...env } };
    const { status, stdout, stderr } = await startCommand(workspace, command).result;

    assert.equal(status, 0, `${command}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  const commit = (): Promise<string> =>
    run("git add . && git -c user.name=Test -c user.email=test@example.com commit --no-gpg-sign -m Test");

  /** @returns the environment of a RAM identity whose kubeconfig has this role */
  async function addIdentity(name: string, role: string): Promise<Record<string, string>> {
    const create = (...args: string[]): Promise<string> => cluster.kubectl.run(["create", ...args, "-n", "default"]);

    await create("serviceaccount", name);
    await create("clusterrolebinding", name, `--clusterrole=${role}`, `--serviceaccount=default:${name}`);
    return team.getEnv(name, (await create("token", name, "--duration=24h")).trim());
  }

  function runJob(task: "preview" | "deploy", identity: Readonly<Record<string, string>>): Promise<string> {
    const workflow = readFileSync(join(stacks.workDir, ".github/workflows/consul-job.yml"), "utf8");
    const { jobs } = parse(workflow) as { jobs: { run: { steps: { run: string }[] } } };
    const variables = forge.getEnv("github", task === "preview" ? "pull request" : "push");

    return run(`set -e\n${jobs.run.steps.at(-1)?.run}`, { ...identity, ...variables, TASK: task, STACK: stack });
  }

  /** @returns the command's output */
  async function followStep(heading: string, flags = "", adapt = (line: string) => line): Promise<string> {
    const { command, output } = readStep(heading);
    const printed = await run(`${command} ${flags}`);

    for (const line of output) assert.match(printed, toPattern(adapt(line)));
    return printed;
  }

  async function withChangedRegistryPassword<T>(work: () => Promise<T>): Promise<T> {
    const { password } = vpc.registry;
    vpc.registry.password = "another password";
    return work().finally(() => (vpc.registry.password = password));
  }

  const listObjects = (): Promise<string> =>
    cluster.kubectl.run(["get", "namespaces,jobs,pods,secrets", "--all-namespaces", "--output=name"]);
  const waitForDoctorCleanup = (): Promise<void> =>
    eventually("doctor has left objects", async () => assert.doesNotMatch(await listObjects(), /consul-doctor/), 90);

  async function runConsul(args: string): Promise<string> {
    const [server] = stacks.region.machines;
    assert.ok(server);
    return eventually(args, () => server.run(`CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token consul ${args}`));
  }

  const recordSnapshot = (time: string): Promise<string> =>
    runConsul(
      `kv put consul-snapshot/metrics "consul_snapshot_last_success_timestamp_seconds $(date -d '${time}' +%s)"`,
    );

  const kubectl = (...args: string[]): Promise<string> => cluster.kubectl.run(["-n", consulNamespace, ...args]);
  const waitForResources = (expected: readonly string[], seconds?: number): Promise<void> => {
    const attempt = async () => assert.deepEqual(await listVerifyResources(cluster, stacks), expected);
    return eventually("verify's resources are not as expected", attempt, seconds);
  };

  /** Starts a run that waits for DNS, and so keeps all of its resources, and sends it a signal. */
  async function interruptVerify(signal: NodeJS.Signals): Promise<RunningCommand> {
    const verify = stacks.start(
      `exec node_modules/.bin/consul-alicloud verify ${stack} --json --timeout 90 --node ${node1} --node ${node2}`,
    );

    await whileDropping(cluster.nodes[1], "INPUT -p udp --dport 8600", async () => {
      await waitForResources(["kubernetes", "agent", "catalog", "key", "session", "policy", "token"], 300);
      verify.child.kill(signal);
      await verify.result;
    });
    return verify;
  }

  before(async function () {
    await requireCluster(this);
    cluster = await startCluster();
    defer(() => cluster.destroy());
    stacks = await createStacks(cluster, [], { withKubectl: false, fromTarball: true, withRealProvider: isWeeklyRun });
    defer(() => stacks.remove());
    vpc = await isolateVpc(cluster, stacks);
    defer(() => vpc.stop());
    receiver = await startWebhookReceiver(cluster.network.sandbox.pid, defer);
    const mirrorHost = `${mirrorBucketName}.oss-${region}-internal.aliyuncs.com`;
    proxiedRequests = await addImageProxy(cluster.network, [mirrorHost, mirrorAddress], defer);
    forge = await startFakeForge();
    defer(() => forge.stop());
    team = createAckIdentities(stacks.alicloud, dirname(stacks.workDir));
    Object.assign(stacks.env, await addIdentity("founder", "cluster-admin"));
  });

  afterEach(async function () {
    const { currentTest } = this;
    if (currentTest?.isFailed()) console.error(`${currentTest.err?.stack}\n${await cluster.describe()}`);
  });

  it("installs the package, and creates a stack with a bucket and alerts", async () => {
    for (const command of readCommands(tutorial, "Install the package").slice(0, 2)) {
      await run(command);
    }
    const printed = await followStep("1. Create the stack");
    assert.match(printed, /mirror --stack prod .*\n.* doctor prod --pull-images\n/);

    const setWebhook = formatSetWebhook(extractSection(tutorial, "### Set the alert webhook"), receiver);
    assert.equal(formatSetWebhook(printed, receiver), setWebhook);
    await run(setWebhook);
    snapshots = await startSnapshotBucket(cluster.network, stacks, stack, defer);
  });

  itWeekly("names each image that the nodes cannot pull from Docker Hub", async () => {
    const { status, stdout } = await stacks.cli(`doctor ${stack} --pull-images --skip release`);

    assert.equal(status, 1);
    for (const name of ["consul", "nginx", "node"]) {
      assert.match(stdout, new RegExp(`^fail +image-pull +\\S+ cannot pull \\S+/${name}:.* dial tcp`, "m"));
    }
  });

  it("fills the mirrors, and writes their settings", async () => {
    const { host, username, password } = vpc.registry;
    vpc.bucket.policy = /```json\n([^]*?)```/.exec(extractSection(mirrorsPage, "## Bucket policy"))?.[1];
    await run(`crane auth login ${host} --username ${username} --password ${password}`, vpc.workstationEnv);

    const [example = ""] = readCommands(mirrorsPage, "Populate the mirrors");
    const mirror = example.replace(/--image \S+/, `--image ${host}/platform --version ${testedVersion}`);
    assert.match(await run(mirror, vpc.workstationEnv), /has a valid signature/);

    for (const command of readCommands(mirrorsPage, "Log in to a private registry")) {
      await run(`printf ${password} | ${command.replace("USER", username)}`);
    }
  });

  it("checks the account, and has the nodes pull every image", async () => {
    const printed = await followStep("2. Check the account", "--pull-images");

    for (const name of ["consul", "nginx", "node"]) {
      assert.match(printed, toPattern(`ok image-pull … pulled ${vpc.registry.vpcHost}/platform/${name}:…@sha256:`));
    }
  });

  it("deploys and verifies Consul with an application", async () => {
    await createAppNamespace(cluster.kubectl);
    stacks.configure(stack, applicationSettings);

    await run("git init --quiet");
    await commit();
    assert.doesNotMatch(await followStep("3. Deploy"), /backups do not work/);
    // The tutorial lists no application.
    const verify = () => followStep("4. Verify", "", (line) => line.replace("1 warning", "2 warnings"));
    // On a starved host, a hop can fail for longer than the default timeout.
    const printed = await eventually("the deployment is not verified", verify, 600);

    assert.match(printed, /^warning +applications +these applications have no passing instance.*: orders$/m);
    assert.match(printed, /^ok +controller /m);
    await waitForResources([]);
    await waitForDoctorCleanup();
  });

  it("has uploaded a snapshot", () => {
    const [snapshot] = snapshots.objects.values();

    assert.ok(snapshot);
    assert.match(gunzipSync(snapshot.body).toString("latin1"), /meta\.json[^]*state\.bin[^]*SHA256SUMS/);
  });

  it("sends an alert when snapshots are overdue, and has sent nothing else but the test message", async () => {
    // The schedule would end the incident.
    for (const server of stacks.region.machines) await server.run("systemctl stop consul-snapshot.timer");
    await recordSnapshot("3 hours ago");

    await eventually("no alert has arrived", () => assert.match(receiver.messages.join(), /FIRING/), 300);

    const alerts = receiver.takeHeadlines().filter((headline) => !headline.includes("TEST"));
    assert.match(alerts.join("\n"), /^\[FIRING\].* snapshot is 3\.\d hours.*$/);

    await recordSnapshot("now");
    for (const server of stacks.region.machines) await server.run("systemctl start consul-snapshot.timer");
  });

  itWeekly("applies and reverts a change of the agents and of monitoring, and no server restarts", async () => {
    const onServers = (command: string) => Promise.all(stacks.region.machines.map((server) => server.run(command)));
    const readInvocation = "systemctl show --value -p InvocationID consul";
    const readReconnectTimeouts = async () => (await runConsul("members -detailed")).match(/rc_tm=\w+/g)?.join();
    const countMonitors = async () => (await kubectl("get", "podmonitors", "--output=name")).match(/^./gm)?.length ?? 0;

    const file = join(stacks.workDir, `Pulumi.${stack}.yaml`);
    const original = readFileSync(file, "utf8");
    const { config } = parse(original) as { config: Record<string, object> };
    const invocations = await onServers(readInvocation);
    await cluster.kubectl.apply(...monitoringCrds);

    const agents = { ...config["consul:agents"], reconnectTimeout: "20m" };
    stacks.configure(stack, { "consul:agents": agents, "consul:monitoring": {} });
    await stacks.up(stack);
    assert.match((await readReconnectTimeouts()) ?? "", /^(rc_tm=20m0s,?)+$/);
    assert.notEqual(await countMonitors(), 0);

    writeFileSync(file, original);
    await stacks.up(stack);
    assert.match((await readReconnectTimeouts()) ?? "", /^(rc_tm=15m0s,?)+$/);
    assert.equal(await countMonitors(), 0);

    assert.deepEqual(await onServers(readInvocation), invocations);
    await onServers(checkThreeHealthyVoters);
    await stacks.pulumi(`preview -s ${stack} --expect-no-changes`);
  });

  itBeforeRelease("names a rejected registry login, although the nodes have the images", async () => {
    const { stdout } = await withChangedRegistryPassword(() => stacks.cli(`doctor ${stack} --pull-images`));

    assert.equal(stdout.match(/^fail +image-pull .* 401 Unauthorized/gm)?.length, 3, stdout);
    await waitForDoctorCleanup();
  });

  itWeekly("removes the pods of the pull check after Ctrl-C", async () => {
    const nodeNames = cluster.nodes.map(({ name }) => name);
    await kubectl("cordon", ...nodeNames);
    try {
      const doctor = stacks.start(`exec node_modules/.bin/consul-alicloud doctor ${stack} --pull-images`);
      await eventually("doctor has no pod", async () => assert.match(await listObjects(), /pod\/consul-doctor/), 300);
      doctor.child.kill("SIGINT");

      assert.equal((await doctor.result).status, 130);
      await waitForDoctorCleanup();
    } finally {
      await kubectl("uncordon", ...nodeNames);
    }
  });

  it("runs exec and logs through Cloud Assistant, which does not see the command", async () => {
    await eventually("exec does not list three voters", async () => {
      const { status, stdout, stderr } = await stacks.cli(`exec -s ${stack} -- consul operator raft list-peers`);
      assert.deepEqual([status, stdout.match(/ true +3/g)?.length], [0, 3], stdout + stderr);
    });
    assert.ok(!stacks.region.history.join().includes("list-peers"));

    const { stdout, stderr } = await stacks.cli(`logs consul-1 -s ${stack} --since 1h --lines 3`);
    assert.match(stdout, /^(\d{4}-\S+Z \S+: .*\n){3}$/, stdout + stderr);
  });

  it("checks a pull request with the generated job, as an identity that can only read", async () => {
    const reviewer = await addIdentity("reviewer", "view");
    const earlierCalls = stacks.alicloud.calls.length;

    stacks.configure(stack, { "consul:logLevel": "debug" });
    await runJob("preview", reviewer).finally(() => run("git checkout ."));

    assert.match(forge.comments.join(), /No server, disk or key is replaced[^]*\| update \| consul-consul-1 \|/);

    const policy = readProjectFile("docs/ram-policy-read-only.json");
    const permissions = stacks.alicloud.calls.slice(earlierCalls).flatMap(({ action }) => getPermission(action) ?? []);
    assert.deepEqual(
      permissions.filter((permission) => !policy.includes(`"${permission}"`)),
      [],
    );
  });

  it("has sent no request to the proxy of the servers' image", () => {
    assert.deepEqual(proxiedRequests, []);
  });

  itWeekly("rotates as a second person, and refreshes after the first has left", async () => {
    Object.assign(stacks.env, await addIdentity("operator", "cluster-admin"));
    await run(`npx consul-alicloud rotate gossip -s ${stack} --yes`);
    await commit();

    team.revoke("founder");
    await cluster.kubectl.run(["delete", "serviceaccount", "founder", "-n", "default"]);
    await run(`pulumi refresh -s ${stack} --yes --skip-preview`);
  });

  itBeforeRelease("deploys a merge with the generated job, and then finds no drift", async () => {
    const ci = await addIdentity("ci", "cluster-admin");
    await runJob("deploy", ci);

    const { window } = JSON.parse((await stacks.cli(`due ${stack} --json`)).stdout) as DueResult;
    assert.match(await run(`npx consul-alicloud due ${stack} --apply --at ${window?.next}`, ci), /\d+ unchanged/);
  });

  // The next tests expect one broken hop each, and most of their faults would also break the controller's.
  itBeforeRelease("removes the controller with the last application", async () => {
    stacks.configure(stack, { "consul:apps": [] });
    await stacks.up(stack);

    assert.doesNotMatch(await kubectl("get", "deployments", "--output=name"), /controller/);
  });

  itBeforeRelease("names CoreDNS to agent while that is blocked, once the stub domain has been added", async () => {
    const snippet = await stacks.pulumi(`stack output -s ${stack} dnsSnippet`);
    const configMap = ["configmap", "coredns", "-n", "kube-system"];
    const { data } = await cluster.kubectl.json<{ data: { Corefile: string } }>(["get", ...configMap]);
    const patch = JSON.stringify({ data: { Corefile: data.Corefile + snippet } });
    await cluster.kubectl.run(["patch", ...configMap, "--patch", patch]);
    await cluster.kubectl.restart("kube-system", "deployment/coredns");

    const pods = await cluster.kubectl.listPods("kube-system", "k8s-app=kube-dns");
    const addresses = pods.flatMap(({ status }) => status?.podIP ?? []).join();
    await whileDropping(cluster.nodes[0], `PREROUTING -s ${addresses} -p udp --dport 53`, () =>
      expectBrokenHop(stacks, stack, "cluster-dns", /CoreDNS to agent: .* although the Service consul-dns resolves/),
    );
  });

  itWeekly("names UDP 8301 if only TCP gets through", async () => {
    const servers = stacks.region.machines.map(({ address }) => address).join();

    await whileDropping(cluster.nodes[2], `OUTPUT -d ${servers} -p udp --dport 8301`, () =>
      expectBrokenHop(
        stacks,
        stack,
        "gossip",
        new RegExp(`^gossip: UDP 8301 is blocked, although TCP works, from ${node3} to consul-\\d, `),
      ),
    );
  });

  itBeforeRelease("names TCP 8300, and tests the other hops on the other nodes", async () => {
    await whileDropping(cluster.nodes[0], "OUTPUT -p tcp --dport 8300", async () => {
      const report = await expectBrokenHop(
        stacks,
        stack,
        "agent-to-servers",
        new RegExp(`TCP 8300 is blocked from ${node1} to `),
      );
      assert.ok(listChecks(report, "ok").includes(`pods: started on ${node2}, ${node3}`));
    });
  });

  itBeforeRelease("names an agent that has stopped, and does not blame the network", async () => {
    const [, , node] = cluster.nodes;
    const signalAgent = async (signal: string): Promise<void> => {
      const pid = await findAgentPid(node);
      if (pid !== undefined) await node.run(`kill -${signal} ${pid} || :`);
    };

    // The liveness probe restarts a hung agent, so each attempt stops it again.
    const stopAndRun = (args: string) => signalAgent("STOP").then(() => stacks.cli(args));
    try {
      const message = new RegExp(`the agent on ${node3} does not respond`);
      await expectBrokenHop({ cli: stopAndRun }, stack, "agents", message);
    } finally {
      await signalAgent("CONT");
    }
  });

  itBeforeRelease("cleans up after Ctrl-C", async () => {
    const result = await (await interruptVerify("SIGINT")).result;
    const report = parseReport(result);

    assert.equal(result.status, 130);
    assert.deepEqual([report.ok, report.interrupted], [false, true]);
    await waitForResources([], 30);
  });

  describe("after SIGKILL", () => {
    if (isReleaseRun) before(() => interruptVerify("SIGKILL"));

    itBeforeRelease("has left only pods that meet the restricted Pod Security Standard and hold no token", async () => {
      const { items: jobs } = await cluster.kubectl.json<{ items: V1Job[] }>([
        "get",
        "jobs",
        "-n",
        consulNamespace,
        "--selector=app.kubernetes.io/component=verify",
      ]);
      const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
      await cluster.kubectl.apply({ apiVersion: "v1", kind: "Namespace", metadata: { name: "restricted", labels } });

      assert.equal(jobs.length, 2);
      for (const { metadata, spec } of jobs) {
        const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: metadata?.name }, spec: spec?.template.spec };
        const create = ["create", "-n", "restricted", "--dry-run=server", "--filename=-"];
        await eventually("the pod is rejected", () => cluster.kubectl.run(create, JSON.stringify(pod)), 30);
      }

      const tokens = JSON.parse(await runConsul("acl token list -format=json")) as { SecretID: string }[];
      const visible = JSON.stringify(jobs) + stacks.region.history.join();
      assert.deepEqual(
        tokens.filter(({ SecretID }) => SecretID !== "anonymous" && visible.includes(SecretID)),
        [],
      );
    });

    itBeforeRelease("has left a token, a session and Jobs that expire", async () => {
      const [server] = stacks.region.machines;
      assert.ok(server);
      const list = async (path: string, field: string): Promise<unknown[]> => {
        const header = "X-Consul-Token: $(cat /etc/consul.management-token)";
        const json = await server.run(`curl -sSf -H "${header}" http://127.0.0.1:8500/v1/${path}`);
        const items = JSON.parse(json) as Record<string, unknown>[];
        return items
          .filter((item) => /consul-(alicloud )?verify/.test(JSON.stringify(item)))
          .map((item) => item[field]);
      };

      assert.match((await list("acl/tokens", "ExpirationTime")).join(), /^\d{4}-[^,]+$/);
      assert.match((await list("session/list", "TTL")).join(), /^\d+s$/);
      const lifetimes = "{.items[*].spec['activeDeadlineSeconds','ttlSecondsAfterFinished']}";
      const selector = "--selector=app.kubernetes.io/component=verify";
      assert.match(await kubectl("get", "jobs", selector, `--output=jsonpath=${lifetimes}`), /^\d+( \d+){3}$/);
    });

    itBeforeRelease("is cleaned up by the next runs, which do not disturb each other", async () => {
      const reports = await Promise.all([expectVerified(stacks, stack), expectVerified(stacks, stack)]);

      assert.deepEqual(
        reports.flatMap((report) => listChecks(report, "warning")),
        [],
      );
      assert.match(reports.flatMap((report) => listChecks(report, "ok")).join("\n"), /what 1 earlier run left/);
      await waitForResources([], 30);
    });
  });

  describe("other faults", () => {
    itWeekly("names gossip from the servers to a node", async () => {
      const servers = stacks.region.machines.map(({ address }) => address).join();

      await whileDropping(cluster.nodes[1], `INPUT -s ${servers} -p udp --dport 8301`, async () => {
        const report = await expectBrokenHop(
          stacks,
          stack,
          "gossip",
          new RegExp(`UDP 8301 is blocked.* from a server to ${node2}$`),
        );
        assert.match(JSON.stringify(report), /nodeSecurityGroupId/);
      });
    });

    itBeforeRelease("names pod to agent", async () => {
      const [node] = cluster.nodes;
      await whileDropping(node, `INPUT -s ${node.podSubnet} -p tcp --dport 8500`, () =>
        expectBrokenHop(
          stacks,
          stack,
          "pod-to-agent",
          new RegExp(`a pod on ${node1} cannot reach its agent on TCP 8500`),
        ),
      );
    });

    itBeforeRelease("names a quota that rejects the pods", async () => {
      await kubectl("create", "quota", "no-pods", "--hard=pods=3");
      try {
        await expectBrokenHop(stacks, stack, "pods", /cannot create a pod: .*quota: no-pods/);
      } finally {
        await kubectl("delete", "quota", "no-pods");
      }
    });

    itWeekly("names an image that cannot be pulled", async () => {
      const [node] = cluster.nodes;
      const ctr = "ctr --namespace k8s.io images";

      await node.run(`${ctr} remove $(${ctr} list --quiet | grep /platform/consul)`);
      await withChangedRegistryPassword(() =>
        expectBrokenHop(stacks, stack, "pods", new RegExp(`${node1} cannot pull .*consul:`)),
      );
    });

    itBeforeRelease("names an anonymous token that can write", async () => {
      const anonymous = "acl token update -id 00000000-0000-0000-0000-000000000002";

      await runConsul(`acl policy create -name open -rules 'key_prefix "" { policy = "write" }'`);
      await runConsul(`${anonymous} -policy-name discovery -policy-name open`);
      try {
        await expectBrokenHop(stacks, stack, "acl", /a write without a token is allowed/);
      } finally {
        await runConsul(`${anonymous} -policy-name discovery`);
      }
      await waitForResources([]);
    });

    itBeforeRelease("names a server that is down, and does not blame the network", async () => {
      await stacks.region.setPower("consul-3", "stop");
      try {
        const report = await expectBrokenHop(stacks, stack, "servers", /not alive: consul-3/);
        assert.deepEqual(listChecks(report, "skipped"), []);
      } finally {
        await stacks.region.setPower("consul-3", "start");
      }
    });

    itWeekly("names a node without an agent", async () => {
      const setSelector = (nodeSelector: object | null): Promise<string> =>
        kubectl(
          "patch",
          "daemonset",
          "consul-agent",
          "--patch",
          JSON.stringify({ spec: { template: { spec: { nodeSelector } } } }),
        );

      await kubectl("label", "node", node1, node2, "agent=yes");
      await setSelector({ agent: "yes" });
      try {
        await cluster.kubectl.waitForRollout(consulNamespace, "daemonset/consul-agent");
        await expectBrokenHop(stacks, stack, "agents", new RegExp(`no agent on ${node3}$`));
      } finally {
        await setSelector(null);
        await cluster.kubectl.waitForRollout(consulNamespace, "daemonset/consul-agent");
      }
    });

    itWeekly("passes with one Ready node, and warns about the others", async () => {
      const [, ...others] = cluster.nodes;
      for (const node of others) await node.powerOff();
      try {
        for (const node of others) await waitForNode(cluster, node, "NotReady");
        const report = await expectVerified(stacks, stack);

        assert.deepEqual(listChecks(report, "warning"), [
          `agents: not tested, because they are NotReady: ${node2}, ${node3}`,
        ]);
        assert.ok(listChecks(report, "ok").includes(`pods: started on ${node1}`));
      } finally {
        for (const node of others) await node.powerOn();
        for (const node of others) await waitForNode(cluster, node, "Ready");
      }
    });

    itBeforeRelease("exits with 2 if Cloud Assistant is denied, and creates nothing", async () => {
      const { account } = stacks.alicloud;
      account.denied = ["ecs:DescribeInstances"];
      const { status, stderr } = await stacks.cli(`verify ${stack}`).finally(() => (account.denied = []));

      assert.equal(status, 2);
      assert.match(stderr, /ecs:DescribeInstances/);
      await waitForResources([]);
    });

    itWeekly("lets everything but the policy expire after SIGKILL", async () => {
      await interruptVerify("SIGKILL");
      await waitForResources(["policy"], 1300);
    });
  });
});
