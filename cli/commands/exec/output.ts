import { isUtf8 } from "buffer";
import { createWriteStream, existsSync, mkdirSync, renameSync, rmSync } from "fs";
import { dirname } from "path";
import type { Readable, Writable } from "stream";
import { buffer } from "stream/consumers";
import { pipeline } from "stream/promises";
import { isBelowCurrentDirectory } from "./input";
import { Job, JobOutput, JobReport, readOutput } from "./job";

export interface StandardStreams {
  readonly stdin: Readable;
  readonly stdout: Writable;
  readonly stderr: Writable;
}

/** The command's output in `exec --json`. */
export interface CapturedOutput {
  /** Of `stdout` and `stderr`. It is "base64" if one of them is not valid UTF-8. */
  readonly encoding: "utf8" | "base64";
  readonly stdout: string;
  readonly stderr: string;
}

/** Writes the command's output byte for byte. Stops early if the reader has closed its pipe. */
export async function printOutput(job: Job, report: JobReport, streams: StandardStreams): Promise<void> {
  for (const name of ["stdout", "stderr"] as const) {
    for await (const slice of readOutput(job, report[name])) {
      if (!(await writeTo(streams[name], slice))) break;
    }
  }
}

export async function captureOutput(job: Job, report: JobReport): Promise<CapturedOutput> {
  const stdout = await buffer(readOutput(job, report.stdout));
  const stderr = await buffer(readOutput(job, report.stderr));

  const encoding = isUtf8(stdout) && isUtf8(stderr) ? "utf8" : "base64";
  return { encoding, stdout: stdout.toString(encoding), stderr: stderr.toString(encoding) };
}

/**
 * Waits until the data is written, so that a slow reader does not make it pile up in memory.
 * @returns false if the reader has closed its pipe
 */
export function writeTo(stream: Writable, data: Buffer | string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    stream.write(data, (error?: NodeJS.ErrnoException | null) => {
      if (!error) resolve(true);
      else if (error.code === "EPIPE" || error.code === "ERR_STREAM_DESTROYED") resolve(false);
      else reject(error);
    });
  });
}

/**
 * Copies a file that the command has created. Never overwrites a local file, because the server chooses the name.
 * @returns the local path
 */
export async function saveFile(job: Job, name: string, file: JobOutput): Promise<string> {
  if (!isBelowCurrentDirectory(name)) throw new Error(`invalid file name ${JSON.stringify(name)}`);

  let path = name;
  for (let copy = 1; existsSync(path); copy++) path = `${name}.${copy}`;

  const partialFile = `${path}.${job.id}.partial`;
  const cleanUp = () => rmSync(partialFile, { force: true });
  process.once("exit", cleanUp);

  try {
    mkdirSync(dirname(path), { recursive: true });
    await pipeline(readOutput(job, file), createWriteStream(partialFile, { mode: 0o600, flags: "wx" }));
    renameSync(partialFile, path);
    return path;
  } finally {
    cleanUp();
    process.off("exit", cleanUp);
  }
}
