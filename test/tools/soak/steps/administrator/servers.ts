// Servers that are operated by hand, hang, lose their standbys, are upgraded, or get a neighbor.
import { copyFileSync, mkdirSync, readdirSync } from "node:fs";
import { dirname } from "node:path";
import { postgresqlPackages } from "../../../../e2e/fixtures/postgresql.ts";
import { buildRepository } from "../../../rig/image.ts";
import type { Machine } from "../../../rig/rig.ts";
import { sets } from "../../directory.ts";
import { awaitStandbys, claim } from "../../judge.ts";
import { dataDirectory, mountPoint } from "../../setup.ts";
import type { Site } from "../../site.ts";
import { step } from "../replication.ts";
import { otherHost, type Step, type Turn } from "../step.ts";
import { awaitCommit, changePrimary, pause, psql, standbysOf } from "./common.ts";

const pgdata = ({ setup }: Site) => `${dataDirectory(setup)}/pgdata`;

const anyHost = (turn: Turn) => (turn.choice.isTrue(0.5) ? turn.site.database.primary() : otherHost(turn));

/** The commands race with the unit, which starts its own server, so they may fail. */
const pgCtl = (name: string, pick: (turn: Turn) => Machine, ...commands: string[]) =>
  step(name, async (turn) => {
    const [{ site, choice }, machine] = [turn, pick(turn)];
    const program = `${dirname(site.program)}/pg_ctl -D ${pgdata(site)} -l /tmp/pg_ctl.log -t 10`;

    // A unit stands in for the login session, whose processes outlive the command and end with the machine.
    const session = [
      "systemd-run",
      "--quiet",
      "--wait",
      "--pipe",
      "--uid=postgres",
      "-p",
      "KillMode=process",
    ];

    await site.operator
      .on(machine, ...session, "sh", "-c", commands.map((command) => `${program} ${command}`).join(" && "))
      .catch((error) => site.operator.note(`#   ${error.message.split("\n").at(-1)}`));

    await pause(site, choice.between(0, 3));
    await awaitCommit(site);
    await changePrimary(turn, { mayWait: true });
  });

/** Puts the packages of a minor release where the machines see them, and returns their paths there. */
async function sharePackages({ rig, release }: Site) {
  const repository = await buildRepository(release, postgresqlPackages);
  const files = readdirSync(repository).filter((file) => /^(postgresql-(client-)?\d|libpq)/.test(file));
  mkdirSync(`${rig.storage.directory}/packages`, { recursive: true });

  for (const file of files) {
    copyFileSync(`${repository}/${file}`, `${rig.storage.directory}/packages/${file}`);
  }

  return files.map((file) => `${rig.storage.mountPoint}/packages/${file}`);
}

const secondSet = (name: string, port: number) =>
  step(name, async (turn) => {
    const { site, serial } = turn;
    const { operator, hosts, program, patienceS } = site;
    const [set, isClash] = [`two${serial}`, port === 5432];

    const settings = sets(
      ...[`name=${set}`, `port=${port}`, `mount=${mountPoint(site.setup)}`],
      ...[`programs=${dirname(program)}`, "clients=any"],
    );

    const timeout = `--timeout=${isClash ? 8 : 2 * patienceS}`;
    const query = "SELECT current_setting('data_directory') WHERE NOT pg_is_in_recovery()";

    const ask = (host: Machine) =>
      host
        .exec("runuser", "-u", "postgres", "--", "psql", "-XAt", `--port=${port}`, "-c", query)
        .catch(String);

    if (await operator.attempt("start", "postgresql@.service.njk", ...settings, timeout)) {
      await claim(site, "start", async () => {
        const primaries = (await Promise.all(hosts.map(ask))).filter((path) =>
          path.includes(`/${set}-data/`),
        );
        return primaries.length === 1 ? undefined : `${set} has ${primaries.length} primaries`;
      });
    } else if (!isClash) {
      const { stdout } = await operator.ask("journal", `${set}@*`, "--lines=8");
      site.report("stuck", `a second replica set on another port does not start:\n${stdout}`);
    }

    await awaitStandbys(site);
    await changePrimary(turn);
    await awaitStandbys(site);
    await operator.expect("destroy", `${set}@*`, `--timeout=${2 * patienceS}`);

    for (const host of hosts) {
      await operator.on(host, "sh", "-c", `rm -rf ${mountPoint(site.setup)}/${set}-data*`);
    }
  });

export const servers: readonly Step[] = [
  step("promote-standby", async (turn) => {
    const { site, choice } = turn;
    await psql(site, otherHost(turn), "SELECT pg_promote(false)");
    await pause(site, choice.between(0.5, 7));
    await changePrimary(turn, { mayWait: true });
  }),
  pgCtl("pg_ctl-stop", anyHost, "stop"),
  pgCtl("pg_ctl-restart", anyHost, "restart"),
  pgCtl("pg_ctl-promote", otherHost, "promote"),
  pgCtl("pg_ctl-start", anyHost, "stop", "start"),
  step("hung-server", async (turn, primary) => {
    const { site, choice } = turn;
    const machine = choice.isTrue(0.7) ? primary : otherHost(turn);
    const postmaster = (await machine.exec("head", "-n", "1", `${pgdata(site)}/postmaster.pid`)).trim();
    await site.operator.on(machine, "kill", "-STOP", postmaster);

    // With the postmaster alone, open sessions go on, and only new ones hang.
    if (choice.isTrue(0.6)) {
      await site.operator.on(machine, "sh", "-c", `kill -STOP $(pgrep --parent ${postmaster})`);
    }

    await awaitCommit(site);
    if (machine !== primary) await changePrimary(turn, { mayWait: true });
  }),
  step("isolated-primary", async ({ site }, primary) => {
    const rules = standbysOf(site).map(({ address }) => `to ${address} ipproto tcp sport 5432 blackhole`);
    for (const rule of rules) await site.operator.on(primary, "ip", "rule", "add", ...rule.split(" "));
    await awaitCommit(site);
    for (const rule of rules) await site.operator.on(primary, "ip", "rule", "del", ...rule.split(" "));
  }),
  step("minor-upgrade", async (turn) => {
    const [{ site }, machine] = [turn, anyHost(turn)];
    const inode = () => machine.exec("stat", "-c", "%i", site.program);
    const before = await inode();
    const apt = "apt-get install -y --reinstall --allow-downgrades -o DPkg::Options::=--force-unsafe-io";
    const files = await sharePackages(site);

    await site.operator.on(machine, "env", "DEBIAN_FRONTEND=noninteractive", ...apt.split(" "), ...files);
    if ((await inode()) === before) throw new Error(`apt has not replaced ${site.program}`);
    await changePrimary(turn);
  }),
  secondSet("second-set", 5433),
  secondSet("second-set-same-port", 5432),
];
