import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { addBtrfsDisks, hasBtrfs, nextCopy } from "../fixtures/local-disks.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// Logins that change while the cluster runs. Each test keeps the changes of the earlier ones.

const scene = await openScene(import.meta.url, "", ["btrfs-progs", "fish", "ufw"]);
const { rig, write, expect, onAll } = scene;
const [m1, m2, m3] = rig.machines;
const sleeper = ["[Service]", "ExecStart=/bin/sleep infinity", "[X-Flotilla]"];
const status = async () => (await scene.ctl(["cluster", "status"])).stdout;

test("a new leader works with noisy logins, fish, four sessions and no forwarding", async () => {
  await expect("lease", "--ttl=10000"); // A busy host must not cause a failover.

  await onAll(`noise='printf Welcome; echo updates >&2'
    sed -i "1i $noise" /root/.bashrc; echo "$noise" >/etc/fish/conf.d/noise.fish`);

  await m2.exec(
    "sh",
    "-c",
    "printf 'MaxSessions 4\nAllowTcpForwarding no\n' >/etc/ssh/sshd_config.d/few.conf",
  );

  await m2.exec("systemctl", "reload", "ssh");
  for (const machine of [m2, m3]) await machine.exec("usermod", "--shell=/usr/bin/fish", "root");
  await onAll("systemctl restart flotillad");
  await scene.untilWhole();

  const onM2 = ["[X-Fleet]", `MachineID=${(await m2.exec("cat", "/etc/machine-id")).trim()}`];
  const mount = [
    "[Mount]",
    "What=tmpfs",
    "Type=tmpfs",
    "Where=/mnt/my-data",
    "[X-Flotilla]",
    "Exclusive=yes",
  ];
  await expect("start", write("mnt-my\\x2ddata.mount", ...mount, ...onM2));
  await expect("start", write("app.service", ...sleeper, "Exclusive=yes", "HealthCheck=tcp:22", ...onM2));

  await waitUntil(30_000, "it is healthy", async () =>
    /\bhealthy\b/.test(await expect("status", "app.service")),
  );
});

test("data are replicated and restored through such logins", async () => {
  if (hasBtrfs()) await addBtrfsDisks(rig);
  for (const directory of ["/var/lib/plain", ...(hasBtrfs() ? ["/srv/local/snapshotted"] : [])]) {
    const name = `${directory.split("/").at(-1)}.service`;
    await expect(
      "start",
      write(name, ...sleeper, `Data=${directory}`, "DataStandby=yes", "DataInterval=10s"),
    );

    const home = await scene.home(name);
    await home.exec("sh", "-c", `mkdir -p ${directory}; echo first >${directory}/file`);

    const standby = await nextCopy(scene, name, 60_000);
    await home.exec("sh", "-c", `echo kept >${directory}/file`);

    const third = rig.machines.find((machine) => machine !== home && machine !== standby);
    await expect("move", name, third.address);
    assert.is(await third.exec("cat", `${directory}/file`), "kept\n");
    await expect("backup", "verify", name);
    await expect("stop", name);
  }
});

test("logins that would fail are a problem while services run, until they are repaired", async () => {
  const started = await startOf(m2, "app.service");
  await m1.exec("sed", "-i", "1i echo Account closed; exit 0", "/root/.bashrc");
  await m2.exec("sh", "-c", "usermod -p '$6$a$b' root; chage -d 1 -M 90 root");

  // Not the directory, which the leader creates again if this machine holds a standby.
  await m3.exec("mv", "/root/.ssh/authorized_keys", "/root/keys");

  const causes = [
    /m1 from .*Account closed/,
    /m2 from .*password has expired/,
    /m3 from .*rejected the SSH key/,
  ];

  await waitUntil(120_000, "all are reported", async () => {
    const text = await status();
    return causes.every((cause) => cause.test(text));
  });

  const { code, stdout } = await scene.ctl(["ready", "--no-look"]);
  assert.is(code, 1);

  for (const cause of causes) assert.match(stdout, cause);
  await m1.exec("sed", "-i", "1d", "/root/.bashrc");
  await m2.exec("chage", "-M", "-1", "root");
  await m3.exec("mv", "/root/keys", "/root/.ssh/authorized_keys");
  await waitUntil(60_000, "none is reported", async () => !/could not log in/.test(await status()));
  assert.is(await startOf(m2, "app.service"), started);
});

test("a machine behind ufw limit returns after its limit has tripped", async () => {
  const leader = await scene.leader();
  const machine = leader === m3 ? m1 : m3;
  const rules = "ufw default allow incoming; ufw limit 22/tcp; ufw --force enable; systemctl enable ufw";

  // A late sshd makes sure that the retries trip the limit.
  const late = `mkdir -p /etc/systemd/system/ssh.service.d
    printf '[Service]\nExecStartPre=/bin/sleep 18\n' >/etc/systemd/system/ssh.service.d/late.conf`;

  await machine.exec(
    "sh",
    "-ec",
    `${rules}; ufw insert 1 allow from ${machine.address.replace(/\d+$/, "1")}; ${late}`,
  );

  await machine.sync();
  await machine.kill();
  machine.switchOn();

  const view = async () =>
    (await scene.client(leader).machines()).machines.find((one) => one.address === machine.address);

  await waitUntil(90_000, "the limit is named", async () => /rate limit/.test((await view()).statusReason));
  await waitUntil(90_000, "it returns", async () => (await view()).status === "ready");
  assert.match(await machine.exec("iptables", "-nvxL", "ufw-user-limit"), /^ *[1-9]\d* +\d+ REJECT/m);
});

test.run();
