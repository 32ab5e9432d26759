// What the leader has observed; nothing is stored. This file imports nothing, because the client and the web UI load it.

/** A process outside the cluster's units that uses a claim of an exclusive unit. */
export interface Escape {
  readonly unit: string;
  readonly pid: number;
  readonly cgroup: string;
  readonly claim: string;
  /** The machine that runs it as its own unit of the same name. `claim` is then that unit's file, and `pid` may be 0. */
  readonly secondRunOn?: string | undefined;
}

const NAMED_MAX = 3;

export function describeEscapes(escapes: readonly Escape[]): string {
  const named = escapes
    .slice(0, NAMED_MAX)
    .map(
      ({ pid, cgroup, claim }) =>
        `process ${pid} in ${cgroup} ${claim.startsWith("/") ? "writes to" : "holds port"} ${claim}`,
    );

  return [...named, ...(escapes.length > NAMED_MAX ? [`and ${escapes.length - NAMED_MAX} more`] : [])].join(
    ", ",
  );
}

export const ESCAPE_HINT =
  "the unit cannot move until that process ends; if its script started the process, use User= instead of su, or a .container file";
