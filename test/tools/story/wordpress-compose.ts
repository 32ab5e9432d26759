import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { appendFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { ReadyAnswer } from "../../../src/features/readiness/routes/contract.ts";
import { failsOver } from "../../../src/features/readiness/routes.ts";
import { poolPackages } from "../../e2e/fixtures/pool.ts";
import { openReader } from "../docs/reader.ts";
import { areAllReady, type Cluster, openCluster } from "../rig/cluster.ts";
import { buildContainerRoot, buildRepository } from "../rig/image.ts";
import { installPackages } from "../rig/install.ts";
import { prepareBootstrap } from "../rig/operator.ts";
import { hostPodman, openContainerRig, podmanPackages, useOwnPodmanStorage } from "../rig/podman.ts";
import type { Rig } from "../rig/rig.ts";
import { openBareRig } from "./bare.ts";
import { startAuthor } from "./blog-client.ts";
import type { Outcome } from "./main.ts";
import { headline, say, show, until } from "./telling.ts";

// WordPress and MariaDB from one Compose file, with default settings and a sidecar that keeps crashing, through a
// release, a slow migration, a firewall reload, a move, power cuts and a restore.

const PROJECT = "blog.service";
const SIDECAR = "blog-exporter.service";

/** The limit that the story gives to init. */
const MAX_LOSS_S = 300;

/** Each step begins with posts that no snapshot has yet. */
const POSTS_BETWEEN_STEPS = 10;
const RECOVERY_MS = 240_000;

async function prepareDirectory(rig: Rig, directory: string, password: string): Promise<void> {
  cpSync(new URL("wordpress-compose", import.meta.url), directory, { recursive: true });
  writeFileSync(`${directory}/.env`, `DB_PASSWORD=${randomUUID()}\nAPI_PASSWORD=${password}\n`);
  for (const machine of rig.machines) await machine.exec("apt-get", "update");

  const logins = rig.machines.map(({ address }) => `${rig.login.user}@${address}`).join(" ");
  const init = `flotillactl --ssh-identity-file ${rig.keyFile} init ${logins} --max-data-loss 5min --yes`;
  say(`$ ${init}`);
  say(await (await openReader(rig)).run({ at: "init", text: `cd ${directory}; ${init}` }));

  // The rig's client expects this name.
  const file = `${directory}/cluster.toml`;
  writeFileSync(file, readFileSync(file, "utf8").replace(/^name = .*/m, 'name = "rig"'));
}

/** `ready` fails for as long as the sidecar crashes, so the details of its answer decide then. */
async function isProtected(cluster: Cluster): Promise<boolean> {
  const { code, stdout } = await cluster.ctl(["ready", "--json"]);
  if (code === 0 || stdout === "") return code === 0;

  const { machines, failing }: ReadyAnswer = JSON.parse(stdout);
  const group = machines.flatMap(({ groups }) => groups).find(({ units }) => units.includes(PROJECT));
  return failing.length === 1 && failing[0]?.unit === SIDECAR && group !== undefined && failsOver(group);
}

export async function play(): Promise<Outcome> {
  headline("Three machines with nothing but systemd and sshd, and a base image from Debian's packages");
  await installPackages(say, [hostPodman]);

  const root = await buildContainerRoot(say, ["wordpress", "mariadb-server"]);
  const repository = await buildRepository("trixie", [...podmanPackages, ...poolPackages]);
  const rig = await openBareRig(repository, openContainerRig);
  useOwnPodmanStorage(rig);

  execFileSync("bash", [
    "-o",
    "pipefail",
    "-c",
    'tar -C "$0" -c . | podman import -q - localhost/debian-wordpress',
    root,
  ]);

  const directory = `${rig.directory}/operator`;

  // WordPress drops all but letters and digits from an application password.
  const password = randomUUID().replaceAll("-", "");
  const cluster = openCluster(rig, 600_000);
  const run = (...args: string[]) => show(cluster, directory, ...args);

  headline("Three commands");
  await prepareDirectory(rig, directory, password);
  say(readFileSync(`${directory}/compose.yaml`, "utf8"));

  await prepareBootstrap(rig, `${directory}/cluster.toml`, cluster.ctl, {
    heedsWarnings: true,
    isFromInit: true,
  });

  await run("bootstrap", `${directory}/cluster.toml`, "--yes");
  await run("apply", directory);

  const author = startAuthor(rig.machines, password);

  const untilPublished = () => {
    const goal = author.count() + POSTS_BETWEEN_STEPS;
    return until("posts are published", () => author.count() >= goal, RECOVERY_MS).catch((error) => {
      throw new Error(`${error.message}: ${author.lastError()}`);
    });
  };

  const untilProtected = () => until("the project would survive", () => isProtected(cluster), RECOVERY_MS);

  let inconsistent = 0;

  /** `lossS` is the time from the first post that was lost to the beginning of the step. */
  const measure = async (title: string, act: () => Promise<unknown>) => {
    await untilProtected();
    await untilPublished();
    headline(title);

    const beganMs = Date.now();
    await act();
    await untilPublished();

    const { lost, stored, ...found } = await author.audit();
    inconsistent += found.inconsistent;

    const pauseS = author.longestPauseMs(beganMs) / 1000;
    say(
      `No post for ${pauseS.toFixed(1)} s; ${lost.length} posts lost; ${found.inconsistent} of ${stored} lack their upload`,
    );
    return { lost, pauseS, lossS: Math.max(0, beganMs - (lost[0]?.acknowledgedMs ?? beganMs)) / 1000 };
  };

  const startOfDatabase = async () =>
    (await cluster.home(PROJECT)).exec("podman", "inspect", "--format={{.State.StartedAt}}", "blog-db");

  const firstStart = await startOfDatabase();

  const publish = (version: number) => {
    writeFileSync(`${directory}/wordpress/release.txt`, `${version}\n`);
    return run("apply", directory);
  };

  const release = await measure("A release of WordPress", () => publish(2));
  const migration = await measure("A release that migrates for two minutes", () => publish(3));
  const reloadCommand = rig.profile.includes("firewall") ? "ufw reload" : "systemctl restart nftables";

  const reload = await measure("A reload of the firewall", async () =>
    (await cluster.home(PROJECT)).exec(...reloadCommand.split(" ")),
  );

  const sidecar = await measure("A new sidecar, which keeps crashing", async () => {
    appendFileSync(`${directory}/.env`, "COMPOSE_PROFILES=monitoring\n");

    // The exit status depends on whether the sidecar has crashed by then.
    const { stdout, stderr } = await cluster.ctl(["apply", directory]);
    say(stdout + stderr);
    if (!(await cluster.unit(SIDECAR))) throw new Error("the sidecar was not submitted");
  });

  if ((await startOfDatabase()) !== firstStart) throw new Error("the database was restarted");

  const move = await measure("A move", () => run("move", PROJECT));
  const planned = [release, migration, reload, sidecar, move];
  const cuts: (typeof move)[] = [];

  for (let left = [...rig.machines]; left.length > 0;) {
    const home = await cluster.home(PROJECT);
    const victim = left.find(({ name }) => name === home.name) ?? left[0]!;
    left = left.filter((machine) => machine !== victim);

    if (victim.name !== home.name) {
      planned.push(await measure(`A move to ${victim.name}`, () => run("move", PROJECT, victim.name)));
    }

    cuts.push(await measure(`The power of ${victim.name} is cut`, () => victim.vanish()));
    const started = await startOfDatabase();
    await victim.boot();
    await until(`${victim.name} is back`, () => areAllReady(cluster), RECOVERY_MS);
    await untilProtected();
    if ((await startOfDatabase()) !== started) throw new Error("the database moved on after its failover");
  }

  const savedMs = Date.now();
  await run("backup", "run", PROJECT);

  const snapshot = JSON.parse(await cluster.expect("backup", "list", PROJECT, "--json")).snapshots.at(-1).id;
  await sleep(1_000);

  const restore = await measure("A restore", () =>
    run("backup", "restore", PROJECT, "--snapshot", snapshot, "--yes"),
  );
  if (restore.lost.length === 0) throw new Error("the restore did not return to the snapshot");
  if ((await author.release()) !== "3") throw new Error("an earlier release runs again");

  await author.stop();
  await run("list-units");
  await rig.down();

  const lost = [
    ...planned.flatMap(({ lost }) => lost),
    ...restore.lost.filter(({ acknowledgedMs }) => acknowledgedMs < savedMs),
  ];

  const list = (all: readonly number[]) => all.map((seconds) => seconds.toFixed(1)).join(",");
  const figures = [
    `posts=${author.count()} release=${list([release.pauseS])} move=${list([move.pauseS])}`,
    `migration=${list([migration.pauseS])} firewall=${list([reload.pauseS])}`,
    `power_cuts=${list(cuts.map(({ pauseS }) => pauseS))} data_loss=${list(cuts.map(({ lossS }) => lossS))}`,
    `max_data_loss=${MAX_LOSS_S} lost_in_planned=${lost.length} inconsistent=${inconsistent}`,
  ];

  const isOk = lost.length === 0 && inconsistent === 0 && cuts.every(({ lossS }) => lossS <= MAX_LOSS_S);
  return { isOk, figures: figures.join(" ") };
}
