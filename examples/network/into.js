// Merges JSON settings from standard input into stack files. Each block is written to the files that already contain
// it. Comments and all other settings are preserved.
//   pulumi -C examples/network stack output settings --json | node examples/network/into.js Pulumi.staging.yaml
const { readFileSync, writeFileSync } = require("fs");
const { isMap, parseDocument } = require("yaml");

const files = process.argv.slice(2);
if (files.length === 0) {
  process.stderr.write("usage: … stack output settings --json | node examples/network/into.js Pulumi.<stack>.yaml…\n");
  process.exit(2);
}
const settings = JSON.parse(readFileSync(0, "utf8"));
const left = new Set(Object.keys(settings));
for (const file of files) {
  const document = parseDocument(readFileSync(file, "utf8"));
  const put = (path, value) => {
    const inBoth = isMap(document.getIn(path, true)) && value !== null && !Array.isArray(value);
    if (inBoth && typeof value === "object") {
      for (const [key, inner] of Object.entries(value)) put([...path, key], inner);
    } else document.setIn(path, document.createNode(value));
  };
  for (const [block, value] of Object.entries(settings)) {
    if (!document.hasIn(["config", block])) continue;
    put(["config", block], value);
    left.delete(block);
  }
  writeFileSync(file, document.toString({ lineWidth: 120 }));
  process.stdout.write(`${file} has the ids and addresses of the network now\n`);
}
if (left.size > 0) process.stdout.write(`no file has ${[...left].join(", ")}: left out\n`);
