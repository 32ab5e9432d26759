import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { escapePath } from "../../../core/unit/name.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { poolDirectory } from "../options/data.ts";

export interface PoolSpace {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  readonly metadataUsedBytes: number;
  /** Includes the space that btrfs has not yet assigned to either data or metadata. */
  readonly metadataFreeBytes: number;
}

/** The pool that bootstrap has created on a machine. */
export type PoolReport =
  | ({ readonly state: "mounted" | "read-only" } & PoolSpace)
  | { readonly state: "unmounted" }
  | { readonly state: "unknown"; readonly error: string };

/** Undefined: the machine has no pool. Rejects with "pool-unreadable", or when the connection ends. */
export async function inspectPool(connection: Connection): Promise<PoolReport | undefined> {
  const unitFile = `/etc/systemd/system/${escapePath(poolDirectory)}.mount`;
  const { stdout, stderr } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/datasets/scripts/pool.sh"),
    args: [poolDirectory, unitFile],
    asUser: true,
  });
  return parsePool(stdout, stderr);
}

export function parsePool(output: string, stderr: string): PoolReport | undefined {
  const [state, blocks = ""] = output.split("\n");
  if (state === "none") return undefined;
  if (state === "unmounted") return { state };
  const spaces = [...output.matchAll(/^(\S+), (\S+): total=(\d+), used=(\d+)/gm)].map(
    ([, kind = "", profile, total, used]) => ({
      kind,
      copies: profile === "single" ? 1 : 2,
      total: Number(total),
      used: Number(used),
    }),
  );
  const metadata = spaces.find(({ kind }) => kind.endsWith("Metadata"));
  const reserve = spaces.find(({ kind }) => kind === "GlobalReserve");
  if ((state !== "mounted" && state !== "read-only") || !metadata || !reserve)
    throw new FlotillaError("pool-unreadable", stderr.trim() || `unexpected output: ${output.slice(0, 200)}`);
  const [blockBytes = 0, all = 0, available = 0] = blocks.split(" ").map(Number);
  // The reserve is a part of the metadata.
  const allocated = spaces.reduce((sum, { total, copies }) => sum + total * copies, -reserve.total);
  const unallocated = Math.max(0, blockBytes * all - allocated);
  const metadataUsedBytes = metadata.used + reserve.total;
  return {
    state,
    sizeBytes: blockBytes * all,
    freeBytes: blockBytes * available,
    metadataUsedBytes,
    metadataFreeBytes: Math.max(0, metadata.total - metadataUsedBytes + unallocated / metadata.copies),
  };
}

declare module "../../../core/leader/machines/controller.ts" {
  interface MachineController {
    /** Its pool as last inspected; undefined: it has none, or is not connected. */
    pool?: PoolReport | undefined;
  }
}

/** The first inspection waits, because a new leader has more urgent work. */
const FIRST_MS = 2_000;
const INTERVAL_MS = 10_000;
/** Bootstrap can add a pool at any time. */
const WITHOUT_POOL_MS = 60_000;

/** Updates `observed.pool` until the connection ends. */
export function watchPool(
  { clock, log }: Pick<LeaderContext, "clock" | "log">,
  link: MachineLink,
  observed: Pick<MachineController, "pool">,
): void {
  let isClosed = false;
  const onFailure = (error: unknown): PoolReport | undefined => {
    if (observed.pool || (error instanceof FlotillaError && error.code === "pool-unreadable"))
      return { state: "unknown", error: describeError(error) };
    // A machine that is merely slow must not be said to have a pool.
    log("info", `could not look for a pool: ${describeError(error)}`, { machine: link.inventory.machineId });
    return undefined;
  };
  const inspect = async (): Promise<void> => {
    const pool = await link.inspectPool().catch(onFailure);
    if (isClosed) return;
    observed.pool = pool;
    cancel = clock.after(pool ? INTERVAL_MS : WITHOUT_POOL_MS, inspect);
  };
  let cancel = clock.after(FIRST_MS, inspect);
  void link.closed.then(() => {
    isClosed = true;
    observed.pool = undefined;
    cancel();
  });
}
