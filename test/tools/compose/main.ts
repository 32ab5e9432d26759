import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { convertIn, listArchives } from "../../../src/features/containers/commands/compose-files.ts";
import type { Conversion } from "../../../src/features/containers/decisions/compose/convert.ts";
import { composeFileNames } from "../../../src/features/containers/options/compose.ts";
import { isQuadlet } from "../../../src/features/containers/options.ts";
import { missing } from "../../needs.ts";
import { parseCommandLine } from "../command-line.ts";
import { compare, isDeliberate, readReference } from "./compare.ts";

// Converts the Compose project in each subdirectory, compares the result with `docker compose config`, and gives it to Podman's
// generator. It starts no container.

const USAGE =
  "usage: just compose DIRECTORY [QUADLET [COMPOSE]]\nQUADLET is the generator of Podman 5.4 or later, and COMPOSE is docker-compose 2 or later.";

const { positionals } = parseCommandLine(USAGE, { allowPositionals: true });
const [directory, ...programs] = positionals;

const [generator = "/usr/libexec/podman/quadlet", compose = "docker-compose"] = programs.map((one) =>
  one.includes("/") ? resolve(one) : one,
);

const absent = missing(generator, compose);

if (directory === undefined || !existsSync(directory) || absent) {
  console.error(absent ? `${absent}\n${USAGE}` : USAGE);
  process.exit(2);
}

interface Outcome {
  /** `invalid`: Compose refuses the project. */
  readonly verdict: "ok" | "refused" | "invalid" | "FAILED";
  readonly lines: readonly string[];
  readonly values?: number;
}

/** As for `render`, a missing build context or secret is no reason to refuse a project. */
function judge(project: string, file: string): Outcome {
  const reference = readReference(compose, project);
  if (typeof reference === "string") return { verdict: "invalid", lines: reference.split("\n") };

  const conversion = convertIn(project, file);
  const findings = [...conversion.findings, ...listArchives(project, conversion).findings];
  const lines = findings.map(({ kind, at, message }) => `${kind}: ${at}: ${message}`);
  if (findings.some(({ kind }) => kind === "error")) return { verdict: "refused", lines };

  const faults = generatorFaults(conversion);
  const { values, differences } = compare(conversion, reference);
  for (const one of differences) {
    const line = `${one.service}.${one.subject} is ${JSON.stringify(one.ours)}, in Compose ${JSON.stringify(one.theirs)}`;
    if (isDeliberate(conversion, one)) lines.push(`deliberate: ${line}`);
    else faults.push(`DIFFERS: ${line}`);
  }

  return { verdict: faults.length === 0 ? "ok" : "FAILED", lines: [...lines, ...faults], values };
}

function generatorFaults({ files }: Conversion): string[] {
  const output = mkdtempSync(join(tmpdir(), "flotilla-quadlet-"));
  try {
    for (const { name, text } of files) writeFileSync(join(output, name), text, { mode: 0o600 });
    const env = { QUADLET_UNIT_DIRS: output };
    const { status, stdout, stderr, error } = spawnSync(generator, ["-dryrun"], { env, encoding: "utf8" });
    if (error) throw error;

    const complaints = stderr.split("\n").filter((line) => line && !line.includes("Loading source unit"));
    const isComplete =
      stdout.match(/^---.+---$/gm)?.length === files.filter(({ name }) => isQuadlet(name)).length;

    return status === 0 && isComplete
      ? complaints
      : [...complaints, "the generator did not produce every unit"];
  } finally {
    rmSync(output, { recursive: true });
  }
}

const counts = { ok: 0, refused: 0, invalid: 0, FAILED: 0, values: 0 };

for (const name of readdirSync(directory).sort()) {
  const file = composeFileNames.find((one) => existsSync(join(directory, name, one)));
  if (file === undefined) continue;

  const { verdict, lines, values = 0 } = judge(realpathSync(join(directory, name)), file);
  counts[verdict]++;
  counts.values += values;
  console.log([`${name}: ${verdict}`, ...lines].join("\n  "));
}

console.log(
  `compose: ok=${counts.ok} refused=${counts.refused} invalid=${counts.invalid} failed=${counts.FAILED} values=${counts.values}`,
);

if (counts.FAILED > 0 || counts.ok === 0) process.exitCode = 1;
