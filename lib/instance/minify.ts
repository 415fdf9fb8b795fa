// Removes what only a reader needs from the files of user data that is short of room. The tests compare each result with
// its source, using the parser of its language.
import { ConsulFile } from "../consul/node";
import { minifyPython } from "./minify-python";

export function minifyFile(file: ConsulFile): ConsulFile {
  return { ...file, content: minifyContent(file) };
}

function minifyContent({ path, content }: ConsulFile): string {
  if (path.endsWith(".sh")) return minifyShell(content);
  if (path.endsWith(".py")) return minifyPython(content);
  if (path.endsWith(".json")) return content.replace(/\n */g, "");
  if (path.endsWith(".service")) return minifyUnit(content);
  return content;
}

const inlinePython = /-c '\n[^']*'/.source;
const hereDocument = /<<-? *['"\\]?(?<delimiter>[A-Za-z_]\w*)\b[^]*?^\t*\k<delimiter>$/.source;

/** Removes indentation, except from here-documents and from a Python program that is passed with `-c`. */
export function minifyShell(script: string): string {
  return script.replace(new RegExp(`(${inlinePython}|${hereDocument})|^ +`, "gm"), "$1");
}

/** Removes blank lines and comments. One on the first line stays: units.ts uses it to restart the watchdog. */
function minifyUnit(unit: string): string {
  return unit.replace(/\n(#.*|(?=\n))/g, "");
}
