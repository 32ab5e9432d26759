// The latest release, or the version in the argument, sets up a cluster with its own init: a mesh, a pool and the example.
// A Compose project runs beside the example. Both are upgraded while clients on other machines write through the mesh.
// An older release is refused, and is then upgraded in two steps.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formats } from "../../../src/core/format.ts";
import { skipFileIf } from "../../needs.ts";
import { latest, releases } from "../../released/release.ts";
import { openReader } from "../../tools/docs/reader.ts";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { meshAddressOf } from "../../tools/rig/operator.ts";
import { hostPodman, openPodmanRig, packRedis, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { currentVersion } from "../../tools/rig/release.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { openFormerRelease, stateLossLimit } from "../fixtures/former-release.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { stepsOn } from "../fixtures/steps.ts";

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);
const former = releases.find(({ version }) => version === process.argv[2]) ?? latest;

const { rig, release, buildLatest } = await openFormerRelease(
  import.meta.url,
  [],
  () => openPodmanRig({ name: "test-upgrade-init", machines: 3, packages: poolPackages, profile: ["mesh"] }),
  former,
);

useOwnPodmanStorage(rig);
const reader = await openReader(rig);
const step = stepsOn(rig);

const clientOf =
  (program: string) =>
  async (words: string, more = {}) => {
    const output = await reader.run({ at: "upgrade-init", text: `${program} ${words}`, ...more });
    if (process.env["FLOTILLA_TRANSCRIPT"]) {
      console.log(`[${Math.round(process.uptime())} s] $ ${program} ${words}\n${output}`);
    }

    return output;
  };

const [old, current] = [clientOf(`${release}/bin/flotillactl`), clientOf(flotillactl)];
const previous = former === latest ? old : clientOf(buildLatest());

const composeFile = `services:
  db:
    build: .
    command: redis-server --dir /data --appendonly yes --protected-mode no
    restart: unless-stopped
    ports: ["6380:6379"]
    volumes: ["data:/data"]
  cache:
    build: .
    command: redis-server --port 6381
    depends_on: [db]
volumes:
  data:
`;

interface Store {
  readonly unit: string;
  readonly port: number;
  readonly environment: string[];
  readonly acknowledged: string[];
}

const example: Store = { unit: "store.service", port: 6379, environment: [], acknowledged: [] };
const project: Store = { unit: "shop.service", port: 6380, environment: [], acknowledged: [] };
const stores = [example, project];

/** Returns a function that sends commands to the store's present machine, from another one. */
async function connectTo({ unit, port, environment }: Store) {
  const home = (await old(`list-units --no-legend --fields machine-name ${unit}`)).trim();
  const other = rig.machines.find(({ name }) => name !== home)!;
  const client = ["timeout", "30", "redis-cli", "-e", "-h", meshAddressOf(home), "-p", String(port)];

  return (...words: string[]) => other.exec("env", ...environment, ...client, ...words);
}

async function expectWrites(store: Store): Promise<void> {
  const redis = await connectTo(store);
  assert.equal((await redis("LRANGE", "writes", "0", "-1")).trim().split("\n"), store.acknowledged);
}

/** The services' and the mesh's processes on each machine, with their start times. */
async function processes(): Promise<string> {
  const lists = await Promise.all(
    rig.machines.map(async (machine) => {
      const lines = (await machine.exec("ps", "-eo", "pid,lstart,args")).split("\n");
      return lines
        .filter((line) => /\d{4} \S*(redis-server|wireguard-go) /.test(line))
        .map((line) => `${machine.name} ${line}`);
    }),
  );

  return lists.flat().join("\n");
}

/** During `work`, every write must be acknowledged, and no process or unit file may change. */
async function undisturbed(work: () => Promise<unknown>): Promise<void> {
  const unitFiles = () => old("list-unit-files '*' 'flotilla-*' --fields=unit,hash,dstate,target");
  const [filesBefore, processesBefore] = [await unitFiles(), await processes()];
  assert.is(processesBefore.match(/redis-server/g)?.length, 3, processesBefore);
  assert.is(processesBefore.match(/wireguard-go/g)?.length, 3, processesBefore);

  const connections = await Promise.all(stores.map(connectTo));
  let isDone = false;

  const clients = stores.map(async ({ acknowledged }, index) => {
    for (; !isDone; await sleep(500)) {
      const value = String(acknowledged.length);
      await connections[index]("RPUSH", "writes", value);
      acknowledged.push(value);
    }
  });

  await Promise.all([
    ...clients,
    work().finally(() => {
      isDone = true;
    }),
  ]);

  assert.is(await processes(), processesBefore);
  assert.is(await unitFiles(), filesBefore);
  for (const store of stores) await expectWrites(store);
}

step(`${former.version} runs the example of its init and a Compose project in a mesh`, async () => {
  await old(`init ${rig.machines.map(({ address }) => address).join(" ")} --yes`);
  assert.match(readFileSync(`${reader.home}/cluster.toml`, "utf8"), /^mesh = /m);
  example.environment.push(readFileSync(`${reader.home}/app/store.env`, "utf8").trim());

  const shop = `${reader.home}/shop`;
  mkdirSync(shop);
  await packRedis(rig.machines[0], "/srv/nas/root.tar");
  writeFileSync(`${shop}/root.tar`, readFileSync(`${rig.storage.directory}/root.tar`));
  writeFileSync(`${shop}/Dockerfile`, "FROM scratch\nADD root.tar /\n");
  writeFileSync(`${shop}/compose.yaml`, composeFile);

  await old("bootstrap cluster.toml --yes");
  await old("apply app");
  await old("apply shop");
});

if (former !== latest) {
  step(
    `bootstrap refuses ${former.version} without a change, and ${latest.version} upgrades it`,
    async () => {
      const installations = () =>
        Promise.all(
          rig.machines.map((machine) =>
            machine.exec(
              "sh",
              "-c",
              "ls -lR --full-time /opt/flotilla /etc/flotilla; systemctl show -p MainPID flotillad",
            ),
          ),
        );

      await undisturbed(async () => {
        const before = await installations();
        await current("bootstrap cluster.toml --yes", { status: 1, expect: latest.commit });
        assert.equal(await installations(), before);
        await previous("bootstrap cluster.toml");
      });
    },
  );
}

step("the upgrade restarts nothing, and every write is acknowledged and kept", async () => {
  await undisturbed(async () => {
    await current("bootstrap cluster.toml", { status: 1, expect: "max_data_loss" });
    stateLossLimit(`${reader.home}/cluster.toml`);
    await current("bootstrap cluster.toml");
    await current("version --server", { until: `^log format ${formats.max} ` });
  });

  const versions = await current("member list --no-legend --fields version");
  assert.equal(versions.trim().split("\n"), Array(3).fill(currentVersion));
});

step("neither client's apply of the unchanged directories changes anything, nor does bootstrap", async () => {
  await undisturbed(async () => {
    for (const client of [current, previous]) {
      for (const directory of ["app", "shop"]) {
        await client(`diff ${directory}`);
        await client(`apply ${directory}`, { expect: "^\\d+ unchanged" });
      }
    }

    await current("bootstrap cluster.toml", { expect: "^unchanged" });
  });
});

step("the writes are on disk, and move with their services", async () => {
  for (const store of stores) {
    await current(`move ${store.unit}`);

    const redis = await connectTo(store);
    await waitUntil(60_000, `${store.unit} answers`, () => redis("PING").then(Boolean, () => false));
    await expectWrites(store);
  }
});

test.run();
