// Reads a JSON list of inputs from stdin, and prints what this checkout makes of each. Files go into the directory of the argument.
import "../features.ts";
import { writeFileSync } from "node:fs";
import { json } from "node:stream/consumers";
import { readClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { parseDescription } from "../../src/bootstrap/init/description.ts";
import { draftMachines, formatClusterFile } from "../../src/bootstrap/init/draft.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { describeError, FlotillaError } from "../../src/util/error.ts";

async function render({ suffix, body, format, values }) {
  const template = `a.service.${suffix}`;
  writeFileSync(template, `[Service]\nExecStart=/bin/echo ${body} end\n`);
  if (format !== "set") writeFileSync(`values.${format}`, values);
  const { text, earlier } = await (format === "set"
    ? renderArgument(template, values.split("\n"))
    : renderArgument(template, [], `values.${format}`));
  return { result: text, recognized: process.argv[3] ? await earlier(true) : [] };
}

function readEdited({ count, size, edits, original }) {
  const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
  const machines = Array.from({ length: count }, (_, index) => {
    const host = `192.0.2.${index + 1}`;
    return { ...parseDescription(`reached-at ${host}`), host, user: "root", port: 22, hostKey };
  });
  const pool = { size, reason: size ? null : "there is no room" };
  const draft = { name: "shop", machines: draftMachines(machines), pool, packagesOf: () => ["restic"] };
  const written = original ?? formatClusterFile(draft);
  const edited = edits.reduce(
    (text, [pattern, other]) => text.replace(new RegExp(pattern, "g"), other),
    written,
  );
  writeFileSync("cluster.toml", edited);
  return { result: readClusterFile("cluster.toml"), written };
}

process.chdir(process.argv[2]);
const outcomes = [];
for (const input of await json(process.stdin))
  try {
    outcomes.push(input.edits ? readEdited(input) : await render(input));
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    outcomes.push({ error: describeError(error) });
  }
console.log(JSON.stringify(outcomes));
