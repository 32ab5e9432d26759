// The lease settings of cluster.toml. `init` writes them and explains the choice. Bootstrap reads them back, also if a
// script has added the same keys again, and sends them to the cluster.

import type { LeaseAnswer, LeaseRequest } from "../api/contract/member.ts";
import { defaultLease, type LeaseParameters } from "../core/lease/bound.ts";
import {
  addedWaitS,
  standardLease,
  TOLERATED_BLACKOUT_MS,
  TOLERATED_ROUND_TRIP_MS,
} from "../core/lease/tolerance.ts";
import { parseToml } from "../util/toml.ts";
import type { ClusterFile } from "./cluster-file.ts";
import { type ClusterPass, planForCluster, type Step, task } from "./step.ts";
import type { MachineProblem } from "./verdict.ts";

export const lease: Step<ClusterPass> = {
  suggest: ({ lease: chosen = standardLease, roundTripMs = null, machines }) => ({
    settings: leaseSettings(chosen),
    notes: machines.length > 1 ? [explainLease(chosen, roundTripMs)] : [],
  }),

  async *plan(pass) {
    const { client, file, isFounded, restore } = pass;
    const initial = restore?.state.lease ?? defaultLease;
    const body = planLease(file, isFounded ? await client.call("GET /v1/lease") : initial);
    if (!body) return;

    const send = (): Promise<unknown> => client.call("POST /v1/lease", { body });
    yield planForCluster(pass, task(describeLease(body), send));
  },
};

/** The lease settings of cluster.toml that differ from the cluster's; undefined: none does. */
export function planLease(file: ClusterFile, present: LeaseAnswer): LeaseRequest | undefined {
  const settings = ["ttlMs", "graceMs", "failoverDelayMs"] as const;
  const changed = settings.filter((key) => (file.lease[key] ?? present[key]) !== present[key]);
  return changed.length === 0 ? undefined : Object.fromEntries(changed.map((key) => [key, file.lease[key]]));
}

export const describeLease = (settings: LeaseRequest): string =>
  `update the lease settings: ${Object.entries(settings)
    .map(([key, value]) => `${key} ${value}`)
    .join(", ")}`;

/** The lines of cluster.toml that set a lease. They belong before the first table. */
export const formatLease = ({ ttlMs, graceMs }: LeaseParameters = standardLease): string =>
  `lease.ttl_ms = ${ttlMs}\nlease.grace_ms = ${graceMs}\n`;

export const leaseSettings = (parameters: LeaseParameters): string[] => [
  "",
  "# A machine that is cut off keeps its stateful services for ttl_ms, and then has grace_ms to stop them. A failover waits for both.",
  "# With one or two members, their machines keep them for any time.",
  `# These values ride out a network failure of ${TOLERATED_BLACKOUT_MS / 1000} s. On a quiet LAN, ${defaultLease.ttlMs} and ${defaultLease.graceMs} shorten that wait by about ${addedWaitS(parameters)} s.`,
  "# The price: a failure of little more than a second then stops services, and can reboot a busy machine.",
  formatLease(parameters).trimEnd(),
];

/** The keys that `leaseSettings` writes, which follow its comment. */
const generatedKeys = /(?<=busy machine\.\r?\n)lease\.ttl_ms\b.*\r?\nlease\.grace_ms\b.*/g;
const dottedKeys = /^lease\..*/gm;
const leaseTable = /^[ \t]*\[[ \t]*lease[ \t]*\]/m;

/**
 * Parses a cluster file. Scripts from before `init` wrote a lease add their own to its file. TOML forbids the repetition, so the
 * generated keys are parsed separately, and the others override them. Throws a TomlError.
 */
export function parseWithLease(text: string): Record<string, unknown> {
  const [top = ""] = text.split(/^[ \t]*\[/m);
  const generated = leaseTable.test(text) ? dottedKeys : generatedKeys;

  // Both parts keep their line numbers, for error messages.
  const lines = text.split("\n");
  const others = top.replace(generated, (keys) => keys.replace(/.+/g, "")) + text.slice(top.length);
  const removed = others.split("\n").map((line, index) => (line === lines[index] ? "" : lines[index]));
  const { lease: defaults } = parseToml(removed.join("\n"));
  const file = parseToml(others);
  const { lease: own = {} } = file;

  return defaults && typeof own === "object" ? { ...file, lease: { ...defaults, ...own } } : file;
}

/** Warns of a new cluster that gets the short lease only because its file names none. */
export function judgeLease({ ttlMs }: { readonly ttlMs: number | undefined }): MachineProblem | undefined {
  if (ttlMs !== undefined) return undefined;

  return {
    message: `lease.ttl_ms is not set, so the cluster gets the short lease of ${defaultLease.ttlMs / 1000} s: a network failure of little more than a second stops stateful services, and can reboot a busy machine`,
    hint: `unless the machines share a quiet LAN, set lease.ttl_ms = ${standardLease.ttlMs} and lease.grace_ms = ${standardLease.graceMs} at the top of cluster.toml, and run bootstrap again`,
  };
}

function explainLease({ ttlMs }: LeaseParameters, roundTripMs: number | null): string {
  const distance =
    roundTripMs === null
      ? `could not be measured, and is assumed to be at most ${TOLERATED_ROUND_TRIP_MS} ms`
      : `is up to ${roundTripMs} ms`;
  return `The round trip between the machines ${distance}; a lease of ${ttlMs / 1000} s rides out network failures of ${TOLERATED_BLACKOUT_MS / 1000} s`;
}
