// Receives the cluster's webhook, and judges its notifications.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { Problem } from "../../../src/api/contract/problem.ts";
import type { Notification } from "../../../src/features/incidents/state.ts";

/** The steps that break nothing. If their commands succeed, there is nothing to report. */
export const plannedSteps = [
  ...[
    "apply",
    "replace",
    "restart",
    "rolling-restart",
    "new-secret",
    "new-artifact",
    "scale",
    "prune",
    "export",
  ],
  ...["rollback", "rollback-web", "rollback-with-data", "stop", "unload", "destroy", "restore"],
  ...["move", "drain", "rebalance", "reboot", "upgrade"],
];

export const isPlanned = (step: string) => plannedSteps.includes(step);

/** The problems that a fault leaves behind are reported after their own delays. */
const AFTERMATH_MS = 60_000;

/** These describe the host that the rig shares with other work, and may be true at any time. */
const HOST_KINDS = ["member-disk-slow", "member-disk-low"];

/** Failovers that are really blocked: `other-uid` is never repaired, and a long lease or a busy host uses up the accepted loss. */
const LASTING_OBSTACLES = /has uid \d+ on the target|\(the limit is /;

function isOpen({ kind, subject, status, incident }: Notification, later: readonly Notification[]) {
  if (status === "firing") {
    return !later.some((one) => one.status === "resolved" && one.kind === kind && one.subject === subject);
  }

  return (
    incident?.isOver === false &&
    !later.some((one) => one.incident?.id === incident.id && one.incident.isOver)
  );
}

/** The late confirmation of one loss must not pass for the report of the next. */
const isConfirmation = ({ message, incident }: Notification) =>
  incident?.isOver && /^\S+ (lost changes to|may have lost unsynced) /.test(message);

export type Alerts = Awaited<ReturnType<typeof receiveAlerts>>;

export async function receiveAlerts(address: string, note: (line: string) => void) {
  /** By ID, because a delivery may be repeated. */
  const received = new Map<string, Notification>();
  const faults: { fromMs: number; untilMs: number }[] = [];
  const copies = new Set<string | undefined>();
  let abandoned = 0;
  let lossSinceMs: number | undefined;

  const server = createServer((request, response) =>
    json(request).then(
      (body) => {
        note(`# webhook: ${JSON.stringify(body)}`);
        for (const one of (body as { notifications: Notification[] }).notifications) {
          if (one.kind === "no-quorum" && copies.has(request.socket.remoteAddress)) continue;
          received.set(one.id, one);
        }

        response.writeHead(204).end();
      },
      (error) => note(`# webhook: incomplete request (${error})`),
    ),
  ).unref();

  await once(server.listen(0, address), "listening");

  // The packages of earlier releases send no `incident`.
  const isExcused = ({ kind, status, at, incident, message }: Notification) => {
    const ms = Date.parse(incident?.since ?? at);
    return (
      status === "resolved" ||
      HOST_KINDS.includes(kind) ||
      (kind === "failover-blocked" && LASTING_OBSTACLES.test(message)) ||
      faults.some(({ fromMs, untilMs }) => Date.parse(at) >= fromMs && ms <= untilMs + AFTERMATH_MS)
    );
  };

  return {
    url: `http://${address}:${(server.address() as AddressInfo).port}/`,
    close: () => void server.close().closeAllConnections(),
    /** Something was really wrong during this time. */
    excuse: (fromMs: number, untilMs: number) => void faults.push({ fromMs, untilMs }),
    /** The copy of a member in a mesh reports that it is cut off, and nothing resolves that alert. */
    expectCopyAt: (copy: string) => void copies.add(copy),
    /** A failover after this time has lost writes. */
    expectLoss: (sinceMs: number) => {
      lossSinceMs = sinceMs;
    },
    falseAlerts: () =>
      [...received.values()]
        .filter((one) => !isExcused(one))
        .map(({ kind, message }) => `the webhook received ${kind} without a fault: ${message}`),
    /** The cluster has lost its state, and with it the alerts that it had to resolve. */
    abandon: () => {
      abandoned = received.size;
    },
    /** `present` are the problems that the cluster still has. */
    unresolved: (present: readonly Problem[]) =>
      [...received.values()]
        .slice(abandoned)
        .filter((one, index, all) => isOpen(one, all.slice(index + 1)))
        .filter(({ kind }) => !present.some((problem) => problem.kind === kind))
        .map(({ kind, message }) => `the alert ${kind} was never resolved: ${message}`),
    missing: () => {
      const isReported = [...received.values()]
        .filter((one) => !isConfirmation(one))
        .some(
          ({ kind, status, at }) =>
            kind === "data-loss" && status !== "resolved" && Date.parse(at) >= (lossSinceMs ?? 0),
        );

      return lossSinceMs === undefined || isReported
        ? undefined
        : "a failover lost writes, but the webhook received no data-loss";
    },
  };
}
