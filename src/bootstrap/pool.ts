import { poolDirectory } from "../features/datasets/options/data.ts";
import { FlotillaError } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import { installMissing } from "./packages.ts";
import { POOL_BYTES_MIN, type PoolSettings } from "./pool-settings.ts";
import { forEachMachine, type Run } from "./run.ts";
import { runStep } from "./run-steps.ts";
import type { Site } from "./site.ts";

/** Enough to read several gigabytes of a slow disk. */
const LIMIT_MS = 15 * 60_000;

type Output = (key: "change" | "warning" | "refused" | "hint" | "lacks") => string[];

/** Creates, mounts and enlarges the pools of cluster.toml. A pool is never removed, replaced or made smaller. */
export async function preparePools(run: Run, sites: readonly Site[]): Promise<void> {
  const { report } = run;
  const able = sites.filter(({ machine }) => !report.hasFailed(machine.name));
  await forEachMachine(run, able, async (site) => {
    const { name, pool = run.file.pool } = site.machine;
    let output = await runPoolScript(site, "plan", pool);
    await installMissing(run, site, output("lacks"));
    if (!run.isDry && output("change").length + output("lacks").length > 0) {
      run.progress(`${name}: prepare the pool`);
      output = await runPoolScript(site, "apply", pool);
    }
    for (const what of output("change")) report.changed(name, what);
    for (const message of output("warning")) report.warn(name, { message, hint: output("hint")[0] });
  });
}

/** Rejects with "pool-refused" if the setting does not fit the machine, and with "pool-failed" if a step fails. */
async function runPoolScript(
  { connection }: Site,
  verb: "plan" | "apply",
  pool: PoolSettings | undefined,
): Promise<Output> {
  const script = shellScript("bootstrap/pool.sh", {
    POOL_DIRECTORY: poolDirectory,
    SIZE_MIN: POOL_BYTES_MIN,
  });
  const setting = pool ? [pool.kind, pool.kind === "file" ? String(pool.bytes) : pool.path] : [];
  const words = ["bash", "-c", script, "flotilla-pool", verb, ...setting];
  // A machine without a pool needs no bash.
  const launch = pool ? 'exec "$@"' : '! command -v bash >/dev/null || exec "$@"';
  const text = await runStep(connection, launch, words, { limitMs: LIMIT_MS }).catch((cause) => {
    const hint = "correct the cause and run bootstrap again, which continues where it stopped";
    throw new FlotillaError("pool-failed", "cannot prepare the pool", { cause, hint });
  });
  const output: Output = (key) =>
    text.split("\n").flatMap((line) => (line.startsWith(`${key} `) ? [line.slice(key.length + 1)] : []));
  const [refusal] = output("refused");
  if (refusal) throw new FlotillaError("pool-refused", refusal, { hint: output("hint")[0] });
  return output;
}
