import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { flotillactl } from "../rig/cluster.ts";
import type { Bed, Bench } from "./bench.ts";
import { timed } from "./figure.ts";
import { withInstances } from "./instances.ts";
import { apiSocketOf, destroy } from "./site.ts";

const run = promisify(execFile);
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

/** Program starts, each against a bare `node -e 0` of the same moment, one after the other. */
async function againstBare(
  { runs, report }: Bed,
  programs: Readonly<Record<string, { readonly aimMs?: number; readonly run: () => Promise<unknown> }>>,
  title: string,
): Promise<void> {
  const bare: number[] = [];
  const more = new Map(Object.keys(programs).map((name) => [name, [] as number[]]));
  for (let n = 0; n < runs; n++)
    for (const [name, program] of Object.entries(programs)) {
      const bareMs = await timed(() => run(process.execPath, ["-e", "0"]));
      bare.push(bareMs);
      more.get(name)?.push((await timed(program.run)) - bareMs);
    }
  report(`${title}: bare node`, "ms", bare);
  for (const [name, values] of more)
    report(`${title}: ${name}, more than bare node`, "ms", values, programs[name]?.aimMs);
}

/** The listings while so many units are active, through the leader's unix socket as the client on that machine has it. */
const lists = (count: number, aimMs: number, usualRuns: number): Bench => ({
  runs: usualRuns,
  needsMachines: true,
  measure: async (bed) => {
    const cluster = await bed.cluster();
    const leader = await cluster.leader();
    const endpoint = `unix://${apiSocketOf(leader)}`;
    const list = (...args: string[]) => ({
      aimMs,
      run: () =>
        run(process.execPath, [flotillactl, "--endpoint", endpoint, ...args], {
          maxBuffer: OUTPUT_BYTES_MAX,
        }),
    });
    await withInstances(cluster, count, () =>
      againstBare(
        bed,
        {
          "list-units": list("list-units"),
          "list-unit-files": list("list-unit-files"),
          "list-machines": list("list-machines"),
          "list-units over TLS": { run: () => cluster.expect("list-units") },
        },
        `list-${count}`,
      ),
    );
  },
});

export const list100 = lists(100, 80, 20);
export const list1000 = lists(1_000, 80, 20);

/** `apply` of a directory with 300 units, none of which has changed. */
export const apply300: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async (bed) => {
    const cluster = await bed.cluster();
    const directory = `${cluster.rig.directory}/many`;
    const names = Array.from({ length: 300 }, (_, n) => `many-${n}.service`);
    mkdirSync(directory);
    writeFileSync(`${directory}/flotilla.toml`, 'owns = ["many*"]\n');
    for (const name of names)
      writeFileSync(
        `${directory}/${name}`,
        `[Unit]\nDescription=${name}\n[Service]\nExecStart=/bin/sleep 1d\n`,
      );
    const apply = () => cluster.expect("apply", directory);
    await apply();
    await againstBare(bed, { "without changes": { aimMs: 1_000, run: apply } }, "apply-300");
    await destroy(cluster, names);
  },
};

/** `flotillactl --help`, which asks nobody. */
export const help: Bench = {
  runs: 20,
  needsMachines: false,
  measure: (bed) =>
    againstBare(
      bed,
      { "--help": { aimMs: 30, run: () => run(process.execPath, [flotillactl, "--help"]) } },
      "help",
    ),
};
