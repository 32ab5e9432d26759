// Two machines as init sets them up: the loss and the return of each, and the growth by a witness. Clients record their writes.

import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader } from "../../tools/docs/reader.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { stepsOn } from "../fixtures/steps.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const [m1, m2, m3] = rig.machines;
const reader = await openReader(rig);
const clusterFile = `${reader.home}/cluster.toml`;

async function run(
  text: string,
  more: { status?: string; expect?: string; until?: string; on?: string } = {},
) {
  const output = await reader.run({ at: "two-machines", text, ...more });
  if (process.env["FLOTILLA_TRANSCRIPT"]) {
    console.log(`[${Math.round(process.uptime())} s] $ ${text}\n${output}`);
  }

  return output;
}

const statusShows = (until: string) => run("flotillactl cluster status || true", { until });

await run(`flotillactl init ${m1.address} ${m2.address} --max-data-loss 5min --yes`, {
  expect: "bootstrap --rescue",
});

const [settings, first, second] = readFileSync(clusterFile, "utf8")
  .replace(/size = "\d+G"/, 'size = "2G"')
  .split(/(?=^\[\[machine)/m);

function bootstrap(tables: string[], options = "") {
  writeFileSync(clusterFile, settings + tables.join(""));
  return run(
    `${options === "--rescue" ? "echo off | " : ""}flotillactl bootstrap cluster.toml --yes ${options}`,
  );
}

const ports = { left: 7001, right: 7002 };
type Service = keyof typeof ports;

const redis = (on: Machine, service: Service, ...words: string[]) =>
  on.exec("timeout", "10", "redis-cli", "-e", "-p", String(ports[service]), ...words);

const acknowledged: Record<Service, string[]> = { left: [], right: [] };

async function write(on: Machine, service: Service) {
  const value = String(acknowledged[service].length);
  await redis(on, service, "RPUSH", "writes", value);
  acknowledged[service].push(value);
}

async function expectWrites(on: Machine, service: Service) {
  await run(`redis-cli -p ${ports[service]} PING || true`, { on: on.name, until: "PONG" });
  assert.equal(
    (await redis(on, service, "LRANGE", "writes", "0", "-1")).trim().split("\n"),
    acknowledged[service],
  );
}

/** During `work`, one process of the service must acknowledge every write. */
async function undisturbed(on: Machine, service: Service, work: () => Promise<unknown>) {
  const invocation = () => on.exec("systemctl", "show", "-P", "InvocationID", service);
  const before = await invocation();
  let isDone = false;

  const client = async () => {
    for (; !isDone; await setTimeout(1_000)) await write(on, service);
  };

  await Promise.all([
    client(),
    work().finally(() => {
      isDone = true;
    }),
  ]);

  assert.is(await invocation(), before);
  await expectWrites(on, service);
}

const replicate = (service: Service) =>
  run(`flotillactl backup run ${service} && echo saved`, { until: "^saved" });

const untilRetired = ({ name }: Machine) =>
  run("systemctl show -P ExecMainStatus flotillad", { on: name, until: "^78" });

await bootstrap([first, second]);

for (const [name, port] of Object.entries(ports)) {
  writeFileSync(
    `${reader.home}/${name}.service`,
    `[Service]
Type=notify
StateDirectory=${name}
ExecStart=/usr/bin/redis-server --port ${port} --dir /var/lib/${name} --appendonly yes --supervised systemd
[X-Flotilla]
Data=/var/lib/${name}
DataStandby=yes
MaxDataLoss=${name === "left" ? "1h" : "0"}
`,
  );
}

await run(
  "flotillactl machine drain m2; flotillactl start left.service right.service; flotillactl machine undrain m2",
);

await replicate("right");
await run("flotillactl move right.service m2");

const step = stepsOn(rig);

step("the second machine keeps its service without the first, and takes over the other", async () => {
  await write(m1, "left");
  await replicate("left");

  await undisturbed(m2, "right", async () => {
    await m1.vanish();

    // Longer than the lease and the default failover delay.
    await setTimeout(40_000);
    await bootstrap([second], "--rescue");
    await expectWrites(m2, "left");
    await write(m2, "left");
  });
});

step("the lost member retires when it boots, and bootstrap takes it back", async () => {
  await undisturbed(m2, "right", async () => {
    await m1.boot();
    await untilRetired(m1);
    await statusShows("removed member m1.* has returned");
    await bootstrap([first, second], "--dry-run");
    await bootstrap([first, second]);
    await replicate("left");
    await run("flotillactl move left.service m1");
    await expectWrites(m1, "left");
  });
});

step("a restart of both members and a reboot of one stop nothing on the other", async () => {
  await undisturbed(m1, "left", async () => {
    await undisturbed(m2, "right", () => bootstrap([first, second], "--rotate certificates"));
    await run("flotillactl machine drain m2");
    await m2.reboot();
    await run("flotillactl machine undrain m2", { until: "accepts units" });
    await statusShows("machines +2 of 2");
    await expectWrites(m1, "right");

    await replicate("right");
    await run("flotillactl move right.service m2");
  });
});

step("nothing gives up a machine that the workstation still reaches", async () => {
  await undisturbed(m2, "right", async () => {
    m1.shun(m2);
    m2.shun(m1);
    await statusShows("--rescue");
    writeFileSync(clusterFile, settings + first);

    const refusal = {
      status: "1",
      expect: `m2 answers this host[^]*ssh root@${m2.address} systemctl poweroff`,
    };
    await run("flotillactl bootstrap cluster.toml --rescue --yes", refusal);
    await run("flotillactl uninstall cluster.toml --yes", refusal);
    m1.heal();
    m2.heal();
    await statusShows("machines +2 of 2");
  });
});

step(
  "the rescued cluster stops the copy on a machine that was only cut off, even without its member",
  async () => {
    await replicate("right");
    await undisturbed(m1, "left", async () => {
      await m2.exec("systemctl", "stop", "flotillad");
      m2.partition();
      await statusShows("--rescue");
      await bootstrap([first], "--rescue");
      await run("flotillactl data accept-loss right.service --yes");
      await expectWrites(m1, "right");

      await write(m1, "right");
      assert.match(await redis(m2, "right", "PING"), "PONG");

      m2.heal();

      // An earlier rescue has left a similar event.
      await run("flotillactl events | tac | sed -n '1,/right.service may start without/p'", {
        until: "is adopted; found running: .*right.service",
      });

      await run("systemctl start right || true; pgrep -c redis-server || true", { on: "m2", expect: "^0" });
      await m2.exec("systemctl", "start", "--no-block", "flotillad");
      await untilRetired(m2);
    });
  },
);

step("a witness runs nothing, has no pool, and makes the failover automatic", async () => {
  const witness = `[[machine]]\nname = "m3"\naddress = "${m3.address}"\nwitness = true\n`;
  await undisturbed(m1, "left", () => bootstrap([first, second, witness]));

  writeFileSync(
    `${reader.home}/all.service`,
    "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n",
  );

  await run("flotillactl start all.service");
  await run("systemctl is-active all.service || true", { on: "m2", until: "^active" });
  await run("test ! -e /var/lib/flotilla-pool.img; test ! -e /run/systemd/system/all.service", { on: "m3" });
  await run("flotillactl machine undrain m3", { status: "1", expect: "a witness runs no units" });
  await replicate("left");

  assert.not.match(
    await run("flotillactl list-machines; flotillactl cluster status || true; flotillactl ready || true"),
    "drain",
  );

  await m1.vanish();
  await expectWrites(m2, "left");
});

step("a majority that returns after a rescue retires", async () => {
  await m3.vanish();

  // A power cut of the whole site. The survivor's fence could otherwise reboot it during the rescue, on a busy host.
  await m2.vanish();
  await m2.boot();
  await statusShows("--rescue");
  await bootstrap([second], "--rescue");
  await expectWrites(m2, "left");

  await undisturbed(m2, "left", async () => {
    await Promise.all([m1.boot(), m3.boot()]);
    await Promise.all([m1, m3].map(untilRetired));
  });
  assert.not.match(await m1.exec("journalctl", "-b", "-u", "left", "-u", "right"), "Ready to accept");
});

test.run();
