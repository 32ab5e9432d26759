// The endpoints that list, submit, start, stop, move and inspect units. A handler passes its request to
// core/leader/requests/, and turns the result into the answer of ../contract/unit.ts.

import type { Submitted } from "../../core/leader/requests/submit.ts";
import { verifyGiven } from "../../core/leader/requests/verification.ts";
import type { FileWarning } from "../../core/machine/systemd/verify.ts";
import {
  desireRequest,
  destroyRequest,
  journalQuery,
  maxWaitSeconds,
  moveAnswer,
  moveProgress,
  moveRequest,
  restartRequest,
  revisionAnswer,
  statusAnswer,
  statusRequest,
  submitAnswer,
  submitRequest,
  unitsAnswer,
  unitsQuery,
} from "../contract/unit.ts";
import { json, jsonText, route, textStream } from "../server/route.ts";
import { directoriesLeft, leftBehindField } from "../views/machine.ts";
import { unitsText, withPublicText, withText, writeUnits } from "../views/unit-cache.ts";
import { confirmed, inTurns, machineRefOf, revisionAfter, revisionOf } from "./leading.ts";

/** Adds systemd's warnings about the submitted files to the warnings of their units. */
export const withFileWarnings = (
  submitted: readonly Submitted[],
  fileWarnings: readonly FileWarning[],
): readonly Submitted[] =>
  submitted.map((unit) => {
    const isOfUnit = ({ name }: FileWarning) => name === unit.name || name.startsWith(`${unit.name}.d/`);
    const more = fileWarnings
      .filter(isOfUnit)
      .map(({ name, line, message }) => ({ ...(name !== unit.name && { dropIn: name }), line, message }));
    return { ...unit, warnings: [...unit.warnings, ...more] };
  });

/** How long a move is awaited before its progress is reported, in milliseconds. */
const PROGRESS_MS = 1_000;

export const unitRoutes = [
  route("GET /v1/units", "read", {
    summary: "List all units or the named units; with `after`, wait until one of them changes",
    query: unitsQuery,
    answer: unitsAnswer,
    handle: async (call) => {
      const { leading, query } = call;
      const { leader } = leading;
      const { names, text, after, wait } = query;

      if (after !== undefined) {
        // Not AbortSignal.timeout(): its timer cannot be cancelled, and would outlive a poll that has been answered.
        const late = new AbortController();
        const timer = setTimeout(() => late.abort(), (wait ?? maxWaitSeconds) * 1000);
        const limit = AbortSignal.any([call.signal, late.signal]);
        await leader.watchers.changed(names ?? [], after, limit).finally(() => clearTimeout(timer));

        // The wait also ends when leadership is lost, so check again.
        await confirmed(leading);
      }

      const form = text ? (call.isAnybody ? withPublicText : withText) : undefined;
      return jsonText(
        await inTurns<string | Buffer>(names ? unitsText(leader, names, form) : writeUnits(leader, form)),
      );
    },
  }),
  route("POST /v1/units", "operate", {
    summary: "Submit unit files and set their desired state; if one is refused, nothing changes",
    body: submitRequest,
    answer: submitAnswer,
    handle: async ({ leading, body, key }) => {
      const how = {
        desired: body.desired,
        replace: body.replace ?? false,
        acceptsDataLoss: body.acceptDataLoss,
      };

      const fileWarnings = await verifyGiven(leading.leader, body.units);
      const units = (await leading.requests.submit(body.units, how, key)).map((unit) => ({
        ...unit,
        filesVersion: leading.leader.view.state.units.get(unit.name)?.filesVersion,
      }));

      return { ...revisionOf(leading), units: withFileWarnings(units, fileWarnings) };
    },
  }),
  route("POST /v1/desired", "operate", {
    summary: "Set the desired state of units: inactive, loaded or launched",
    body: desireRequest,
    answer: revisionAnswer,
    handle: ({ leading, request, body, key }) => {
      // An apply states what should run, and must not repeat a migration. The header identifies it.
      const { names, desired, stop, keepsJobs = "flotilla-apply" in request.headers } = body;

      return revisionAfter(leading, leading.requests.desire(names, desired, key, stop, { keepsJobs }));
    },
  }),
  route("POST /v1/restart", "operate", {
    summary: "Restart units on their machines",
    body: restartRequest,
    answer: revisionAnswer,
    handle: ({ leading, body: { names }, key }) =>
      revisionAfter(leading, leading.requests.restart(names, key)),
  }),
  route("POST /v1/destroy", "operate", {
    summary: "Stop and destroy units",
    body: destroyRequest,
    answer: revisionAnswer,
    handle: ({ leading, body, key }) => revisionAfter(leading, leading.requests.destroy(body.names, key)),
  }),
  route("POST /v1/move", "operate", {
    summary: "Move a unit and its whole group to another machine",
    body: moveRequest,
    answer: moveAnswer,
    progress: moveProgress,
    handle: async ({ leading, body: { name, machine, acceptDataLoss = false }, key, signal, request }) => {
      const { requests, leader } = leading;
      const { prefer } = request.headers;
      const attempt = { signal, waitMs: prefer === "respond-async" ? PROGRESS_MS : undefined };

      const moved = await (prefer === "cancel"
        ? requests.cancelMove(key)
        : requests.attemptMove({ unit: name, to: machine, acceptsDataLoss: acceptDataLoss }, key, attempt));
      if (!moved) {
        return json(202, { step: leader.plannedMoves.stepOf(name) ?? "preparing the target machine" });
      }

      const { to, units, failing } = moved;

      // A repeated request is answered after the units have left, so the source comes from the history.
      const left = units.flatMap((unit) => {
        const from = leading.leader.view.state.stays.get(unit)?.findLast((entry) => entry.machine !== to);
        return from ? directoriesLeft(leading, [unit], from.machine) : [];
      });

      return {
        ...revisionOf(leading),
        machine: machineRefOf(leading, to),
        units,
        ...(failing && { failing }),
        ...leftBehindField(left),
      };
    },
  }),
  route("POST /v1/status", "operate", {
    summary: "Run systemctl status for a unit on each of its machines",
    body: statusRequest,
    answer: statusAnswer,
    handle: async ({ leading, body }) => ({
      outputs: await leading.machineRequests.status(leading.leader, body.name),
    }),
  }),
  route("GET /v1/journal", "operate", {
    summary: "Read the journal of units on one of their machines",
    isUnconfirmed: true,
    query: journalQuery,
    answer: "text",
    handle: ({ leading, query: { unit, machine, ...how }, signal }) => {
      const options = { ...how, units: unit.split(",") };
      return textStream(leading.machineRequests.journal(leading.leader, options, machine, signal));
    },
  }),
];
