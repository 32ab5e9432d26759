import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { poolDirectory } from "../../../src/features/datasets/options/data.ts";
import { engineFile } from "../../../src/features/sync-volumes/scripts.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { until } from "../../tools/story/telling.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// A hypervisor's backup of a worker with Debian 12's kernel and qemu-guest-agent 7.2.

const rig = await openTestRig(import.meta.url, {
  ...{ machines: 2, releases: ["bookworm"], kernels: ["debian"] },
  packages: [...poolPackages, "qemu-guest-agent", "drbd-utils", "xfsprogs"],
});

const [worker] = rig.machines;
const LIMIT_MS = 120_000;
const VOLUME = "/var/lib/flotilla-sync/db.service";
const shell = (script, ...args) => worker.exec("bash", "-ec", script, ...args);

// The agent listens on a socket instead of the hypervisor's serial port.
await shell(
  'echo "$0" >/etc/systemd/system/qemu-guest-agent.service; systemctl daemon-reload; systemctl start qemu-guest-agent',
  "[Service]\nExecStart=/usr/sbin/qemu-ga -m unix-listen -p /run/agent.sock",
);

const cluster = await bootstrapWithPool(rig, "512M", "private_network = true\n[lease]\nttl_ms = 30000\n");

const BACKUP = `$| = 1; $SIG{ALRM} = sub { print "no answer"; exit }; alarm 30;
my $agent = IO::Socket::UNIX->new("/run/agent.sock") or die;
for (qw(freeze thaw)) { print $agent qq({"execute": "guest-fsfreeze-$_"}\\n); print scalar <$agent> }`;

/** Unsynced data make the freeze write to the file below. */
const backUp = (...directories) =>
  shell('for d; do seq 50000 >$d/data; done; perl -MIO::Socket::UNIX -e "$0"', BACKUP, ...directories);

test("the freeze and the thaw complete, with the pool and a synchronous volume", async () => {
  const { path, text } = engineFile();
  await shell('printf %s "$1" >$0', path, text);

  const order = Object.entries({
    ...{
      epoch: 1,
      mode: "create",
      bytes: 2 ** 29,
      unit: "db.service",
      number: 7,
      copy: "c1",
      role: "primary",
    },
    ...{ address: worker.address, mount: "yes", secret: "5ec2e7", encrypted: "no", record: btoa("{}") },
  });

  const apply = () =>
    shell('bash $0 apply db.service <<<"$1"', path, order.map((pair) => pair.join(" ")).join("\n"));

  await until("the volume is mounted", async () => (await apply()).includes("mount yes"), LIMIT_MS);

  // Podman does this with its storage. It makes the root file system the newest mount.
  await shell("mount --bind /opt /opt");

  // On this kernel a loop device's direct writes pass a frozen file system. Buffered ones wait, as both kinds do on 6.12.
  await shell("for loop in $(losetup -nO NAME); do losetup --direct-io=off $loop; done");

  assert.match(await backUp(poolDirectory, VOLUME), /^\{"return": \d+\}\n\{"return": 3\}\n$/);

  for (const directory of [poolDirectory, VOLUME]) {
    assert.is(
      await shell("echo thawed >>$0/data; sync $0/data; tail -n 2 $0/data", directory),
      "50000\nthawed\n",
    );
  }
});

test("without the hook the machine hangs, and the cluster reports that until the disk is thawed", async () => {
  const status = async () => (await cluster.ctl(["cluster", "status"])).stdout;
  await shell("rm /etc/qemu/qemu-ga.conf /run/agent.sock; systemctl restart qemu-guest-agent");
  await shell("until [ -S /run/agent.sock ]; do sleep 1; done");
  assert.is(await backUp(poolDirectory, VOLUME), "no answer");

  await until("the report", async () => /disk of m1 is frozen.*--unfreeze/s.test(await status()), LIMIT_MS);

  // The agent would continue with its freeze.
  await shell("systemctl kill -s KILL qemu-guest-agent; fsfreeze --unfreeze /");
  await until(
    "the report has ended",
    async () => /2 of 2/.test(await status()) && !/frozen/.test(await status()),
    LIMIT_MS,
  );
});

test.run();
