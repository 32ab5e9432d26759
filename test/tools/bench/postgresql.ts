import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { addDisks } from "../../e2e/fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../../e2e/fixtures/postgresql.ts";
import { sqlOn, startLedger, TRUST, untilInSync } from "../../e2e/fixtures/replica-set.ts";
import { bootstrapCluster, type Cluster } from "../rig/cluster.ts";
import { waitUntil } from "../rig/process.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { patroniPackages, startPatroni } from "./patroni.ts";
import { timeline } from "./timeline.ts";

/** A replicated PostgreSQL on all machines, and the program that manages it. */
interface Contender {
  untilInSync(): Promise<unknown>;
  switchover(): Promise<unknown>;
}

const allEvents = ["switchover", "power cut"] as const;
type Event = (typeof allEvents)[number];

interface Trial extends Bed {
  readonly events: readonly Event[];
}

/** Reports the longest pause between two commits of one client, in each switchover and each power cut. */
async function measurePauses(
  { runs, report, say, isInParts, events }: Trial,
  rig: Rig,
  name: string,
  contender: Contender,
) {
  await contender.untilInSync();
  const ledger = startLedger(rig.machines);

  const pauseOf = async (event: string, cause: (primary: Machine) => Promise<unknown>) => {
    await contender.untilInSync();

    // A random wait, so that the event does not always hit the same moment of a heartbeat.
    await sleep(3_000 + Math.random() * 2_000);
    const [primary, sinceMs] = [await ledger.untilWriting(), Date.now()];
    await cause(primary);

    await waitUntil(
      120_000,
      "another machine commits",
      async () => (await ledger.untilWriting()) !== primary,
    );

    await sleep(1_500);
    const pauseS = ledger.longestPause(sinceMs) / 1000;
    say(`${name}, ${event}: ${pauseS} s`);
    if (!primary.isRunning()) await primary.boot();
    if (isInParts) say(await timeline(rig.machines, sinceMs, Date.now()));

    return pauseS;
  };

  for (const event of events) {
    const cause = event === "switchover" ? contender.switchover : (machine: Machine) => machine.vanish();
    const pauses: number[] = [];
    while (pauses.length < runs) pauses.push(await pauseOf(event, cause));
    report(`${name}: ${event}, longest pause between commits`, "s", pauses);
  }

  await contender.untilInSync();
  const { lost } = await ledger.audit();
  await ledger.stop();
  report(`${name}: acknowledged commits lost`, "", [lost], 0);
}

const asPostgres = (machine: Machine, script: string) =>
  machine.exec("runuser", "-u", "postgres", "--", "sh", "-ec", `cd /; ${script}`);

