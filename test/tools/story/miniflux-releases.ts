import { randomUUID } from "node:crypto";
import { appendFileSync, copyFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { sqlOn, untilInSync } from "../../e2e/fixtures/replica-set.ts";
import {
  issueCertificate,
  openSite,
  problemsOf,
  type Sample,
  startLoad,
} from "../../e2e/fixtures/web-load.ts";
import { type Cluster, openCluster } from "../rig/cluster.ts";
import { command } from "../rig/command.ts";
import { buildRepository } from "../rig/image.ts";
import { installPackages } from "../rig/install.ts";
import { allowPorts, bracketed, onRigNetwork, prepareBootstrap } from "../rig/operator.ts";
import { checkout } from "../rig/release.ts";
import type { Rig } from "../rig/rig.ts";
import { openBareRig } from "./bare.ts";
import type { Outcome } from "./main.ts";
import { headline, say, show, until } from "./telling.ts";

// docs/examples/miniflux on bare machines, under load, through releases, reboots and power cuts.

const HOST = "news.example.org";
const REQUESTS_PER_S = 50;
const WRITE_EVERY = 10;
const AIM_S = 17;

/** A request that takes longer counts towards an outage, even if it succeeds. */
const SLOW_MS = 2_000;

/** Bad requests that are further apart belong to separate outages. */
const QUIET_MS = 3_000;

/** The migration succeeds, but the server does not start. */
const BROKEN_RELEASE = '#!/bin/sh\n[ "$1" ]\n';

/** Copies the example, and adds what docs/examples/README.md asks of the reader. Returns the CA's certificate. */
function prepareDirectory(rig: Rig, directory: string, repository: string): string {
  const database = bracketed(onRigNetwork(rig, "192.0.2.50"));
  cpSync(`${checkout}/docs/examples/miniflux`, directory, { recursive: true });

  const edit = (file: string, change: (text: string) => string) =>
    writeFileSync(`${directory}/${file}`, change(readFileSync(`${directory}/${file}`, "utf8")));

  for (const file of ["cluster.toml", "flotilla.toml"]) edit(file, (text) => onRigNetwork(rig, text));
  edit("cluster.toml", (text) => text.replace('"news"', `"rig"\nssh.identity = "${rig.keyFile}"`));
  command("dpkg-deb", "--extract", `${repository}/miniflux.deb`, `${rig.directory}/package`);
  copyFileSync(`${rig.directory}/package/usr/bin/miniflux`, `${directory}/miniflux`);

  const password = randomUUID();
  writeFileSync(`${directory}/miniflux.password`, `${password}\n`);

  writeFileSync(
    `${directory}/miniflux.env`,
    `DATABASE_URL=postgres://miniflux:${password}@${database}/miniflux?sslmode=disable&connect_timeout=2
DATABASE_MIN_CONNS=20\nADMIN_USERNAME=admin\nADMIN_PASSWORD=${password}\n`,
  );

  return issueCertificate(directory, HOST);
}

/** Every request needs the database: /healthcheck queries it, and the others create categories. An API key avoids bcrypt. */
async function startClient(cluster: Cluster, ca: string) {
  const token = randomUUID();
  const { primary } = await untilInSync(cluster);
  await sqlOn(
    primary.host,
    "\\connect miniflux",
    `INSERT INTO api_keys (user_id, token, description) SELECT id, '${token}', 'load' FROM users`,
  );

  const addresses = cluster.rig.machines.map(({ address }) => address);
  const ask = openSite({ url: `https://${HOST}`, addresses, ca, headers: { "x-auth-token": token } });
  const acknowledged: string[] = [];
  const write = (title: string) => ask("/v1/categories", { title }).then(() => acknowledged.push(title));

  const load = startLoad(REQUESTS_PER_S, (number) =>
    number % WRITE_EVERY ? ask("/healthcheck") : write(`${number}`),
  );

  const audit = async () => {
    const stored: { title: string }[] = JSON.parse((await ask("/v1/categories")).body);
    const titles = new Set(stored.map(({ title }) => title));
    return { acknowledged: acknowledged.length, lost: acknowledged.filter((one) => !titles.has(one)).length };
  };

  return { ...load, audit };
}

/** The lengths of the periods in which requests failed or were slow, in seconds. */
function outagesOf(samples: readonly Sample[]): number[] {
  const periods: { fromMs: number; untilMs: number }[] = [];
  for (const { sentMs } of samples.filter(({ problem, tookMs }) => problem || tookMs > SLOW_MS)) {
    const last = periods.at(-1);
    if (last && sentMs - last.untilMs < QUIET_MS) last.untilMs = sentMs;
    else periods.push({ fromMs: sentMs, untilMs: sentMs });
  }

  return periods.map(({ fromMs, untilMs }) => (untilMs - fromMs + 1000 / REQUESTS_PER_S) / 1000);
}

/** The longest time without a successful answer, in seconds. Requests that wait for the end of an outage do not hide it here. */
function longestSilence(samples: readonly Sample[]): number {
  const times = samples.flatMap(({ problem, sentMs, tookMs }) => (problem ? [] : sentMs + tookMs));
  times.sort((a, b) => a - b);
  return Math.max(...times.map((time, index) => time - (times[index - 1] ?? time))) / 1000;
}

/** Throws unless all three replicas run this program, as their machines' kernels report it. */
async function expectRelease({ rig }: Cluster, checksum: string): Promise<void> {
  const script = "for pid in $(pgrep -x miniflux); do sha256sum </proc/$pid/exe; done";
  const found = (await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-c", script)))).join("");
  if (found !== `${checksum}  -\n`.repeat(3)) {
    throw new Error(`expected three of ${checksum}, found:\n${found}`);
  }
}

async function untilHealthy(cluster: Cluster): Promise<void> {
  await untilInSync(cluster);
  await until(
    "the cluster is healthy",
    async () => (await cluster.ctl(["cluster", "status", "--check"])).code === 0,
  );
}

export async function play(): Promise<Outcome> {
  headline("Three machines with nothing but systemd and sshd");
  await installPackages(say);

  const repository = await buildRepository("trixie", ["postgresql", "caddy", "miniflux"]);
  const rig = await openBareRig(repository);
  const directory = `${rig.directory}/operator`;
  const program = `${directory}/miniflux`;
  const checksum = () => command("sha256sum", program).slice(0, 64);
  const ca = prepareDirectory(rig, directory, repository);
  const cluster = openCluster(rig, 600_000);
  const run = (...args: string[]) => show(cluster, directory, ...args);

  headline("Two commands");
  await prepareBootstrap(rig, `${directory}/cluster.toml`, cluster.ctl, { heedsWarnings: true });
  await allowPorts(rig, "5432,8081:8083");
  await run("bootstrap", `${directory}/cluster.toml`, "--yes");
  await run("apply", directory);
  await run("list-units", "--fields", "unit,machine-name,active,sub,role");

  const client = await startClient(cluster, ca);
  let requests = 0;

  const measure = async (title: string, act: () => Promise<unknown>) => {
    headline(title);
    await act();
    await sleep(1_000);

    const samples = await client.take();
    const [problems, outages] = [problemsOf(samples), outagesOf(samples)];
    requests += samples.length;

    const lengths = outages.map((seconds) => `${seconds.toFixed(1)} s`).join(", ") || "none";
    say(`${problems.length} of ${samples.length} requests failed; outages: ${lengths}`);
    for (const problem of new Set(problems)) say(`  ${problem}`);

    const total = outages.reduce((sum, seconds) => sum + seconds, 0);
    return {
      failed: problems.length,
      costS: outages.length > 0 ? Math.max(total, longestSilence(samples)) : 0,
    };
  };

  const first = checksum();
  appendFileSync(program, "release 2");

  const [second, secondProgram] = [checksum(), readFileSync(program)];
  const changes = [
    await measure("A release", () => run("apply", directory).then(() => expectRelease(cluster, second))),
    await measure("A release that does not start", async () => {
      writeFileSync(program, BROKEN_RELEASE);
      const { code, stderr } = await cluster.ctl(["apply", directory]);
      say(`$ flotillactl apply .\n${stderr}`);
      if (code !== 1) throw new Error(`apply exited with ${code}`);

      await expectRelease(cluster, second);
      writeFileSync(program, secondProgram);
      await run("apply", directory);
    }),
    await measure("A rollback", () =>
      run("rollback", "web@.service").then(() => expectRelease(cluster, first)),
    ),
    await measure("The nightly job, started by hand", () => run("start", "cleanup.service")),
  ];

  const reboot = await measure("A rolling reboot", async () => {
    await run("machine", "reboot", "--rolling");
    await untilHealthy(cluster);
  });

  const cuts: number[] = [];
  for (const victim of rig.machines) {
    const { costS } = await measure(`The power of ${victim.name} is cut for 15 s`, async () => {
      const [{ primary }, leader] = [await untilInSync(cluster), await cluster.leader()];
      say(`The primary is on ${primary.host.name}, and the leader on ${leader.name}`);
      await victim.vanish();
      await sleep(15_000);
      await victim.boot();
      await untilHealthy(cluster);
    });

    cuts.push(costS);
  }

  client.stop();
  await client.take();
  await expectRelease(cluster, first);

  const { acknowledged, lost } = await client.audit();
  await rig.down();

  const failed = changes.reduce((sum, change) => sum + change.failed, 0);
  const list = (all: readonly number[]) => all.map((seconds) => seconds.toFixed(1)).join(",");
  if (Math.max(...cuts) > AIM_S) say(`A power cut cost more than the aim of ${AIM_S} s`);

  const figures = `requests=${requests} failed_in_releases=${failed} reboots=${reboot.costS.toFixed(1)} power_cuts=${list(cuts)} aim=${AIM_S}`;
  return {
    isOk: failed === 0 && lost === 0,
    figures: `${figures} acknowledged=${acknowledged} lost_writes=${lost}`,
  };
}
