import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { PoolReport } from "../scripts/pool.ts";

/** The first inspection waits, because a new leader has more urgent work. */
const FIRST_MS = 2_000;
const INTERVAL_MS = 10_000;
/** Bootstrap can add a pool at any time. */
const WITHOUT_POOL_MS = 60_000;

/** Updates `observed.pool` until the connection ends. */
export function watchPool(
  { clock, log }: Pick<LeaderContext, "clock" | "log">,
  link: MachineLink,
  observed: { pool: PoolReport | undefined },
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
    cancel();
  });
}
