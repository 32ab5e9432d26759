// All attacks on the lease of a real machine, as a table: `attacks.ts [--runs N] [NAME]`. Exit status 1 when one got through.
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { openLeaseMachine } from "../../e2e/fixtures/lease-machine.ts";
import { parseCommandLine } from "../command-line.ts";
import { openRig } from "../rig/rig.ts";
import { attacks } from "./lease-attacks.ts";

const USAGE = `usage: just attacks [--runs N] [PART_OF_A_NAME...]
Attacks the fence on a machine, and prints how long exclusive units outlive their lease. Needs root.
  --runs N  number of runs of each attack (default: 1)
attacks:
${attacks.map(({ name }) => `  ${name}`).join("\n")}`;

const { values, positionals: args } = parseCommandLine(USAGE, {
  options: { runs: { type: "string", default: "1" } },
  allowPositionals: true,
});

const runs = Number(values.runs);
const chosen = attacks.filter(({ name }) => args.length === 0 || args.some((word) => name.includes(word)));

const rig = await openRig({ name: "attacks", machines: 1, bootClockOffsetsS: [5_000], say: console.error });
const [machine] = rig.machines;
if (!machine) throw new Error("no machine");

console.log(
  `S = ${defaultLease.stopBoundMs} ms, J = ${defaultLease.jitterMs} ms; times in ms after the deadline`,
);

for (const attack of chosen) {
  const rows = new Map<string, { figures: number[]; holds: boolean; count: number }>();
  for (let run = 0; run < runs; run++) {
    await machine.kill();
    await machine.boot();

    const m = await openLeaseMachine(rig, machine);
    for (const { what, afterMs, holds } of await attack.run(m)) {
      const row = rows.get(what) ?? { figures: [], holds: true, count: 0 };
      rows.set(what, {
        figures: afterMs === undefined ? row.figures : [...row.figures, Math.round(afterMs)],
        holds: row.holds && holds,
        count: row.count + 1,
      });
    }

    m.expire();
    m.link.close();
  }

  for (const [what, { figures, holds, count }] of rows) {
    if (!holds) process.exitCode = 1;
    const worst = figures.length > 1 ? `, worst ${Math.max(...figures)}` : "";
    const share = count < runs ? `(${count} of ${runs} runs) ` : "";
    const verdict = holds ? "held  " : "BROKEN";

    console.log(`${verdict} ${attack.name}: ${what} ${share}${figures.join(" ")}${worst}`);
  }
}

await rig.down();
process.exit();
