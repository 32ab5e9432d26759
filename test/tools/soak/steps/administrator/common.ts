// What the administrator's steps share.
import { setTimeout as sleep } from "node:timers/promises";
import { sqlOn } from "../../../../e2e/fixtures/replica-set.ts";
import { openPostgresql } from "../../../demo/postgresql.ts";
import type { Machine } from "../../../rig/rig.ts";
import { change } from "../../directory.ts";
import { Stuck } from "../../judge.ts";
import { persisting } from "../../persisting.ts";
import { judgeBlockedCommits } from "../../replica-reports.ts";
import { DB } from "../../setup.ts";
import type { Site } from "../../site.ts";
import { boot, cut } from "../replication.ts";
import { otherHost, type Turn } from "../step.ts";

export const standbysOf = ({ hosts, database }: Site) => hosts.filter((host) => host !== database.primary());

export const oneOrBothStandbys = (turn: Turn) =>
  turn.choice.isTrue(0.5) ? [otherHost(turn)] : standbysOf(turn.site);

export function psql({ operator }: Site, machine: Machine, ...statements: string[]) {
  operator.note(`# psql on ${machine.name}: ${statements.join("; ")}`);
  return sqlOn(machine, ...statements);
}

/** The pause lets the server read the file. */
export const alterSystem = (site: Site, machine: Machine, clause: string) =>
  psql(site, machine, `ALTER SYSTEM ${clause}`, "SELECT pg_reload_conf(), pg_sleep(0.1)");

/** Takes a change back, on a server that the cluster may be restarting. */
export async function undo(site: Site, machine: Machine, ...statements: string[]) {
  site.operator.note(`# psql on ${machine.name}: ${statements.join("; ")}`);

  const problem = await persisting(site.patienceS, () =>
    sqlOn(machine, ...statements).then(() => undefined, String),
  );
  if (problem) throw new Stuck(`the server on ${machine.name} does not answer: ${problem}`);
}

export const resetSetting = (site: Site, machines: readonly Machine[], name: string) =>
  Promise.all(
    machines.map((each) => undo(site, each, `ALTER SYSTEM RESET ${name}`, "SELECT pg_reload_conf()")),
  );

/** A session that stays open until it is destroyed, or the server ends it. */
export async function openSession({ address }: Machine) {
  const socket = await openPostgresql(address, "postgres");
  return socket.setTimeout(0).on("error", () => socket.destroy());
}

export function pause({ operator }: Site, seconds: number) {
  operator.note(`sleep ${seconds.toFixed(1)}`);
  return sleep(seconds * 1000);
}

/** Waits for the next commit, and judges the reports meanwhile. With `mayWait`, a cluster that rightly waits gets time for a mistake. */
export async function awaitCommit(site: Site, mayWait = false) {
  const { database, operator, patienceS } = site;
  const began = Date.now();
  const seconds = mayWait ? patienceS / 5 : patienceS;

  const [outage] = await Promise.all([
    persisting(seconds, async () =>
      database.hasWrittenSince(began) ? undefined : `${DB} accepts no writes`,
    ),
    mayWait || judgeBlockedCommits(site, began),
  ]);
  if (outage && !mayWait) throw new Stuck(`${outage} after ${seconds} s`);

  const result = outage ? "no commit" : `a commit on ${database.primary().name}`;
  operator.note(`# ${result} after ${((Date.now() - began) / 1000).toFixed(1)} s`);
}

export const switchOver = (site: Site, { name }: Machine) => change(site, "switchover", DB, name);

interface Aftermath {
  /** The step has taken an instance away, so the cluster may wait for the primary's return. */
  readonly mayWait?: boolean;
  /** The step shows nothing unless the primary changes. */
  readonly isCertain?: boolean;
  /** Ends the administrator's interference. It runs before the former primary returns. */
  readonly release?: () => unknown;
}

/** Usually switches over or cuts the primary's power, because most damage is hidden until the primary changes. */
export async function changePrimary(turn: Turn, { mayWait, isCertain, release }: Aftermath = {}) {
  const { site, choice } = turn;
  const [primary, target] = [site.database.primary(), otherHost(turn)];
  const way = choice.among(["switchover", "switchover", "cut", "cut", ...(isCertain ? [] : ["none"])]);

  if (way === "switchover") {
    const isDone = await switchOver(site, target);
    await awaitCommit(site, mayWait && !isDone);
  } else if (way === "cut") {
    await cut(site, primary);
    await awaitCommit(site, mayWait);
  }

  await release?.();
  if (way === "cut") await boot(site, primary);
}
