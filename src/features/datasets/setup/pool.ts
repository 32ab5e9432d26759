// Creates, mounts and enlarges the pools of cluster.toml. A pool is never removed, replaced or made smaller.

import { POOL_BYTES_MIN } from "../../../bootstrap/cluster-file.ts";
import { runShell } from "../../../bootstrap/operations.ts";
import { planPackages } from "../../../bootstrap/packages.ts";
import type { Run } from "../../../bootstrap/run.ts";
import { planForMachines, type Step } from "../../../bootstrap/step.ts";
import type { TargetMachine } from "../../../bootstrap/survey.ts";
import { FlotillaError } from "../../../util/error.ts";
import { valuesOfKey } from "../../../util/key-lines.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { poolDirectory } from "../options/data.ts";
import { suggestPool } from "./pool-size.ts";

/** Enough to read several gigabytes of a slow disk. */
const POOL_LIMIT_MS = 15 * 60_000;

export const pool: Step = {
  suggest: (draft) => (draft.isSync ? { settings: [] } : suggestPool(draft.pool)),

  async *plan(pass, targets) {
    const withData = targets.filter(({ machine }) => !machine.isWitness);

    yield planForMachines(pass, withData, async (target) => {
      const { changes, lacks } = await runPoolScript(pass, target, "plan");
      if (changes.length + lacks.length === 0) return [];

      const apply = async (): Promise<string[]> => (await runPoolScript(pass, target, "apply")).changes;
      return [...(await planPackages(target, lacks)), { changes, apply }];
    });
  },
};

/** Rejects with "pool-refused" if the setting does not fit the machine, and with "pool-failed" if a command fails. */
async function runPoolScript(
  { file, report }: Run,
  { machine, connection }: TargetMachine,
  verb: "plan" | "apply",
): Promise<Record<"changes" | "lacks", string[]>> {
  const script = shellScript("features/datasets/setup/pool.sh", {
    POOL_DIRECTORY: poolDirectory,
    SIZE_MIN: POOL_BYTES_MIN,
  });

  const wanted = machine.pool ?? file.pool;
  const setting = wanted ? [wanted.kind, wanted.kind === "file" ? String(wanted.bytes) : wanted.path] : [];
  const words = ["bash", "-c", script, "flotilla-pool", verb, ...setting];

  // A machine without a pool needs no bash.
  const launch = wanted ? 'exec "$@"' : '! command -v bash >/dev/null || exec "$@"';
  const output = await runShell(connection, launch, words, { limitMs: POOL_LIMIT_MS }).catch((cause) => {
    const hint = "correct the cause and run bootstrap again, which continues where it stopped";
    throw new FlotillaError("pool-failed", "cannot prepare the pool", { cause, hint });
  });

  const [hint] = valuesOfKey(output, "hint");
  const [refusal] = valuesOfKey(output, "refused");
  if (refusal) throw new FlotillaError("pool-refused", refusal, { hint });

  for (const message of valuesOfKey(output, "warning")) {
    report.warn(machine.name, { message, hint });
  }

  return { changes: valuesOfKey(output, "change"), lacks: valuesOfKey(output, "lacks") };
}
