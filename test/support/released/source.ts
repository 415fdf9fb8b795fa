// Reads a checkout's commands from its source and its CLI reference, without running any of it.
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import * as ts from "typescript";

export interface SourceSurface {
  /** For example `status --dir VALUE` and `status -c VALUE`. */
  readonly flags: readonly string[];
  /** The codes that each command's help names, for example `status 2`. */
  readonly exitCodes: readonly string[];
  /** For example `status.servers[].name`. */
  readonly jsonFields: readonly string[];
}

const jsonFormatter = /^(JSON\.stringify|stableJson|visibleJson|formatEscapedJson)$/;

/** Returns the source files of each command, by its name. */
function findCommandFiles(directory: string): Map<string, string[]> {
  const folder = join(directory, "cli/commands");
  const listFiles = (name: string) => readdirSync(join(folder, name)).map((file) => join(folder, name, file));
  return new Map(readdirSync(folder).map((name) => [name, listFiles(name).filter((file) => file.endsWith(".ts"))]));
}

/** Leaves out the types of dependencies, which take most of a minute to load. */
function createProgram(files: readonly string[]): ts.Program {
  const options: ts.CompilerOptions = {
    strict: true,
    types: [],
    lib: ["lib.es2023.d.ts"],
    target: ts.ScriptTarget.ES2022,
  };
  const host = ts.createCompilerHost(options);
  host.resolveModuleNameLiterals = (literals, importer) =>
    literals.map(({ text }) =>
      text.startsWith(".")
        ? ts.resolveModuleName(text, importer, { moduleResolution: ts.ModuleResolutionKind.Bundler }, host)
        : { resolvedModule: undefined },
    );

  return ts.createProgram(files, options, host);
}

function listNodes(program: ts.Program, files: readonly string[]): ts.Node[] {
  const nodes: ts.Node[] = [];
  const visit = (node: ts.Node | undefined): void => {
    if (node) nodes.push(node);
    node?.forEachChild(visit);
  };

  for (const file of files) visit(program.getSourceFile(file));
  return nodes;
}

/** Returns the value that a node prints for --json: a `json` property, or an argument in a `json` branch. */
function getPrintedValue(node: ts.Node): ts.Node | undefined {
  if (ts.isPropertyAssignment(node) && node.name.getText() === "json") return node.initializer;
  if (ts.isVariableDeclaration(node) && node.name.getText() === "json") return node.initializer;
  if (!ts.isCallExpression(node) || !jsonFormatter.test(node.expression.getText())) return undefined;

  const branch = ts.findAncestor(node, (parent) => {
    if (ts.isConditionalExpression(parent)) return /\bjson$/.test(parent.condition.getText());
    return ts.isIfStatement(parent) && /\bjson$/.test(parent.expression.getText());
  });
  return branch && node.arguments[0];
}

function listFields(checker: ts.TypeChecker, type: ts.Type, path: string, parents: readonly ts.Type[] = []): string[] {
  if (parents.includes(type)) return [];
  const descend = (child: ts.Type | undefined, childPath: string) =>
    child ? listFields(checker, child, childPath, [...parents, type]) : [];

  if (type.isUnionOrIntersection()) return type.types.flatMap((member) => descend(member, path));
  if (!(type.flags & ts.TypeFlags.Object)) return [];
  if (checker.isArrayLikeType(type)) return descend(type.getNumberIndexType(), `${path}[]`);

  const fields = type.getProperties().flatMap((property) => {
    const fieldType = checker.getTypeOfSymbol(property);
    const field = `${path}.${property.name}`;
    return fieldType.getCallSignatures().length > 0 ? [] : [field, ...descend(fieldType, field)];
  });
  return [...fields, ...descend(type.getStringIndexType(), `${path}.*`)];
}

function formatFlags(command: string, long: string, short: string | undefined, takesValue: boolean): string[] {
  const names = short === undefined ? [`--${long}`] : [`--${long}`, `-${short}`];
  return names.map((name) => `${command} ${name}${takesValue ? " VALUE" : ""}`);
}

function listHelpFlags(command: string, help: string): string[] {
  return [...help.matchAll(/^ {2}(?:-(\w), )?--([\w-]+)( <)?/gm)].flatMap(([, short, long = "", value]) =>
    formatFlags(command, long, short, value !== undefined),
  );
}

function listExitCodes(command: string, text: string): string[] {
  const sentences = text.match(/\bexit (status|codes?:) [^.]*/gi) ?? [];
  return (sentences.join(" ").match(/(?<= )\d+\b/g) ?? []).map((code) => `${command} ${code}`);
}

/** Returns each command's section of the CLI reference. */
function readHelpPages(directory: string): Map<string, string> {
  const file = join(directory, "docs/reference/cli.md");
  const sections = readFileSync(file, "utf8").split(/^## /m).slice(1);
  const common = sections.find((section) => section.startsWith("Common options")) ?? "";

  return new Map(
    sections.map((section) => [
      section.slice(0, section.indexOf("\n")),
      section.replace("(the common options)", common),
    ]),
  );
}

export function readSourceSurface(directory: string): SourceSurface {
  const commandFiles = findCommandFiles(directory);
  const helpPages = readHelpPages(directory);
  const program = createProgram([...commandFiles.values()].flat());
  const checker = program.getTypeChecker();

  const commands = [...commandFiles].map(([name, files]) => {
    const nodes = listNodes(program, files);
    const help = helpPages.get(name) ?? "";
    const printedValues = nodes.flatMap((node) => getPrintedValue(node) ?? []);

    return {
      flags: listHelpFlags(name, help),
      exitCodes: listExitCodes(name, help),
      jsonFields: printedValues.flatMap((value) => listFields(checker, checker.getTypeAtLocation(value), name)),
    };
  });

  return {
    flags: commands.flatMap(({ flags }) => flags),
    exitCodes: commands.flatMap(({ exitCodes }) => exitCodes),
    jsonFields: commands.flatMap(({ jsonFields }) => jsonFields),
  };
}
