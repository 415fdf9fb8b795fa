import { existsSync, lstatSync, mkdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import { UsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { projectDir } from "../../project/paths";
import { NewStack } from "./names";
import { Pipelines } from "./pipelines/plan";
import { installPackage, ProjectSetup } from "./project";
import { InterruptedError } from "./prompt";
import { Pulumi } from "./pulumi";

export interface CreateArgs {
  /** @param serversStack the fully qualified name of the first stack */
  readonly render: (role: NewStack["role"], serversStack: string) => string;
  readonly stacks: readonly [NewStack, ...NewStack[]];
  readonly project: ProjectSetup;
  readonly pipelines: Pipelines | undefined;
  /** Undefined to write only the files. */
  readonly pulumi: Pulumi | undefined;
  readonly secretsProvider: string | undefined;
}

export interface StackFile {
  readonly name: string;
  readonly file: string;
  readonly content: string;
}

type Undo = () => unknown;

/** @throws UsageError if one of the files exists, even as a dangling link */
export function assertFilesAbsent(stacks: readonly NewStack[], project: ProjectSetup): void {
  const files = [...stacks.map(({ file }) => file), ...Object.keys(project.files)];
  const existing = files.filter((file) => lstatSync(join(projectDir, file), { throwIfNoEntry: false }));
  if (existing.length === 0) return;

  throw new UsageError(`will not overwrite ${existing.join(" and ")}. Choose another stack name, or move the file`);
}

/** The name that a stack gets on every backend except Pulumi Cloud, where the default is the user's organization. */
export function guessQualifiedName(ref: string, project: string): string {
  return `${ref.includes("/") ? ref.split("/")[0] : "organization"}/${project}/${getNameOfStack(ref)}`;
}

/** @throws if the stack does not exist */
export async function readQualifiedName(pulumi: Pulumi, ref: string, project: string): Promise<string> {
  const name = await pulumi(["stack", "--show-name", "--fully-qualify-stack-names", "--stack", ref]);
  // An old self-managed backend has no organizations or projects.
  return name.includes("/") ? name : guessQualifiedName(ref, project);
}

/** @param serversStack the fully qualified name of the server stack, if Pulumi has reported it */
export function renderStackFiles({ render, stacks, project }: CreateArgs, serversStack?: string): StackFile[] {
  return stacks.map(({ ref, file, role }) => {
    const content = render(role, serversStack ?? guessQualifiedName(stacks[0].ref, project.name));
    return { name: ref, file, content };
  });
}

/** Creates the project, the stack files and the stacks. After a failure or a signal, removes them again. */
export async function createStacks(args: CreateArgs): Promise<StackFile[]> {
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
  const interruption = new AbortController();
  const interrupt = () => interruption.abort(new InterruptedError());
  for (const signal of signals) process.on(signal, interrupt);

  const undoSteps: Undo[] = [];
  try {
    await createProject(args, undoSteps);
    const serversStack = await createEachStack(args, undoSteps, interruption.signal);
    interruption.signal.throwIfAborted();
    if (args.pipelines) await createPipelines(args.pipelines);
    return renderStackFiles(args, serversStack);
  } catch (error) {
    await rollBack(undoSteps);
    // Ctrl-C also reaches the child process, whose error says less.
    interruption.signal.throwIfAborted();
    throw error;
  } finally {
    for (const signal of signals) process.off(signal, interrupt);
  }
}

/** Writes all of the files, or none. */
export async function createPipelines({ files }: Pipelines): Promise<void> {
  const undoSteps: Undo[] = [];
  try {
    for (const { file, content } of files) createFile(file, content, undoSteps);
  } catch (error) {
    await rollBack(undoSteps);
    throw error;
  }
}

async function createProject({ project, pulumi }: CreateArgs, undoSteps: Undo[]): Promise<void> {
  for (const [file, content] of Object.entries(project.files)) createFile(file, content, undoSteps);
  if (project.install === undefined || pulumi === undefined) return;

  for (const path of ["node_modules", "package-lock.json"].map((name) => join(projectDir, name))) {
    const exists = lstatSync(path, { throwIfNoEntry: false }) !== undefined;
    if (!exists) undoSteps.push(() => rmSync(path, { recursive: true, force: true }));
  }
  showProgress(`installing ${project.install.name} in this directory`);
  await installPackage(project.install);
}

/** @returns the fully qualified name of the first stack */
async function createEachStack(args: CreateArgs, undoSteps: Undo[], signal: AbortSignal): Promise<string> {
  const { render, stacks, project, pulumi, secretsProvider } = args;
  let serversStack = guessQualifiedName(stacks[0].ref, project.name);

  for (const { ref, file, role } of stacks) {
    signal.throwIfAborted();
    createFile(file, render(role, serversStack), undoSteps);
    if (pulumi === undefined) continue;

    showProgress(`creating the stack ${ref}`);
    await initStack(pulumi, ref, secretsProvider);
    undoSteps.push(() => pulumi(["stack", "rm", ref, "--yes", "--preserve-config"]));
    moveConfigToEnd(join(projectDir, file));

    if (role === "servers") serversStack = await readQualifiedName(pulumi, ref, project.name);
  }

  await pulumi?.(["stack", "select", stacks[0].ref]);
  return serversStack;
}

async function initStack(pulumi: Pulumi, ref: string, secretsProvider: string | undefined): Promise<void> {
  const providerOption = secretsProvider === undefined ? [] : [`--secrets-provider=${secretsProvider}`];
  try {
    await pulumi(["stack", "init", ref, "--no-select", ...providerOption]);
  } catch (cause) {
    if (!(cause as Error).message.includes("already exists")) throw cause;
    throw new UsageError(
      `the stack ${ref} already exists in the Pulumi backend. Choose another name or, if the stack has no resources, ` +
        "pass --files-only",
      { cause },
    );
  }
}

/** Pulumi appends the keys of the secrets provider. A setting that is pasted at the end must be under `config:`. */
function moveConfigToEnd(path: string): void {
  writeFileSync(path, readFileSync(path, "utf8").replace(/^(config:\n[^]*?)^(\w[^]*)/m, "$2$1"));
}

function createFile(name: string, content: string, undoSteps: Undo[]): void {
  const path = join(projectDir, name);
  createDirectory(dirname(path), undoSteps);

  // "wx" fails if another process has created the file since it was checked.
  writeFileSync(path, content, { flag: "wx" });
  undoSteps.push(() => rmSync(path, { force: true }));
}

function createDirectory(path: string, undoSteps: Undo[]): void {
  if (existsSync(path)) return;

  createDirectory(dirname(path), undoSteps);
  mkdirSync(path);
  undoSteps.push(() => rmdirSync(path));
}

async function rollBack(undoSteps: Undo[]): Promise<void> {
  for (const undo of undoSteps.reverse()) {
    try {
      await undo();
    } catch (error) {
      showProgress(`warning: cannot clean up: ${(error as Error).message}`);
    }
  }
}
