import { createInterface } from "readline/promises";
import { Writable } from "stream";

/** The user pressed Ctrl-C, or closed the input at a prompt. */
export class InterruptedError extends Error {
  constructor() {
    super("interrupted");
  }
}

/** Prompts go to stderr, which keeps stdout for the result. */
export function hasTerminal(): boolean {
  return process.stdin.isTTY && process.stderr.isTTY;
}

async function readLine(prompt: string, echo: boolean): Promise<string> {
  const discard = new Writable({ write: (_chunk, _encoding, done) => done() });
  const terminal = createInterface({ input: process.stdin, output: echo ? process.stderr : discard, terminal: true });
  const closed = new Promise<undefined>((resolve) => terminal.once("close", () => resolve(undefined)));
  if (!echo) process.stderr.write(prompt);

  const answer = await Promise.race([closed, terminal.question(prompt).catch(() => undefined)]);
  terminal.close();
  if (!echo || answer === undefined) process.stderr.write("\n");

  if (answer === undefined) throw new InterruptedError();
  return answer;
}

/**
 * Asks until `parse` accepts the answer.
 * @param parse throws an error that says what is wrong with the answer
 */
export async function ask<T>(question: string, parse: (answer: string) => T, defaultAnswer?: string): Promise<T> {
  const prompt = defaultAnswer === undefined ? `${question}: ` : `${question} [${defaultAnswer}]: `;

  for (;;) {
    const answer = (await readLine(prompt, true)).trim();
    try {
      return parse(answer === "" ? (defaultAnswer ?? "") : answer);
    } catch (error) {
      process.stderr.write(`${(error as Error).message}\n`);
    }
  }
}

export function askChoice<T extends string>(question: string, choices: readonly T[], defaultChoice: T): Promise<T> {
  const parse = (answer: string): T => {
    const choice = choices.find((candidate) => answer !== "" && candidate.startsWith(answer.toLowerCase()));
    if (choice === undefined) throw new Error(`Enter one of ${choices.join(", ")}.`);
    return choice;
  };
  return ask(`${question} (${choices.join(", ")})`, parse, defaultChoice);
}

/** Asks twice, without echo. */
export async function askNewPassphrase(): Promise<string> {
  for (;;) {
    const passphrase = await readLine("Passphrase that encrypts the stack's secrets: ", false);
    if (passphrase === "") process.stderr.write("The passphrase must not be empty.\n");
    else if (passphrase === (await readLine("Repeat the passphrase: ", false))) return passphrase;
    else process.stderr.write("The passphrases do not match.\n");
  }
}
