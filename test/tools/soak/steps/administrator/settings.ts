// ALTER SYSTEM, and changes to the role and the slots that replication needs.
import { sqlOn } from "../../../../e2e/fixtures/replica-set.ts";
import type { Machine } from "../../../rig/rig.ts";
import { change } from "../../directory.ts";
import { awaitStandbys, claim, unitOn } from "../../judge.ts";
import { persisting } from "../../persisting.ts";
import { judgeReports } from "../../replica-reports.ts";
import type { Site } from "../../site.ts";
import { step } from "../replication.ts";
import { otherHost, type Step, victim } from "../step.ts";
import {
  alterSystem,
  awaitCommit,
  changePrimary,
  oneOrBothStandbys,
  pause,
  psql,
  resetSetting,
  standbysOf,
  switchOver,
} from "./common.ts";

/** Settings that must not be lower on a standby than on its primary, each with a value that leaves room for the soak's clients. */
const floors = { max_connections: 30, max_locks_per_transaction: 20, max_worker_processes: 2 };
const limits = Object.keys(floors) as (keyof typeof floors)[];

const valueOn = async (machine: Machine, name: string) => Number(await sqlOn(machine, `SHOW ${name}`));

const claimLimit = (site: Site, command: string, name: string, value: number) =>
  claim(site, command, async () => {
    const actual = await valueOn(site.database.primary(), name);
    return actual === value ? undefined : `the primary has ${name} = ${actual} instead of ${value}`;
  });

/** The trouble that lasts while a server has this value. A server that is down has none. */
const whileSet = (machine: Machine, name: string, value: string) => () =>
  sqlOn(machine, `SHOW ${name}`).then(
    (actual) => (actual === value ? `${machine.name} has ${name} = '${value}'` : undefined),
    () => undefined,
  );

const alterRole = (name: string, clause: string) =>
  step(name, async (turn, primary) => {
    await psql(turn.site, primary, `ALTER ROLE flotilla_replication ${clause}`);
    await pause(turn.site, turn.choice.between(0, 3));
    await changePrimary(turn, { isCertain: true });
  });

export const settings: readonly Step[] = [
  step("raise-limit", async (turn, primary) => {
    const [{ site, choice }, standby] = [turn, otherHost(turn)];
    const name = choice.among(limits);
    const value = (await valueOn(primary, name)) + 10;
    await alterSystem(site, standby, `SET ${name} = ${value}`);
    await site.operator.on(standby, "systemctl", "restart", await unitOn(site, standby));
    await awaitStandbys(site);
    if (!(await switchOver(site, standby))) return;

    await claimLimit(site, "switchover", name, value);

    // The standbys have to restart for the new limit.
    if (choice.isTrue(0.5)) await changePrimary(turn, { mayWait: true });
  }),
  step("lower-limit", async (turn, primary) => {
    const { site, choice } = turn;
    const name = choice.among(limits);
    const value = Math.max(floors[name], Math.floor((await valueOn(primary, name)) * 0.8));
    for (const host of site.hosts) await alterSystem(site, host, `SET ${name} = ${value}`);
    if (!(await change(site, "restart", "db@*"))) return;

    await claimLimit(site, "restart", name, value);
    if (choice.isTrue(0.5)) await changePrimary(turn);
  }),
  step("alter-synchronous-names", async (turn, primary) => {
    const [{ site, choice }, machine] = [turn, victim(turn)];
    const [name, value] = ["synchronous_standby_names", choice.among(["", "nobody", "FIRST 2 (*)"])];
    await alterSystem(site, machine, `SET ${name} = '${value}'`);
    if (machine !== primary && !(await switchOver(site, machine))) return resetSetting(site, [machine], name);

    const trouble = whileSet(machine, name, value);
    await judgeReports(site, trouble);

    // Until the repair, the administrator has asked for commits that a failover may lose.
    if (await persisting(5, trouble)) await resetSetting(site, [machine], name);
    await awaitCommit(site);
    await awaitStandbys(site);
    if (machine === primary) await changePrimary(turn);
  }),
  step("alter-primary-conninfo", async (turn) => {
    const [{ site, choice }, standby] = [turn, otherHost(turn)];
    const other = standbysOf(site).find((host) => host !== standby)!;
    const [name, value] = ["primary_conninfo", choice.among(["", `host=${other.address} user=postgres`])];
    await alterSystem(site, standby, `SET ${name} = '${value}'`);
    await judgeReports(site, whileSet(standby, name, value));
    await changePrimary(turn, { mayWait: true });
  }),
  step("apply-delay", async (turn) => {
    const [{ site }, standbys] = [turn, oneOrBothStandbys(turn)];
    const name = "recovery_min_apply_delay";
    for (const standby of standbys) await alterSystem(site, standby, `SET ${name} = '1h'`);
    await judgeReports(site, whileSet(standbys[0]!, name, "1h"));
    await awaitCommit(site);
    await changePrimary(turn, { release: () => resetSetting(site, standbys, name) });
  }),
  alterRole("role-password", "PASSWORD 'other'"),
  alterRole("role-nologin", "NOLOGIN"),
  alterRole("role-noreplication", "NOREPLICATION"),
  step("drop-slot", async (turn, primary) => {
    const { site, choice } = turn;

    // The standby takes its slot again within milliseconds.
    const drop = `DO $$ DECLARE slot name; BEGIN
      FOR slot IN SELECT slot_name FROM pg_replication_slots ORDER BY 1 LIMIT ${choice.among([1, 2])} LOOP LOOP BEGIN
        PERFORM pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = slot;
        PERFORM pg_drop_replication_slot(slot); EXIT;
      EXCEPTION WHEN object_in_use THEN PERFORM pg_sleep(0.002); END; END LOOP; END LOOP; END $$`;

    await psql(site, primary, drop);
    await pause(site, choice.between(0, 3));
    await changePrimary(turn, { mayWait: true });
  }),
];
