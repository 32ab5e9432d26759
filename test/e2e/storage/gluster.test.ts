import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { askScript, glusterDriver } from "../../../src/features/volumes/scripts/drivers.ts";
import { parseCopies } from "../../../src/features/volumes/state/replicas.ts";
import { findTemplate } from "../../../src/template/find.ts";
import { renderTemplate } from "../../../src/template/render.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// The templates for GlusterFS by hand, with systemctl alone on three machines that know nothing of Flotilla; and what its
// driver says of the copies there.

const rig = await openTestRig(import.meta.url, {
  machines: 3,
  packages: ["glusterfs-server"],
  binds: [{ from: "/dev/fuse", to: "/dev/fuse", isReadOnly: false }],
});

const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];

const shell = (machine: Machine, script: string, ...args: string[]) =>
  machine.exec("bash", "-c", script, "sh", ...args);

async function put(template: string, settings: Readonly<Record<string, unknown>>): Promise<string> {
  const { name, text } = renderTemplate(await findTemplate(template), settings);
  for (const machine of rig.machines) {
    await shell(
      machine,
      'printf %s "$2" >"/etc/systemd/system/$1"; sync -f /; systemctl daemon-reload',
      name,
      text,
    );
  }

  return name;
}

const ask = (machine: Machine, volume: string, stale = "") => {
  const question = ["copies", "gluster", volume, "mnt-gluster.mount", "15", glusterDriver];
  return shell(machine, askScript, ...question, "", "", "", stale);
};

const copiesOn = async (machine: Machine, stale = "") =>
  parseCopies(await ask(machine, "data", stale))
    .map(({ name, state }) => `${name} ${state}`)
    .join(", ");

test("three machines become its servers, and whichever makes the volume, it is made once", async () => {
  const brick = await put("gluster-brick.service", {});
  const bricks = rig.machines.map(({ name }) => `${name}:/srv/gluster/data`);
  const volume = await put("gluster-volume.service", { bricks, force: true });
  const mount = await put("gluster.mount", { where: "/mnt/gluster" });

  for (const unit of [brick, volume, mount]) {
    assert.is(await shell(m1, 'systemd-analyze verify --man=no "$1" 2>&1', unit), "");
  }

  await Promise.all(rig.machines.map((machine) => machine.exec("systemctl", "start", brick)));
  for (const machine of [m2, m1]) await machine.exec("systemctl", "start", volume);

  const info = await m3.exec("gluster", "volume", "info", "data");
  for (const line of ["Number of Bricks: 1 x 3 = 3", "Status: Started", "client.tcp-user-timeout: 3"]) {
    assert.ok(info.includes(line), info);
  }

  assert.match(info, /^auth\.allow: 127\.0\.0\.1,10\.0\.0\.0\/8,.*,m1,m2,m3$/m);

  await Promise.all(rig.machines.map((machine) => machine.exec("systemctl", "start", mount)));
  await shell(m1, "echo from m1 >/mnt/gluster/here");
  assert.is(await shell(m3, "cat /mnt/gluster/here"), "from m1\n");
});

test("its driver tells of the copies, on every server", async () => {
  for (const machine of rig.machines) {
    assert.is(await copiesOn(machine), "m1 whole, m2 whole, m3 whole", machine.name);
  }

  const none = await ask(m1, "nosuch").then(String, String);
  assert.match(none, "exit 2: Volume nosuch does not exist");
});

// Gluster's own crawl runs on one of the three, chosen by its UUID.
for (const [victim, other] of [
  [m3, m1],
  [m2, m3],
  [m1, m2],
] as const) {
  test(`${victim.name} loses power: its copy is whole only when it has what it missed, and what it had not synced`, async () => {
    const { name } = victim;

    // The journal has the first file, but not its contents, and lacks the second. Gluster records neither as pending.
    await shell(other, "cd /mnt/gluster; mkdir -p $1/before; echo appended >$1/before/a; sleep 2", name);
    await shell(victim, "echo >/root/commit; sync /root/commit");
    await shell(other, "echo created >/mnt/gluster/$1/before/b; sleep 1.5", name);
    await victim.vanish();
    await shell(other, "for i in {1..40}; do echo $i >/mnt/gluster/$1/file-$i; done", name);
    await waitUntil(30_000, "it is missed", async () => (await copiesOn(other)).includes(`${name} away`));
    await victim.boot();
    await victim.exec("systemctl", "start", "mnt-gluster.mount");

    await waitUntil(120_000, "its copy is whole", async () => {
      const copies = await copiesOn(other, name);
      return copies === "m1 whole, m2 whole, m3 whole";
    });

    const contents = await shell(victim, "cd /srv/gluster/data/$1; cat before/* file-40", name);
    assert.is(contents, "appended\ncreated\n40\n");
  });
}

test.run();
