// Reads a JSON list of inputs from stdin, and prints what this checkout makes of each. Files go into the directory of the argument.
import "../features.ts";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { json } from "node:stream/consumers";
import { readClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { parseDescription } from "../../src/bootstrap/init/description.ts";
import { draftMachines, formatClusterFile } from "../../src/bootstrap/init/draft.ts";
import { readTree } from "../../src/features/apply/commands/directory.ts";
import { parseSets, renderArgument } from "../../src/template/settings.ts";
import { describeError, FlotillaError } from "../../src/util/error.ts";

// This file also runs in checkouts of earlier releases, which have readUnits in directory.ts.
const { readUnits } = await import(
  ["directory-units.ts", "directory.ts"]
    .map((name) => new URL(`../../src/features/apply/commands/${name}`, import.meta.url))
    .find((url) => existsSync(url))!.href
);

/** With `deployed`, the cluster's text of the unit or null, the result is the text that `apply` would submit. */
async function render({ suffix, body, format, values, deployed }) {
  const template = `a.service.${suffix}`;
  const valuesFiles = format === "set" ? [] : [`values.${format}`];
  const sets = format === "set" ? values.split("\n") : [];
  writeFileSync(template, `[Service]\nExecStart=/bin/echo ${body} end\n`);

  for (const file of valuesFiles) {
    writeFileSync(file, values);
  }

  if (deployed === undefined) {
    const { text, warnings } = await renderArgument(template, sets, valuesFiles);
    return { result: text, warnings };
  }

  const rendered = [{ template, set: parseSets(sets), values: valuesFiles, at: "flotilla.toml" }];
  const known = deployed === null ? [] : [{ name: "a.service", text: deployed }];
  const settings = { states: [], rendered, warnings: [] };
  const { units } = await readUnits(undefined, await readTree(".", []), settings, known, false);

  return { result: units[0].unit.text };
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

// `apply` renders every .njk file that it finds, so the two kinds are kept apart.
for (const suffix of ["njk", "j2"]) {
  mkdirSync(`${process.argv[2]}/${suffix}`, { recursive: true });
  writeFileSync(`${process.argv[2]}/${suffix}/flotilla.toml`, "");
}

const outcomes = [];

for (const input of await json(process.stdin)) {
  try {
    process.chdir(`${process.argv[2]}/${input.suffix ?? ""}`);
    outcomes.push(input.edits ? readEdited(input) : await render(input));
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    outcomes.push({ error: describeError(error) });
  }
}

console.log(JSON.stringify(outcomes));
