// Sessions that get in the way of replay, of a restart, or of other sessions.
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { sqlOn } from "../../../../e2e/fixtures/replica-set.ts";
import { queryPostgresql } from "../../../demo/postgresql.ts";
import type { Machine } from "../../../rig/rig.ts";
import { judgePausedReplay } from "../../judge.ts";
import { persisting } from "../../persisting.ts";
import { LAG_S } from "../../rules.ts";
import type { Site } from "../../site.ts";
import { step } from "../replication.ts";
import type { Step } from "../step.ts";
import {
  alterSystem,
  awaitCommit,
  changePrimary,
  oneOrBothStandbys,
  openSession,
  psql,
  resetSetting,
  standbysOf,
  undo,
} from "./common.ts";

/** Longer than the cluster tolerates a primary that does not answer. */
const FULL_POOL_S = 16;

const SUBTRANSACTIONS = `DO $$ BEGIN FOR i IN 1..100 LOOP
  BEGIN INSERT INTO parts VALUES (i); EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP; END $$`;

async function begin({ operator }: Site, machine: Machine, statement: string) {
  operator.note(`# psql on ${machine.name}, left open: BEGIN; ${statement.replace(/\s+/g, " ")}`);
  const session = await openSession(machine);
  await queryPostgresql(session.setTimeout(10_000), `BEGIN; ${statement}; SELECT 1`);
  return session.setTimeout(0);
}

function close(sessions: readonly Socket[]) {
  for (const session of sessions) session.destroy();
}

/** While replay stands still, the reported lag must reach what was unreplayed at the beginning. */
async function judgeLag(site: Site, standby: Machine) {
  const replay = "SELECT pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn()";
  const [position, behind] = (await sqlOn(standby, replay)).split("|");
  const problem = await persisting(LAG_S, async () => {
    const { stdout } = await site.operator.ask("list-units", "db@*", "--json");
    const lag = JSON.parse(stdout || "[]").find(({ ip }) => ip === standby.address)?.replication.lagBytes;
    const hasMoved = !(await sqlOn(standby, replay).catch(String)).startsWith(`${position}|`);
    return hasMoved || !(lag < Number(behind)) ? undefined : `a lag of ${lag} bytes`;
  });

  if (problem) {
    site.report("false_reports", `list-units shows ${problem}, but replay is ${behind} bytes behind`);
  }
}

export const sessions: readonly Step[] = [
  step("subtransactions", async (turn, primary) => {
    const { site, choice } = turn;
    await psql(site, primary, "CREATE TABLE IF NOT EXISTS parts (id int)");

    const session = await begin(site, primary, SUBTRANSACTIONS);

    // A standby that starts from this checkpoint refuses connections until it replays the end of the transaction.
    await psql(site, primary, "CHECKPOINT", "INSERT INTO parts VALUES (0)", "SELECT pg_sleep(0.3)");
    for (const standby of standbysOf(site)) await psql(site, standby, "CHECKPOINT");

    const isAll = choice.isTrue(0.4);
    const verb = choice.among([["restart"], ["kill", "--signal=KILL"]]);
    await Promise.all(
      (isAll ? site.hosts : oneOrBothStandbys(turn)).map(async (host) =>
        site.operator.on(host, "systemctl", ...verb, "db@*"),
      ),
    );

    await awaitCommit(site);
    if (isAll) session.destroy();
    else await changePrimary(turn, { release: () => session.destroy() });
  }),
  step("standby-query", async (turn, primary) => {
    const [{ site }, standbys] = [turn, oneOrBothStandbys(turn)];
    const name = "max_standby_streaming_delay";
    for (const standby of standbys) await alterSystem(site, standby, `SET ${name} = -1`);

    const queries = await Promise.all(standbys.map((each) => begin(site, each, "TABLE pgbench_tellers")));
    await psql(
      site,
      primary,
      "ALTER TABLE pgbench_tellers ALTER filler SET DEFAULT ''",
      "SELECT pg_logical_emit_message(true, 'soak', repeat('x', 2000000)) IS NULL",
    );

    await judgeLag(site, standbys[0]!);

    const release = () => {
      close(queries);
      return resetSetting(site, standbys, name);
    };

    await changePrimary(turn, { release });
  }),
  step("pause-replay", async (turn) => {
    const [{ site }, standbys] = [turn, oneOrBothStandbys(turn)];
    for (const standby of standbys) await psql(site, standby, "SELECT pg_wal_replay_pause()");
    await judgePausedReplay(site);

    const resume = "SELECT pg_wal_replay_resume() WHERE pg_is_in_recovery()";
    await changePrimary(turn, {
      release: () => Promise.all(standbys.map((each) => undo(site, each, resume))),
    });
  }),
  step("full-pool", async (turn, primary) => {
    const { site } = turn;
    site.operator.note(`# hold every connection to ${primary.name} as postgres for ${FULL_POOL_S} s`);

    const pool: Socket[] = [];
    const take = () => openSession(primary).then((session) => void pool.push(session), String);
    const problem = await persisting(site.patienceS, async () => {
      let refusal: string | undefined;
      while (!refusal) refusal = await take();
      return refusal.includes("too many clients") ? undefined : refusal;
    });
    if (problem) throw new Error(`the server cannot be filled: ${problem}`);

    // Other clients give connections back.
    for (const end = Date.now() + FULL_POOL_S * 1000; Date.now() < end;) if (await take()) await sleep(50);
    const isKept = await queryPostgresql(pool[0]!.setTimeout(10_000), "SELECT 1").then(Boolean, () => false);
    pool[0]!.setTimeout(0);
    if (isKept) return changePrimary(turn, { release: () => close(pool) });

    site.report("stuck", "the primary was stopped because its connections were in use");
    close(pool);
  }),
];
