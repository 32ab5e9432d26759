import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

const transitions = "features/sync-volumes/decisions/transitions.ts";

const rule = (breaks: string, expect: RegExp, find: string, replace: string, file = transitions): Mutant =>
  ofScene("sync-rules", edit(breaks, expect, [file, find, replace]));

/** Against the safety rules of synchronous volumes, in their order. */
export const syncVolumeMutants: Readonly<Record<string, Mutant>> = {
  "alone-unrecorded": rule(
    "a primary writes alone only after the record",
    violations.oldData,
    'mirrored: "paired"',
    'mirrored: "alone"',
  ),
  "permission-kept": rule(
    "the permission is revoked before the secondary counts",
    violations.oldData,
    '{ phase: "joining" }',
    '{ phase: "mirrored" }',
  ),
  "stale-copy-promoted": rule(
    "only a mirrored volume fails over",
    violations.oldData,
    'phase === "mirrored" && contents',
    "contents",
  ),
  "unverified-copy-alone": rule(
    "only a current disk goes on alone",
    /a stale copy is recorded/,
    'own.disk === "current" ? goAlone',
    'own.disk !== "failed" ? goAlone',
  ),
  "report-outlives-epoch": rule(
    "a report counts only in its epoch",
    violations.oldData,
    "report?.epoch === epoch ? report : undefined",
    "report && report.epoch >= epoch - 1 ? report : undefined",
  ),
  "swap-while-mounted": rule(
    "a reachable primary unmounts before a swap",
    /discards unsynced writes/,
    "isSwapping && isReleased &&",
    "isSwapping &&",
  ),
  "disk-error-forgotten": ofScene(
    "sync-power-cuts",
    edit("MaxDataLoss= does not cover a copy whose disk is known to have failed", violations.oldData, [
      "features/sync-volumes/decisions/survivor.ts",
      "volume.hasDiskError || ",
      "",
    ]),
  ),
  "consent-assumed": ofScene(
    "sync-power-cuts",
    edit("only an explicit MaxDataLoss= covers an unverified copy", /is used without consent/, [
      "features/sync-volumes/decisions/survivor.ts",
      "maxDataLossMs ?? 0",
      "maxDataLossMs ?? 300_000",
    ]),
  ),
  "late-decision": rule(
    "only the first decision of an epoch takes effect",
    /a stale copy is recorded/,
    "(before?.epoch ?? 0) !== expected.epoch || ",
    "",
    "features/sync-volumes/state.ts",
  ),
};
