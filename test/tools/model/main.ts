import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseCommandLine } from "../command-line.ts";

parseCommandLine(
  `usage: just model [--help]
Checks the model of the lease in lease.pml with Spin: first every reachable state, then that each mutant violates the property
that it names. Needs the packages spin and gcc.`,
  {},
);

const model = fileURLToPath(new URL("lease.pml", import.meta.url));
/** Spin numbers the names of an mtype from the last one to the first. */
const mutants = /^mtype = \{([^}]*)\}/m.exec(readFileSync(model, "utf8"))![1]!.match(/\w+/g)!.reverse();

/** Each property, as the verifier prints its assertion. */
const properties = {
  two_writers: /running/,
  fenced_early: /promised/,
  failover_in_maintenance: /maintenance/,
};
type Property = keyof typeof properties;
const expected = (mutant: string): Property =>
  mutant === "failover_in_maintenance"
    ? mutant
    : mutant.endsWith("_not_sent")
      ? "fenced_early"
      : "two_writers";

const directory = mkdtempSync(join(tmpdir(), "flotilla-model-"));
const run = (program: string, args: string[], env = {}) =>
  execFileSync(program, args, { cwd: directory, encoding: "utf8", env: { ...process.env, ...env } });

function verify(mutant: number): { violated: string | undefined; states: number } {
  const output = run("./pan", ["-m1000000", "-w22", "-n"], { MUTANT: String(mutant) });
  const states = Number(/(\d+) states, stored/.exec(output)?.[1]);
  if (/errors: 0$/m.test(output) && !/too small|not completed/.test(output))
    return { violated: undefined, states };
  const assertion = /assertion violated (.*)/.exec(output)?.[1];
  const property = Object.entries(properties).find(([, pattern]) => pattern.test(assertion ?? ""));
  if (!property) throw new Error(`the verifier did not finish:\n${output}`);
  return { violated: property[0], states };
}

try {
  run("spin", ["-a", model]);
  run("gcc", ["-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"]);
  const { violated, states } = verify(0);
  const missed = mutants.filter((mutant, index) => {
    const found = verify(index + 1).violated;
    console.log(`${mutant}: ${found ?? "not caught"}`);
    return found !== expected(mutant);
  });
  console.log(
    `model: states=${states} violated=${violated ?? "none"} mutants=${mutants.length} not_caught=${missed.length} ${missed.join(" ")}`.trimEnd(),
  );
  process.exitCode = violated === undefined && missed.length === 0 ? 0 : 1;
} finally {
  rmSync(directory, { recursive: true });
}
