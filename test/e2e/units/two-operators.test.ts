import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { ownConfig } from "../../tools/rig/own-config.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";

// Migrations and services write to a shared log. A migration lasts until the test lets it finish.

skipFileIf(rigAvailable());

const { rig, cluster, old, current, clusterFile } = await openFormerRelease(import.meta.url, [], () =>
  openPodmanRig({ name: "test-operators", machines: 3, packages: ["busybox-static"] }),
);

useOwnPodmanStorage(rig);
await current("bootstrap", clusterFile, "--yes");
const shared = `${rig.storage.directory}/data`;

const image = `mkdir -p /root/i/bin; cd /root/i; cp /usr/bin/busybox bin; ln -s busybox bin/sh; ln -s busybox bin/sleep
  tar -cf /srv/nas/data/root.tar .`;

await rig.machines[0]!.exec("sh", "-ec", image);

function filesOf(kind: string, version: number): Record<string, string | Buffer> {
  const log = (what: string) => `echo ${what}${version} >>/srv/nas/data/${kind}`;
  const migrate = `${log("begin")}; until [ -e /srv/nas/data/${kind}${version} ]; do sleep 1; done; ${log("end")}`;
  const serve = `${log("serve")}; exec sleep 9999`;

  const container =
    "build: image, stop_grace_period: 1s, network_mode: host, volumes: [/srv/nas/data:/srv/nas/data]";

  if (kind === "compose") {
    return {
      "image/Dockerfile": "FROM scratch\nADD root.tar /\nENV PATH=/bin\n",
      "image/root.tar": readFileSync(`${shared}/root.tar`),
      "compose.yaml": `name: shop
x-flotilla: { paths: { /srv/nas: shared } }
services:
  migrate: { ${container}, command: [sh, -c, "${migrate}"] }
  web: { ${container}, command: [sh, -c, "${serve}"], depends_on: { migrate: { condition: service_completed_successfully } } }
`,
    };
  }

  return {
    [`${kind}-migrate.service`]: `[Service]\nType=oneshot\nExecStart=/bin/sh -c '${migrate}'\n`,
    [`${kind}${kind === "template" ? "@" : ""}.service`]: `[Service]\nExecStart=/bin/sh -c '${serve}'\n[X-Flotilla]\nAfter=${kind}-migrate.service\nMinHealthyTime=1s\n`,
    "flotilla.toml": kind === "template" ? 'start = ["template@1"]' : "",
  };
}

async function deploy(kind: string) {
  writeFileSync(`${shared}/${kind}`, "");
  let transcript = "";
  const log = () => readFileSync(`${shared}/${kind}`, "utf8").trim().replaceAll("\n", " ");

  const until = (what: string, read: () => string) =>
    waitUntil(90_000, what, async () => read().includes(what)).catch(() =>
      assert.unreachable(`no "${what}": ${log()}\n${transcript}`),
    );

  const finish = (version: number) => writeFileSync(`${shared}/${kind}${version}`, "");

  const checkout = (version: number) => {
    const directory = `${rig.directory}/${kind}${version}`;
    mkdirSync(`${directory}/image`, { recursive: true });

    for (const [name, text] of Object.entries(filesOf(kind, version))) {
      writeFileSync(`${directory}/${name}`, text);
    }

    return directory;
  };

  const apply = (version: number, ...flags: string[]) => {
    const child = spawn(
      process.execPath,
      [flotillactl, "apply", checkout(version), "--timeout=90", ...flags],
      {
        env: { ...process.env, XDG_CONFIG_HOME: ownConfig() },
        stdio: ["ignore", "ignore", "pipe"],
        timeout: 200_000,
        killSignal: "SIGKILL",
      },
    );

    let output = "";
    child.stderr.on("data", (chunk) => {
      output += chunk;
      transcript += `${version}: ${chunk}`;
    });

    const closed = once(child, "close");
    return {
      kill: (signal: NodeJS.Signals) => child.kill(signal),
      migrates: () => until(`begin${version}`, log),
      says: (what: string) => until(what, () => output),
      exits: async (status: number) => assert.is((await closed)[0], status, `${log()}\n${transcript}`),
    };
  };

  finish(1);
  await apply(1).exits(0);
  return { log, finish, checkout, apply };
}

for (const kind of ["plain", "template", "compose"]) {
  test(`${kind}: applies take turns, also after Ctrl-C, and --take-over replaces a migration that hangs`, async () => {
    const { log, finish, apply } = await deploy(kind);
    const second = apply(2);
    await second.migrates();

    const third = apply(3);
    await third.says(`Waiting for the apply of ${rig.directory}/${kind}2`);
    finish(2);
    await second.exits(0);
    await third.migrates();
    third.kill("SIGINT");
    await third.exits(130);

    const fourth = apply(4);
    await fourth.says("Waiting for");
    finish(3);
    await fourth.migrates();
    finish(5);
    await apply(5, "--take-over").exits(0);
    await fourth.exits(1);

    assert.match(
      log(),
      /^begin1 end1 serve1 begin2 end2 serve2 begin3 end3 (serve3 )?begin4 begin5 end5 serve5$/,
    );
  });
}

test("an admission outlasts its leader but not a suspended client, and a client of the latest release still works", async () => {
  const { log, finish, apply, checkout } = await deploy("lost");
  const second = apply(2);
  await second.migrates();
  await (await cluster.leader()).exec("systemctl", "kill", "--signal=KILL", "flotillad");

  const third = apply(3);
  await third.says("Waiting for the apply of");
  second.kill("SIGSTOP");
  await third.says("Waiting for lost-migrate.service");
  for (const version of [2, 3, 4]) finish(version);
  await third.exits(0);
  second.kill("SIGCONT");
  await second.exits(1);
  await old("apply", checkout(4));
  assert.is(log(), "begin1 end1 serve1 begin2 end2 begin3 end3 serve3 begin4 end4 serve4");
});

test.run();
