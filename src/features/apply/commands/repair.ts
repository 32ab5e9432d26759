// Drift is a difference between a unit on a machine and what the cluster installed there. This file asks the cluster
// for it, describes it, and has it undone during an apply.

import { follow } from "../../../cli/follow.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { maskVersions, unifiedDiff } from "../../../cli/output/diff.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { DriftAnswer } from "../routes/hooks.ts";
import { reach } from "./unit-states.ts";

export type Drifts = DriftAnswer["drifts"];

/** Pause before the machines are asked again, in milliseconds. */
const PAUSE_MS = 500;

/** The drift of these units on the machines. */
export async function driftOf({ client }: Session, names: readonly string[]): Promise<Drifts> {
  const { drifts, unreached } = await client.call("GET /v1/drift");
  for (const { machine, problem } of unreached) {
    tell(`Warning: cannot check ${callMachine(machine)} for drift: ${problem}`);
  }

  const meant = new Set(names);
  return drifts.filter(({ unit }) => meant.has(unit));
}

/**
 * Restores modified files, and starts units that were stopped manually.
 * @throws FlotillaError `drift-left` for local additions on the machines, which may be deliberate
 */
export async function repair(session: Session, drifts: Drifts, timeoutMs: number): Promise<void> {
  const { client, clock } = session;
  const isOurs = ({ kind }: Drifts[number]) => kind === "file" || kind === "not-loaded";
  const namesOf = (some: Drifts) => [...new Set(some.map(({ unit }) => unit))];
  const files = namesOf(drifts.filter(isOurs));

  if (files.length > 0) await client.call("POST /v1/drift", { body: { names: files } });
  const stopped = namesOf(drifts.filter(({ kind }) => kind === "stopped"));
  if (stopped.length > 0) await client.desire({ names: stopped, desired: "launched" });
  await reach(session, stopped, "launched", timeoutMs);

  const left = await follow(clock, { pauseMs: PAUSE_MS, timeoutMs }, async () => {
    const found = await driftOf(session, namesOf(drifts));
    return found.some(isOurs) ? { onTimeout: () => found } : { result: found };
  });
  if (left.length === 0) return;

  const lines = left.map(({ unit, machine, path, message }) =>
    [`${unit} on ${callMachine(machine)}`, ...(path === undefined ? [] : [path]), message].join(": "),
  );

  throw new FlotillaError("drift-left", lines.join("\n"), {
    hint: "log in with flotillactl ssh MACHINE, remove the file or unmask the unit, and run systemctl daemon-reload",
  });
}

export function maskDrift(drift: Drifts[number]): Drifts[number] {
  const [pushed, found] = maskVersions(drift.pushed ?? "", drift.found ?? "");
  return { ...drift, ...(drift.pushed && { pushed }), ...(drift.found && { found }) };
}

/** Describes the drift on a machine, with a diff if a file was modified. */
export function describeDrift({
  unit,
  machine,
  path,
  message,
  pushed,
  found,
}: DriftAnswer["drifts"][number]) {
  const where = `${unit} on ${callMachine(machine)}`;
  const lines = path === undefined ? [] : unifiedDiff(pushed ?? "", found ?? "", `cluster/${unit}`, path);
  return [
    `drift    ${where}: ${path === undefined ? "" : `${path}: `}${message}`,
    ...lines.map((line) => `    ${line}`),
  ];
}