/** The same replication and settings as the template's, without any manager. */
async function setUpByHand([primary, ...standbys]: readonly Machine[], programs: string) {
  const data = "/srv/local/hand/pgdata";
  const settings = `listen_addresses = '*'\ncheckpoint_timeout = 1min\nmax_wal_size = 256MB\nwal_keep_size = 256MB
wal_log_hints = on\nsynchronous_standby_names = 'ANY 1 (*)'`;

  // A transient unit on the port of the stopped replica set would count as its escape, which the fence kills.
  const unit = `[Service]\nUser=postgres\nType=notify\nKillMode=mixed\nKillSignal=INT\nExecStart=${programs}/postgres -D ${data}`;

  const start = (machine: Machine) =>
    machine.exec(
      "sh",
      "-ec",
      'echo "$0" >/run/systemd/system/hand.service; systemctl daemon-reload; systemctl start hand',
      unit,
    );

  const machines = [primary, ...standbys];
  for (const machine of machines) await machine.exec("install", "-d", "-o", "postgres", "/srv/local/hand");

  await asPostgres(
    primary,
    `${programs}/initdb --data-checksums --locale=C.UTF-8 ${data}; echo "${settings}" >>${data}/postgresql.conf
echo 'host replication all all trust' >>${data}/pg_hba.conf`,
  );

  await start(primary);
  for (const standby of standbys) {
    await asPostgres(
      standby,
      `pg_basebackup -h ${primary.address} -D ${data} -R -c fast -C -S ${standby.name}`,
    );
  }

  await primary.exec("systemctl", "stop", "hand");
  return {
    start: async () => {
      for (const machine of machines) await start(machine);

      const connected = () =>
        sqlOn(primary, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'");

      await waitUntil(30_000, "both standbys stream", async () => (await connected()) === "2");
    },
    stop: async () => {
      for (const machine of machines) await machine.exec("systemctl", "stop", "hand");
    },
  };
}

async function commitsPerSecond(primary: Machine) {
  const output = await asPostgres(primary, "pgbench -iq -s 4 2>&1; psql -qc CHECKPOINT; pgbench -c 4 -T 15");
  return Number(/^tps = ([\d.]+)/m.exec(output)![1]);
}

/** Alternates between the two set-ups. The members are stopped while the one made by hand runs. */
async function measureThroughput({ runs, report, say }: Bed, cluster: Cluster, programs: string) {
  const { machines } = cluster.rig;

  const members = (verb: string) =>
    Promise.all(machines.map((each) => each.exec("systemctl", verb, "flotillad")));

  await cluster.expect("stop", "db@*");
  const byHand = await setUpByHand(machines, programs);
  const [theirs, ours] = [[] as number[], [] as number[]];

  while (ours.length < runs) {
    await members("stop");
    await byHand.start();
    theirs.push(await commitsPerSecond(machines[0]));
    await byHand.stop();
    await members("start");
    await cluster.expect("start", "db@*");
    ours.push(await commitsPerSecond((await untilInSync(cluster)).primary.host));
    await cluster.expect("stop", "db@*");
    say(`${theirs.at(-1)} commits/s by hand, ${ours.at(-1)} with Flotilla`);
  }

  report("set up by hand: pgbench", "commits/s", theirs);
  report("Flotilla: pgbench", "commits/s", ours);

  report(
    "Flotilla: share of the set-up by hand",
    "%",
    ours.map((rate, run) => (100 * rate) / theirs[run]),
  );
}

async function measurePatroni(bed: Trial, rig: Rig, programs: string) {
  const patroni = await startPatroni(rig.machines, programs);
  await measurePauses(bed, rig, "Patroni, default", patroni);
  await patroni.tune();

  // Each member applies the settings in its next cycle.
  await sleep(12_000);
  await measurePauses(bed, rig, "Patroni, tuned", patroni);
  await patroni.makeStrict();
  await measurePauses(bed, rig, "Patroni, tuned and strict", patroni);
  await patroni.stop();
}

async function measureFlotilla(bed: Trial, rig: Rig, programs: string) {
  const cluster = await bootstrapCluster(rig);
  const directory = `${rig.directory}/units`;
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/pg_hba.conf`, `${TRUST.join("\n")}\n`);

  for (const fencing of ["standbys", "lease"]) {
    const settings = [
      "name=db",
      "mount=/srv/local",
      "hba=pg_hba.conf",
      `programs=${programs}`,
      `fencing=${fencing}`,
    ];

    await cluster.expect(
      "render",
      "postgresql@.service",
      ...settings.map((one) => `--set=${one}`),
      "-o",
      directory,
    );

    await cluster.expect("start", "--replace", `${directory}/db@.service`);
    await measurePauses(bed, rig, `Flotilla, fencing=${fencing}`, {
      untilInSync: () => untilInSync(cluster),
      switchover: () => cluster.expect("switchover", "db"),
    });
  }

  if (bed.events !== allEvents) return;

  await measureThroughput(bed, cluster, programs).catch(async (error) => {
    for (const { exec } of rig.machines) {
      bed.say(await exec("journalctl", "-n60", "-uflotillad", "-uflotilla-guard*", "-udb@*"));
    }

    throw error;
  });
}

const benchOf = (events: readonly Event[], ...parts: (typeof measureFlotilla)[]): Bench => ({
  runs: 3,
  needsMachines: true,
  measure: async (bed) => {
    const packages = [...postgresqlPackages, ...patroniPackages];
    const rig = await openRig({ name: "bench-postgresql", machines: 3, packages, say: bed.say });
    await addDisks(rig, "4G", "ext4");

    const programs = await postgresqlPrograms(rig.machines[0]);
    for (const part of parts) await part({ ...bed, events }, rig, programs);
    await rig.down();
  },
});

/** Replicated PostgreSQL under Patroni and under Flotilla, one after the other on the same machines. */
export const postgresql = benchOf(allEvents, measurePatroni, measureFlotilla);
export const postgresqlAlone = benchOf(allEvents, measureFlotilla);
export const postgresqlSwitchover = benchOf(["switchover"], measurePatroni, measureFlotilla);
