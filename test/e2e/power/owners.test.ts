import { test } from "uvu";
import * as assert from "uvu/assert";
import { areAllReady, openCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// A package's service, whose user has other IDs on each machine.

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });

for (const [index, machine] of rig.machines.entries()) {
  await machine.exec(
    "sh",
    "-ec",
    `groupadd -g 60${index} calendar; useradd -r -u 50${index} -g calendar calendar`,
  );

  await machine.sync();
}

await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 20000\n");
const cluster = openCluster(rig, 240_000);
const { expect, home } = cluster;
const { write, output } = commandsOn(cluster);

const unit = write(
  "calendar.service",
  ...["[Service]", "User=calendar", "WorkingDirectory=/var/lib/calendar", "ExecStart=/bin/sleep infinity"],
  ...["[X-Flotilla]", "Data=/var/lib/calendar", "DataStandby=yes", "DataInterval=1h", "FailoverDelay=0"],
);

const expectOwnData = async () =>
  assert.is(
    await output("exec", "calendar", "sh", "-c", "cat own/entry; stat -c %U:%G . own/entry other"),
    "meeting\nroot:calendar\ncalendar:calendar\ndaemon:root\n",
  );

test("after a failover, the service owns its files, and only those", async () => {
  await expect("start", unit);
  const first = await home("calendar.service");
  await first.exec(
    "sh",
    "-ec",
    `cd /var/lib/calendar; umask 077; mkdir own; echo meeting >own/entry; touch other
    chown -R calendar: own; chown daemon other; chown root:calendar .`,
  );

  await expect("backup", "run", "calendar");
  await output("run", "calendar", "sh", "-c", "echo late >own/late");
  await first.vanish();

  await waitUntil(180_000, "the service runs again", async () => {
    const others = rig.machines.filter((machine) => machine !== first);
    const states = others.map((machine) =>
      machine.exec("systemctl", "show", "-P", "ActiveState", "calendar"),
    );
    return (await Promise.all(states)).some((state) => state.trim() === "active");
  });

  await expectOwnData();
  await first.boot();

  // No snapshot has this write, so only the sync of run has kept it.
  await waitUntil(60_000, "the former machine has the write of run", async () =>
    (await first.exec("sh", "-c", "find /var/lib/flotilla-pool -name late -exec cat {} + || true")).includes(
      "late",
    ),
  );
});

test("a further move keeps the owners right", async () => {
  await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));
  await expect("move", "calendar").catch(async (error) => {
    for (const machine of rig.machines) {
      console.error(machine.name, await machine.exec("journalctl", "--since=-90s", "--lines=300"));
    }

    throw error;
  });
  await expectOwnData();
});

test.run();
