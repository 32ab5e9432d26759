// Faults that only a replica set has.
import { setTimeout as sleep } from "node:timers/promises";
import { signalReceiver, sqlOn } from "../../../e2e/fixtures/replica-set.ts";
import { hasAddress } from "../../rig/operator.ts";
import type { Machine } from "../../rig/rig.ts";
import { awaitStandbys, judge } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, isReplicated, mountPoint } from "../setup.ts";
import type { Site } from "../site.ts";
import { repair } from "./faults.ts";
import { otherHost, type Step, type Turn } from "./step.ts";

export async function cut({ operator }: Site, machine: Machine) {
  operator.note(`just rig kill ${machine.name}`);
  await machine.vanish();
}

export async function boot({ operator }: Site, machine: Machine) {
  operator.note(`just rig boot ${machine.name}`);
  await machine.boot();
}

/** The standby reboots, and has lost the files that match `wiped`. */
export async function wipe(site: Site, standby: Machine, wiped: string): Promise<void> {
  await site.operator.on(
    standby,
    "sh",
    "-c",
    `systemctl kill --signal=STOP 'db@*'; rm -rf /srv/local/${wiped}; sync -f /srv/local`,
  );

  await cut(site, standby);
  await boot(site, standby);
}

/** Resolves when a process on the machine has a command line that matches, or after 20 s. */
const untilRuns = (machine: Machine, pattern: string) =>
  machine.exec(
    "sh",
    "-c",
    `for i in $(seq 1000); do grep -qas '${pattern}' /proc/[0-9]*/cmdline && break; sleep 0.02; done`,
  );

export async function leaderOf({ operator, rig }: Site) {
  const { stdout } = await operator.ask("member", "list", "--json");
  const leader = JSON.parse(stdout).find(({ role }) => role === "leader");
  return rig.machines.find((machine) => hasAddress(machine, leader.address.replace(/:\d+$/, "")))!;
}

export const step = (name: string, play: (turn: Turn, primary: Machine) => Promise<unknown>): Step => ({
  name,
  weight: 3,
  fits: isReplicated,
  run: async (turn) => {
    // Each of these takes one instance away, so the other two must work.
    if (turn.site.defect) {
      await repair(turn.site);
      await awaitStandbys(turn.site);
    }

    await play(turn, turn.site.database.primary());
  },
});

export const replication: readonly Step[] = [
  step("lagging-standby", async (turn, primary) => {
    const [{ site }, standby] = [turn, otherHost(turn)];
    site.operator.note(`# stop the WAL receiver on ${standby.name}`);
    await signalReceiver(standby, "STOP");
    await sqlOn(primary, "DROP TABLE IF EXISTS bulk; CREATE TABLE bulk AS SELECT generate_series(1, 200000)");
    await cut(site, primary);
    await signalReceiver(standby, "CONT");
    await judge(site, { absent: primary });
    await boot(site, primary);
  }),
  step("leader-in-election", async (turn, primary) => {
    const { site, choice } = turn;

    // The leader is lost just when a hook runs this verb: while sealing, promoting, or attaching the standbys.
    const [verb, leader] = [choice.among(["seal", "promote", "follow"]), await leaderOf(site)];
    const standbys = site.hosts.filter((host) => host !== primary);
    const reached = Promise.race(standbys.map((host) => untilRuns(host, `primary-hook.s[h].${verb}`)));

    const began = choice.isTrue(0.5)
      ? site.operator.attempt("switchover", DB, "--no-block")
      : site.operator.on(primary, "systemctl", "kill", "--signal=KILL", "db@*");

    await reached;
    await site.operator.on(leader, "systemctl", "kill", "--signal=KILL", "flotillad");
    await began;
  }),
  step("wiped-standby", async (turn, primary) => {
    const [{ site, choice }, standby] = [turn, otherHost(turn)];
    const wiped = choice.among(["db-data*", "db-data"]);
    await wipe(site, standby, wiped);
    if (choice.isTrue(0.5)) return;

    // The other standby alone must not be promoted.
    await cut(site, primary);
    await sleep(choice.between(0, 8_000));
    await boot(site, primary);
  }),
  step("full-instance-disk", async (turn, primary) => {
    const { site, choice } = turn;
    const machine = choice.isTrue(0.7) ? primary : otherHost(turn);
    site.defect = { machine, args: ["full", mountPoint(site.setup)] };
    await site.operator.on(machine, "soak-defect", "add", ...site.defect.args);

    // PostgreSQL stops when it cannot create a WAL segment. Until then only some statements fail.
    await persisting(10, () =>
      sqlOn(primary, ...Array(4).fill("SELECT txid_current(); SELECT pg_switch_wal()")).then(
        () => "no failure yet",
        () => undefined,
      ),
    );

    await sleep(choice.between(0, 5_000));
    await repair(site);
  }),
  step("server-crash", ({ site }, primary) =>
    site.operator.on(primary, "systemctl", "kill", "--signal=KILL", "db@*"),
  ),
];
