import { equal, match } from "assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { basename, delimiter, dirname, join } from "path";
import { useCleanups } from "../../support/runner/cleanup";
import { Project, requirePulumi } from "../../support/engine/project";
import { FakeForge, startFakeForge } from "../../support/fakes/forge";
import { Files, writeFiles } from "../../support/project/files";
import { toGithubScript, toGitlabScript } from "../../support/cli/pipelines";
import { isWeeklyRun, itWeekly } from "../../support/runner/scope";

// A part of package.test.ts. Runs the jobs that `init --pipelines` writes, with the real package managers and Pulumi CLI.

export interface InstalledPackage {
  readonly tarball: string;
  /** A project that has installed the tarball with npm. */
  readonly project: string;
}

const pnpmVersion = "12.31.0";

/** Servers in Kubernetes, whose pods are simulated as in the offline preview. */
const program = `const dist = require("path").dirname(require.resolve("consul-alicloud/dist/index"));
const { useFakeTransports } = require(dist + "/stacks/component/transports");
const { createFakePodTransport } = require(dist + "/cli/offline/fake-cloud");
const { ConsulCluster } = require("consul-alicloud");

useFakeTransports(({ version }) => ({ pods: (count) => createFakePodTransport(count, version) }));
new ConsulCluster("consul", {
  environment: "dev",
  version: "2.1.1",
  cluster: { context: "nowhere" },
  // Keeps doctor from querying Docker Hub.
  imageDigest: "sha256:${"a".repeat(64)}",
  servers: { platform: "kubernetes" },
  maintenance: { timeZone: "UTC", days: ["mon"], from: "02:00", to: "05:00" },
});
`;

const projectFiles: Files = {
  "package.json": { name: "consul", private: true },
  "Pulumi.yaml": `name: consul
runtime: { name: nodejs, options: { typescript: false } }
main: index.js
stackConfigDir: stacks
`,
  "index.js": program,
  "stacks/Pulumi.dev.yaml": "",
};

/** A git repository with a Pulumi project, and a backend with its stack. */
class Repository {
  private readonly backend = new Project("dev");
  private readonly home = dirname(this.backend.workDir);
  readonly root = join(this.home, "repository");
  private clones = 0;

  /** @param directory the project, relative to the root */
  constructor(
    private readonly directory: string,
    private readonly forge: FakeForge,
  ) {
    writeFiles(this.root, { ".gitignore": "node_modules/\n" });
    writeFiles(join(this.root, directory), projectFiles);

    // The jobs install pnpm globally. They must not download kubectl, or wait before they repeat `status`.
    const bin = join(this.home, "global/bin");
    mkdirSync(bin, { recursive: true });
    writeFileSync(join(bin, "kubectl"), '#!/bin/sh\necho "error: no cluster" >&2\nexit 1\n', { mode: 0o755 });
    writeFileSync(join(bin, "sleep"), "#!/bin/sh\n", { mode: 0o755 });
    Object.assign(this.backend.envVars, {
      PATH: bin + delimiter + (this.backend.envVars.PATH ?? ""),
      XDG_DATA_HOME: join(this.home, "data"),
      npm_config_prefix: dirname(bin),
      npm_config_prefer_offline: "true",
      npm_config_audit: "false",
    });
  }

  /** Runs a command in the project. */
  run(command: string): Promise<string> {
    return this.backend.expectSuccess(`cd '${join(this.root, this.directory)}' && ${command}`);
  }

  /** Installs the tarball with npm. Hard links to another project's packages save unpacking them again. */
  async installWithNpm({ tarball, project }: InstalledPackage): Promise<void> {
    await this.run(
      `cp -al '${project}/node_modules' '${this.root}' && rm '${this.root}/node_modules/.package-lock.json'`,
    );
    await this.run(`cp '${tarball}' . && npm install --ignore-scripts './${basename(tarball)}'`);
  }

  async commit(): Promise<void> {
    await this.run("pulumi stack init dev && git add --all :/");
    await this.run("git -c user.name=Test -c user.email=test@example.com commit --quiet --no-gpg-sign -m Test");
  }

  /** Returns the script of a job, which runs at the root of a checkout. */
  readJob(kind: "github" | "gitlab", task: string): string {
    const read = (file: string) => readFileSync(join(this.root, file), "utf8");
    if (kind === "github") return toGithubScript(read(".github/workflows/consul-job.yml"), "run");
    return toGitlabScript(read(".gitlab/consul.yml"), task === "deploy" ? "consul-deploy-dev" : `consul-${task}`);
  }

