// Measures on a machine how much CPU and memory its services use, for `flotillactl ps`, and reads how one has failed.

import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { Crash } from "../../core/machine/systemd/unit-state.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { shellScript } from "../../util/shell-script.ts";

const FAILURE_LIMIT_MS = 3_000;

/** What a service uses at present. A value that the machine cannot tell is undefined. */
export interface Usage {
  readonly restarts: number | undefined;
  readonly uptimeS: number | undefined;
  /** 100 is one core. */
  readonly cpuPercent: number | undefined;
  readonly memoryBytes: number | undefined;
}

/** Rejects with "usage-failed", and as `runScript` does. */
async function measureUsage(connection: Connection, units: readonly string[]): Promise<Map<string, Usage>> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/diagnosis/scripts/usage.sh"),
    name: "flotilla-usage",
    args: units,
    failure: { code: "usage-failed" },
  });

  return parseUsage(stdout, units);
}

const known = (value: number): number | undefined =>
  Number.isFinite(value) && value >= 0 ? value : undefined;

export function parseUsage(output: string, units: readonly string[]): Map<string, Usage> {
  const values = new Map<string, string[]>();
  for (const line of output.split("\n")) {
    const [unit, key, ...words] = line.trim().split(" ");
    values.set(`${unit} ${key}`, words);
  }

  const usageOf = (unit: string): Usage => {
    const number = (key: string, index = 0): number => Number(values.get(`${unit} ${key}`)?.[index]);
    const [, day, time] = values.get(`${unit} started`) ?? [];
    const nowUs = number("after", 1);

    // A restart between the samples resets the counter, which makes this negative.
    const cores = (number("after") - number("before")) / (nowUs - number("before", 1));
    return {
      restarts: known(number("restarts")),
      uptimeS: known(Math.floor((nowUs / 1000 - Date.parse(`${day}T${time}Z`)) / 1000)),
      cpuPercent: known(Math.round(cores * 1000) / 10),
      memoryBytes: known(number("memory")),
    };
  };

  return new Map(units.map((unit) => [unit, usageOf(unit)]));
}

/** How a unit has failed. Undefined if it has not, or has been started again since. */
async function readFailure(connection: Connection, unit: string): Promise<Crash | undefined> {
  const text = 'systemctl show --property=Result,ExecMainStatus -- "$1"';
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text,
    args: [unit],
    limitMs: FAILURE_LIMIT_MS,
  });

  const result = /^Result=(.+)/m.exec(stdout)?.[1] ?? "success";
  const status = Number(/^ExecMainStatus=(\d+)/m.exec(stdout)?.[1] ?? 0);
  return result === "success" ? undefined : { result, status };
}

const operations = (bind: BindOperation) => ({
  measureUsage: bind(measureUsage),
  readFailure: bind(readFailure, 1),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
