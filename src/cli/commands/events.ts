// `flotillactl events` prints the cluster's recent events, optionally only those of some units or of one machine. It
// can then follow new ones, also across a change of leader.

import { type Command, InvalidArgumentError } from "commander";
import type { Client } from "../../api/client/client.ts";
import type { EventView } from "../../api/contract/member.ts";
import { EVENTS_MAX } from "../../core/cluster/events.ts";
import { describeError } from "../../util/error.ts";
import { MOMENT_EXAMPLES, parseMoment } from "../arguments/moment.ts";
import { followEvents } from "../follow.ts";
import { findMachine, machinesCalled } from "../machines/names.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { expandProjects, matchesUnit } from "../units/selection.ts";

interface Options {
  readonly follow?: boolean;
  readonly since?: Since;
  readonly unit?: readonly string[];
  readonly machine?: string;
  readonly json?: boolean;
}

const everything: Since = { kind: "moment", atMs: 0 };

const lineOf = ({ id, at, message, text = message }: EventView) =>
  `${new Date(at).toISOString()} ${(id ?? "-").padEnd(8)} ${text}`;

/** Returns a filter for events of the given units and of the given machine. Without either, all events pass. */
async function createFilter(
  client: Client,
  { unit, machine }: Options,
): Promise<(event: EventView) => boolean> {
  const machines = machine === undefined ? undefined : await machineIds(client, machine);
  const patterns = unit && (await expandProjects(client, unit));
  return (event) =>
    (patterns === undefined || patterns.some((pattern) => matchesUnit(pattern, event.unit ?? ""))) &&
    (machines === undefined || machines(event.machine ?? ""));
}

/** A removed machine is still in the events, by its id. */
async function machineIds(client: Client, given: string): Promise<(id: string) => boolean> {
  const { machines } = await client.machines();
  const isForgotten = machinesCalled(machines, given).length === 0 && /^[0-9a-f]+(\.\.\.)?$/.test(given);
  const id = isForgotten ? undefined : findMachine(machines, given).id;
  const beginning = given.replace(/\.\.\.$/, "");

  return (other) => (id === undefined ? other !== "" && other.startsWith(beginning) : other === id);
}

export function define(command: Command): void {
  command
    .option("-f, --follow", "keep printing new events")
    .option(
      "--since <when>",
      "show only events after a time (2026-01-31T12:00Z), an age (90s, 10m, 2h, 1d) or an event ID",
      (text) => parseSince(text, Date.now()),
    )
    .option("--unit <name...>", "show only events for these units, projects or quoted glob patterns")
    .option("--machine <machine>", "show only events for this machine (name, address, ID or ID prefix)")
    .option("--json", "print one JSON object per line")
    .action(async (options: Options, self: Command) => {
      const { client, signal } = await openSession(self);
      const { follow, since = everything, json } = options;
      const isMeant = await createFilter(client, options);

      const show = (event: EventView) => {
        if (isMeant(event)) print(json ? JSON.stringify(event) : lineOf(event));
      };

      const { events } = await client.call("GET /v1/events");
      if (since.kind === "event" && isForgotten(events, since)) warnOfGap();
      for (const event of events) if (isSince(event, since)) show(event);
      if (follow) await followEvents(client, signal, events.at(-1)?.id ?? "0.0", show, warnOfGap, warnOfLoss);
    });
}

const warnOfLoss = (error: unknown) => tell(`Warning: ${describeError(error)}; reconnecting`);

const warnOfGap = () =>
  tell("Warning: some events are missing, because the cluster keeps only the most recent events.");

const isForgotten = (events: readonly EventView[], since: Since & { readonly kind: "event" }): boolean =>
  events.length >= EVENTS_MAX && (events[0]?.index ?? 0) > since.index;

/** Where the list of events begins: after a time, in milliseconds since the epoch, or after an event. */
export type Since =
  | { readonly kind: "moment"; readonly atMs: number }
  | { readonly kind: "event"; readonly index: number; readonly place: number };

/** @throws InvalidArgumentError */
export function parseSince(text: string, nowMs: number): Since {
  const [, index, place] = /^([0-9]{1,15})\.([0-9]{1,6})$/.exec(text) ?? [];
  if (index !== undefined) return { kind: "event", index: Number(index), place: Number(place) };

  const atMs = parseMoment(text, nowMs);
  if (atMs !== undefined) return { kind: "moment", atMs };

  throw new InvalidArgumentError(`Expected an event ID (1234.0), or a time such as ${MOMENT_EXAMPLES}.`);
}

/** Events without an id are from before a restore, so they are older than all others. */
export function isSince(
  { id, at }: { readonly id?: string | undefined; readonly at: number },
  since: Since,
): boolean {
  if (since.kind === "moment") return at >= since.atMs;
  const [index = -1, place = -1] = (id ?? "").split(".").map(Number);
  return id !== undefined && (index > since.index || (index === since.index && place > since.place));
}