  async clone(): Promise<string> {
    const checkout = join(this.home, `checkout-${++this.clones}`);
    await this.run(`git clone --quiet '${this.root}' '${checkout}'`);
    return checkout;
  }

  runJob(kind: "github" | "gitlab", task: string, checkout: string, script = this.readJob(kind, task)) {
    const variables = this.forge.getEnv(kind, task === "preview" ? "pull request" : "push");
    Object.assign(this.backend.envVars, variables, { TASK: task, STACK: "dev", SCRIPT: script });
    return this.backend.run(`cd '${checkout}' && bash -c "$SCRIPT"`);
  }

  remove(): void {
    this.backend.remove();
  }
}

export function describeGeneratedJobs(getPackage: () => InstalledPackage): void {
  describe("the jobs that init writes", () => {
    const defer = useCleanups();
    let forge: FakeForge;
    let repository: Repository | undefined;

    before(async function () {
      await requirePulumi(this);
      forge = await startFakeForge();
      defer(() => forge.stop());
    });
    afterEach(() => repository?.remove());

    async function createRepository(directory: string, files: Files = {}): Promise<Repository> {
      repository = new Repository(directory, forge);
      writeFiles(repository.root, files);
      await repository.run(`git init --quiet '${repository.root}'`);
      return repository;
    }

    function assertDeployed({ status, text }: { status: number | null; text: string }): void {
      equal(status, 0, text);
      match(text, /Policies:\s+✅ consul-alicloud@[^]*\d+ created/);
    }

    /** Only the first job installs the packages. `doctor` and `status` run, but find no cluster. */
    async function assertJobsRun(repository: Repository, kind: "github" | "gitlab"): Promise<void> {
      const checkout = await repository.clone();
      const readInstalledJob = (task: string) => repository.readJob(kind, task).replace(/^p?npm (ci|install).*/gm, "");

      forge.comments = [];
      const preview = await repository.runJob(kind, "preview", checkout);
      match(forge.comments.join(), /\| create \|/, preview.text);
      match(preview.text, /kubernetes/);

      assertDeployed(await repository.runJob(kind, "deploy", checkout, readInstalledJob("deploy")));

      // A Monday, inside the window.
      const maintain = readInstalledJob("maintain").replace("--apply", `--apply --at ${getNextMonday()}T03:00:00Z`);
      match((await repository.runJob(kind, "maintain", checkout, maintain)).text, /\d+ unchanged[^]*status: kubectl/);
    }

    it("run in an npm workspace, whose packages are at the root of the repository", async () => {
      const workspace = await createRepository("infra/consul", { "package.json": { workspaces: ["infra/*"] } });
      await workspace.installWithNpm(getPackage());
      await workspace.run("npx --no consul-alicloud init --pipelines github");
      await workspace.commit();

      if (isWeeklyRun) return assertJobsRun(workspace, "github");

      // The deploy job runs in the repository, which already has its packages.
      const script = workspace.readJob("github", "deploy").replace(/^npm ci$/m, "");
      assertDeployed(await workspace.runJob("github", "deploy", workspace.root, script));
    });

    itWeekly("run in a plain project, on GitLab", async () => {
      const plain = await createRepository(".");
      await plain.installWithNpm(getPackage());
      await plain.run("npx --no consul-alicloud init --pipelines gitlab");
      await plain.commit();

      await assertJobsRun(plain, "gitlab");
    });

    it("run in a pnpm project, once it has the SDK that init names", async () => {
      const { tarball } = getPackage();
      const project = await createRepository(".", { "pnpm-workspace.yaml": "strictDepBuilds: false\n" });
      await project.run(`npm install --global pnpm@${pnpmVersion}`);
      await project.run(`cp '${tarball}' . && pnpm add './${basename(tarball)}'`);

      const output = await project.run("pnpm exec consul-alicloud init --pipelines github");
      const [, addSdk = "false"] = /Run `(pnpm add @pulumi\/pulumi@\S+)`/.exec(output) ?? [];
      await project.run(addSdk);
      await project.commit();

      match(project.readJob("github", "deploy"), new RegExp(`--global pnpm@${pnpmVersion}\n`));
      if (isWeeklyRun) return assertJobsRun(project, "github");

      assertDeployed(await project.runJob("github", "deploy", project.root));
    });
  });
}

function getNextMonday(): string {
  const date = new Date();
  date.setUTCDate(date.getUTCDate() + 8 - date.getUTCDay());
  return date.toISOString().slice(0, 10);
}
