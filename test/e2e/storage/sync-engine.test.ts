import "../../features.ts";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { engineFile } from "../../../src/features/sync-volumes/scripts.ts";
import { drbdDriver } from "../../../src/features/volumes/scripts/drivers.ts";
import { onDrbdMachines, storedFiles } from "../../released/removed-templates.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { until } from "../../tools/story/telling.ts";

// Drives engine.sh in the leader's place, on real DRBD. Each case begins with a new volume, mirrored from m1 to m2, and a writer.

const rig = await openTestRig(import.meta.url, {
  ...{ machines: 3, diskGb: 8, kernels: ["own", "own", "own"] },
  packages: ["drbd-utils", "xfsprogs"],
});

const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];

const ENGINE = "/run/systemd/system/flotilla-sync.sh";
const MOUNT = "/var/lib/flotilla-sync/db.service";
const MIB = 2 ** 20;
const LIMIT_MS = 90_000;

/** Acknowledges through a directory of the host, which needs no network. */
const WRITER = `use IO::Handle;
open(my $log, ">>", "${MOUNT}/log") or die; open(my $acks, ">>", "/run/rig/acks") or die;
for (my $n = 0; ; $n++) {
  syswrite($log, "\\n$ARGV[0]-$n\\n") && $log->sync or die;
  syswrite($acks, "$ARGV[0]-$n\\n");
  select(undef, undef, undef, 0.05);
}`;

type Report = Readonly<Record<string, string>>;

interface Volume {
  readonly primary: Machine;
  readonly secondary: Machine | undefined;
  readonly mode: "create" | "force" | "alone" | "paired";
  readonly mount: "yes" | "no";
  readonly bytes: number;
  readonly addressOf: (machine: Machine) => string;
}

let epoch = Date.now();
let volume: Volume;

const shell = async (machine: Machine, script: string): Promise<string> =>
  (await machine.exec("bash", "-ec", script)).trim();

const engine = (machine: Machine, args: string): Promise<string> => shell(machine, `bash ${ENGINE} ${args}`);
const copyOf = ({ name }: Machine): string => name.replace("m", "c");
const filesOf = (machine: Machine): string => `/var/lib/flotilla-copies/db.service.${copyOf(machine)}`;
const acksFile = ({ directory }: Machine): string => `${directory}/seen/acks`;

const acksOf = (machine: Machine): string[] =>
  readFileSync(acksFile(machine), "utf8").split("\n").slice(0, -1);

const breakDisk = (machine: Machine) => shell(machine, `chattr +i ${filesOf(machine)}/*.img`);
const repairDisk = (machine: Machine) => shell(machine, `chattr -i ${filesOf(machine)}/*.img`);

function commit(change: Partial<Volume>): void {
  volume = { ...volume, ...change };
  epoch++;
}

async function apply(machine: Machine, overrides: Report = {}): Promise<Report> {
  const { primary, secondary, mode, mount, bytes, addressOf } = volume;
  const peer = machine === primary ? secondary : primary;
  const order = {
    ...{
      epoch,
      mode,
      bytes,
      unit: "db.service",
      number: 7,
      copy: copyOf(machine),
      address: addressOf(machine),
    },
    ...(machine === primary ? { role: "primary", mount } : { role: "secondary", mount: "no" }),
    ...(peer && { peer: addressOf(peer), peer_copy: copyOf(peer) }),
    ...{ secret: "5ec2e7", encrypted: "no", record: btoa(mode), ...overrides },
  };

  const lines = Object.entries(order).map((pair) => pair.join(" "));
  const output = await engine(machine, `apply db.service 2>&1 <<<'${lines.join("\n")}'`);
  assert.not.match(output, ENGINE, output);
  return Object.fromEntries(output.split("\n").map((line) => line.split(/ (.*)/)));
}

const fits = (report: Report, expected: Report): boolean =>
  Object.entries(expected).every(([key, value]) => report[key] === value);

async function expectReport(machine: Machine, expected: Report): Promise<void> {
  const report = await apply(machine);
  assert.ok(fits(report, expected), JSON.stringify({ expected, report }));
}

/** Repeats the orders until the first machine reports this. */
async function converge(machines: readonly Machine[], expected: Report): Promise<void> {
  let reports: Report[] = [];

  const isReached = async (): Promise<boolean> => {
    reports = await Promise.all(machines.map((machine) => apply(machine)));
    return fits(reports[0]!, expected);
  };

  await until(JSON.stringify(expected), isReached, LIMIT_MS).catch((error) => {
    throw new Error(`${error.message}: ${JSON.stringify(reports)}`);
  });
}

async function mirror(): Promise<void> {
  const both = [volume.primary, volume.secondary!];
  const mirrored = { disk: "current", peer_disk: "current", mount: "yes" };
  await converge(both, mirrored);
  commit({ mode: "paired" });
  await converge(both, mirrored);
}

async function untilWriting(machine: Machine): Promise<void> {
  const before = acksOf(machine).length;
  await until(`${machine.name} writes`, () => acksOf(machine).length > before + 5, LIMIT_MS);
}

async function startWriter(machine: Machine): Promise<void> {
  await shell(machine, `systemd-run -q --collect -u writer perl /run/rig/writer.pl ${epoch}`);
  await untilWriting(machine);
}

async function expectSuspended(machine: Machine): Promise<void> {
  await shell(machine, "until grep -q ' s-----' /proc/drbd; do sleep 0.2; done");
  await expectReport(machine, { disk: "current", peer_disk: "unknown", mount: "yes" });

  const before = acksOf(machine).length;
  await sleep(2000);
  assert.is(acksOf(machine).length, before);
}

async function expectNoLoss(machine: Machine, directory = MOUNT): Promise<void> {
  const acknowledged = rig.machines.flatMap(acksOf);
  const stored = new Set((await shell(machine, `cat ${directory}/log`)).split("\n"));
  assert.is(acknowledged.filter((write) => !stored.has(write)).join(" "), "");
}

async function failOver(): Promise<void> {
  commit({ primary: volume.secondary!, secondary: volume.primary, mount: "yes" });
  await expectReport(volume.primary, { disk: "current", role: "secondary", mount: "no" });

  commit({ mode: "alone" });
  await converge([volume.primary], { mount: "yes" });
  await expectNoLoss(volume.primary);
  await startWriter(volume.primary);
}

async function grow(mib: number): Promise<void> {
  commit({ bytes: mib * MIB });
  await converge([m1, m2], { bytes: `${volume.bytes}`, peer_disk: "current" });
}

/** A planned move, which also proves that the secondary has every write. The writer is ended as a foreign process. */
async function swap(): Promise<void> {
  commit({ mount: "no" });
  await converge([volume.primary], { mount: "no", role: "secondary" });
  commit({ primary: volume.secondary!, secondary: volume.primary, mount: "yes" });
  await mirror();
  await expectNoLoss(volume.primary);
}

async function boot(machine: Machine): Promise<void> {
  machine.heal();
  if (!machine.isRunning()) await machine.boot();
  writeFileSync(`${machine.directory}/seen/engine.sh`, engineFile().text);
  writeFileSync(`${machine.directory}/seen/writer.pl`, WRITER);
  await shell(machine, `install /run/rig/engine.sh ${ENGINE}`);
}

async function reset(machine: Machine): Promise<void> {
  await boot(machine);
  const files = filesOf(machine);
  const left = await shell(
    machine,
    `[ ! -d ${files} ] || chattr -R -i ${files}; bash ${ENGINE} stop >&2
    rm -rf ${files} /run/flotilla /var/filler; : >/run/rig/acks; dmesg -C; losetup`,
  );
  assert.is(left, "");
}

function scenario(name: string, body: () => Promise<void>): void {
  test(name, async () => {
    try {
      await Promise.all(rig.machines.map(reset));
      const addressOf = ({ address }: Machine): string => address;
      commit({ primary: m1, secondary: m2, mode: "create", mount: "yes", bytes: 512 * MIB, addressOf });
      await mirror();
      await startWriter(m1);
      await body();
    } catch (error) {
      for (const machine of rig.machines.filter((one) => one.isRunning() && !one.isPartitioned())) {
        console.log(machine.name, await shell(machine, "dmesg | tail -n 30; cat /proc/drbd").catch(String));
      }

      throw error;
    }
  });
}

scenario("a move ends foreign holders, and keeps the connection and unsynced writes", async () => {
  await shell(
    m1,
    `echo unsynced >${MOUNT}/note; mkdir -p '/srv/a b'; mount --bind ${MOUNT} '/srv/a b'
    systemd-run -q --working-directory='/srv/a b' sleep 999; systemd-run -q unshare --mount sleep 999
    systemctl restart flotilla-sync.service; systemctl start drbd.service; systemctl stop drbd.service
    mountpoint '/srv/a b'; dmesg -C`,
  );

  await untilWriting(m1);
  await swap();
  assert.is(await shell(m2, `cat ${MOUNT}/note`), "unsynced");
  assert.not.match(await shell(m1, "dmesg"), "Connection closed");
});

scenario("the copies also connect by IPv6 addresses, and by names", async () => {
  const ipv6 = ({ name }: Machine): string => `fdf1:18::${name.slice(1)}`;
  const hostName = ({ name }: Machine): string => `${name}.example.test`;
  const hosts = [m1, m2].map((machine) => `${ipv6(machine)} ${hostName(machine)}`).join("\n");

  for (const machine of [m1, m2]) {
    await shell(
      machine,
      `read -r _ card _ < <(ip -o address show to ${machine.address})
      ip address add ${ipv6(machine)}/64 dev "$card" nodad; echo '${hosts}' >>/etc/hosts`,
    );
  }

  for (const addressOf of [ipv6, hostName]) {
    commit({ mode: "alone", addressOf });
    await mirror();
    assert.match(await shell(m1, "drbdsetup show"), `ipv6 [${ipv6(m2)}]`);
    await untilWriting(m1);
  }

  await swap();
});

scenario("an isolated primary acknowledges nothing, and rejoins after a failover", async () => {
  m1.partition();
  await failOver();
  m1.heal();
  await mirror();
  await swap();
});

scenario("a suspended primary goes down although its unmount keeps failing at once", async () => {
  m2.partition();
  await expectSuspended(m1);

  // With a single try, this guest gives up an unmount as quickly as real hardware does.
  await shell(m1, `grep -q 'tries < 10' ${ENGINE}; sed -i 's/tries < 10/tries < 1/' ${ENGINE}`);
  const before = acksOf(m1).length;
  assert.is(await engine(m1, `down db.service ${epoch}`), `epoch ${epoch}`);
  assert.is(acksOf(m1).length, before);

  m2.heal();
  await mirror();
  await expectNoLoss(m1);
});

scenario("a suspended primary frees its writer when the lease ends, and remains current", async () => {
  await shell(
    m1,
    `mkdir -p /run/flotilla /run/systemd/system/db.service.d; echo 1 >/run/flotilla/valid
    echo Requisite=flotilla-lease.target >/run/systemd/system/db.service.d/zz-flotilla.conf`,
  );

  m2.partition();
  await expectSuspended(m1);

  const before = acksOf(m1).length;
  await shell(m1, ": >/run/flotilla/valid; while systemctl -q is-active writer; do sleep 0.2; done");
  await converge([m1], { disk: "current", role: "secondary", mount: "no" });
  assert.is(acksOf(m1).length, before);

  commit({ mode: "alone" });
  await converge([m1], { mount: "yes" });
  await expectNoLoss(m1);
});

scenario("a primary that only the leader has lost is disconnected", async () => {
  await failOver();
  await mirror();
  await swap();
});

scenario("a disk error on the secondary suspends writes, and that copy is not promoted", async () => {
  await breakDisk(m2);
  await expectSuspended(m1);
  await expectReport(m2, { disk: "failed" });
  assert.match(await shell(m1, "journalctl -u flotilla-sync-event --since -30s"), "Finished");

  await repairDisk(m2);
  await engine(m2, `down db.service ${epoch}`);
  commit({ primary: m2, secondary: m1, mode: "alone" });
  await expectReport(m2, { disk: "unverified", role: "secondary" });

  commit({ primary: m1, secondary: m2 });
  await mirror();
  await untilWriting(m1);
  await swap();
});

scenario("after a disk error, the primary writes through its peer", async () => {
  await breakDisk(m1);
  await converge([m1], { disk: "failed", peer_disk: "current", mount: "yes" });
  await untilWriting(m1);
  await repairDisk(m1);
  await swap();
});

scenario("a lone primary with a disk error is not rolled back from its peer", async () => {
  m2.partition();
  await expectSuspended(m1);

  commit({ mode: "alone" });
  await apply(m1);
  await untilWriting(m1);
  await breakDisk(m1);
  await converge([m1], { disk: "failed", mount: "broken" });
  m2.heal();
  await apply(m2);
  await sleep(3000);
  await expectReport(m1, { peer_disk: "unknown" });

  await repairDisk(m1);
  commit({ mount: "no" });
  await converge([m1, m2], { disk: "current", mount: "no" });
  commit({ mount: "yes" });
  await mirror();
  await swap();
});

scenario("a volume grows, also while alone, and its files have no holes", async () => {
  commit({ bytes: 576 * MIB });
  await apply(m1);
  await converge([m1, m2], { bytes: `${volume.bytes}`, peer_disk: "current" });
  await engine(m2, `down db.service ${epoch}`);
  await expectSuspended(m1);

  commit({ mode: "alone", bytes: 640 * MIB });
  await converge([m1], { bytes: `${volume.bytes}` });
  await mirror();
  assert.match((await apply(m1, { bytes: `${20_000 * MIB}` }))["problem"]!, "no room");

  await untilWriting(m1);
  await shell(m1, `fstrim ${MOUNT} || :`);

  for (const machine of [m1, m2]) {
    assert.ok(512 * Number(await shell(machine, `stat -c %b ${filesOf(machine)}/data.img`)) >= volume.bytes);
  }

  await swap();
});

scenario("a volume that has just grown twice can be mounted after a power cut", async () => {
  // The log must begin after the first growth. A thaw leaves it empty, and a writer would keep its early entries in use.
  await shell(m1, `systemctl stop writer; fsfreeze --freeze ${MOUNT}; fsfreeze --unfreeze ${MOUNT}`);
  await grow(768);

  // XFS spreads directories over its allocation groups, so some are in the new space.
  await shell(m1, `cd ${MOUNT}; for n in {1..8}; do mkdir $n; echo $n >$n/file; sync $n/file; done`);
  await grow(1024);
  await startWriter(m1);

  await m1.vanish();
  await failOver();
  assert.is(await shell(m2, `echo $(cat ${MOUNT}/*/file)`), "1 2 3 4 5 6 7 8");
});

scenario("a volume whose growth was killed during its freeze is thawed", async () => {
  const leaveFrozen = () =>
    shell(m1, `: >/run/flotilla-sync/volumes/db.service/freezer; fsfreeze --freeze ${MOUNT}`);

  await leaveFrozen();
  await grow(768);
  await untilWriting(m1);

  await leaveFrozen();
  await swap();
});

scenario("a volume is frozen only for a growth that closely follows another", async () => {
  // The freeze is too short to be seen, so this engine keeps the trace of it.
  const trace = "/run/flotilla-sync/volumes/db.service/was-frozen";
  await shell(
    m1,
    `rm -f ${trace}; sed -i 's|^  rm "$state/freezer"$|  mv "$state/freezer" ${trace}|' ${ENGINE}`,
  );

  await grow(768);
  await shell(m1, `test ! -e ${trace}`);

  // XFS applies its log by itself every 30 s, which can spare one of these.
  await grow(832);
  await grow(896);
  await shell(m1, `test -e ${trace}`);
});

scenario("a primary that is suspended during the freeze of a growth goes down", async () => {
  // The link must fail after the resize. With no data to flush, the freeze then waits in its last stage, which ignores errors.
  const cut = ": >/run/rig/resized; until [ -e /run/rig/severed ]; do sleep 0.1; done";
  await shell(
    m1,
    `systemctl stop writer; rm -f /run/rig/{resized,severed}
    sed -i -e '/^  ! is_size_stored /d' -e '/no longer mounted at/a sync -f .; ${cut}' ${ENGINE}`,
  );

  commit({ bytes: 768 * MIB });
  await apply(m2);
  await apply(m1);
  await shell(m1, "until [ -e /run/rig/resized ]; do sleep 0.1; done");
  m2.partition();
  writeFileSync(`${m1.directory}/seen/severed`, "");
  await expectSuspended(m1);
  await shell(m1, "test -s /run/flotilla-sync/volumes/db.service/freezer");
  assert.is(await engine(m1, `down db.service ${epoch}`), `epoch ${epoch}`);

  await boot(m1);
  m2.heal();
  await mirror();
  await expectNoLoss(m1);
});

scenario("a suspended primary whose resize hangs does not reconnect to a restarted peer", async () => {
  // The resize must begin while a write is pending, and before DRBD notices the loss of the link.
  const resize = "until [ -e /run/rig/cut ]; do sleep 0.1; done; sleep 0.2; drbdsetup resize 207";
  await shell(m1, `systemd-run -q sh -c '${resize}'`);
  m2.partition();
  writeFileSync(`${m1.directory}/seen/cut`, "");
  await m2.kill();
  await shell(m1, "until ip rule | grep -q prohibit; do sleep 0.5; done");

  const before = acksOf(m1).length;
  await boot(m2);
  await apply(m2);
  await sleep(3000);
  await expectReport(m2, { peer_disk: "unknown" });
  assert.is(acksOf(m1).length, before);

  commit({ mode: "alone" });
  await mirror();
  assert.not.match(await shell(m1, "ip rule"), "prohibit");
  await swap();
});

scenario("a shutdown of the volume never reaches another file system at its path", async () => {
  await shell(m1, `mkdir -p /srv/other; mount --bind /srv/other ${MOUNT}`);
  commit({ primary: m2, secondary: m1, mode: "alone" });
  await expectReport(m1, { role: "primary", mount: "broken" });

  await shell(m1, `touch /srv/other/file; umount ${MOUNT}`);
  await mirror();
  await expectNoLoss(m2);
});

scenario("a third machine replaces the secondary", async () => {
  commit({ mode: "alone", secondary: m3 });
  await mirror();
  assert.match(await engine(m2, "delete db.service c2").catch(String), "is in use");

  await engine(m2, `down db.service ${epoch}`);
  await engine(m2, "delete db.service c2");
  assert.not.match(await engine(m2, "survey"), /^copy/m);
  await swap();
});

scenario("a failover works with a full disk and a full /run", async () => {
  await shell(
    m2,
    "fallocate -l 9G /var/filler || cat /dev/zero >>/var/filler || cat /dev/zero >/run/filler || :",
  );

  commit({ primary: m2, secondary: m1, mode: "alone" });
  await converge([m2], { mount: "yes" }).finally(() => shell(m2, "rm /run/filler"));
  assert.match(await engine(m2, "survey"), btoa("alone"));
  await expectNoLoss(m2);
});

scenario("files are created only where allowed, and formatted once", async () => {
  await engine(m1, `down db.service ${epoch}`);
  commit({ mode: "create", secondary: undefined });
  await converge([m1], { mount: "yes" });
  await expectNoLoss(m1);

  commit({ mode: "paired", secondary: m3 });
  await expectReport(m3, { disk: "missing" });

  commit({ mode: "force", primary: m3, secondary: undefined });
  await expectReport(m3, { disk: "missing" });

  commit({ mode: "create", secondary: m2 });
  await expectReport(m3, { disk: "partial" });

  commit({ mode: "force", secondary: undefined });
  await expectReport(m3, { disk: "partial", role: "secondary" });

  commit({ mode: "create" });
  await converge([m3], { mount: "yes" });
});

scenario("after a power cut, a paired primary needs its peer, and a lone one does not", async () => {
  await Promise.all([m1.vanish(), m2.vanish()]);
  await Promise.all([boot(m1), boot(m2)]);
  assert.match(await engine(m1, "survey"), `c1 down unverified ${volume.bytes} ${btoa("paired")}`);
  assert.equal(await apply(m1, { epoch: `${epoch - 1}`, mode: "force" }), { epoch: `${epoch}` });
  await expectReport(m1, { disk: "unverified", mount: "no" });

  await mirror();
  await startWriter(m1);
  m2.partition();
  await expectSuspended(m1);

  commit({ mode: "alone" });
  await apply(m1);
  await untilWriting(m1);
  await m1.vanish();
  await boot(m1);
  assert.match(await engine(m1, "survey"), "c1 down current");

  await converge([m1], { mount: "yes" });
  m2.heal();
  await mirror();
  await swap();
});

scenario("a suspended primary shuts down, and its copy can be mounted or forced", async () => {
  await shell(m1, "systemctl stop writer");
  m2.partition();
  await expectSuspended(m1);

  await m1.powerOff();
  await boot(m1);
  await shell(m1, `mount -o ro ${filesOf(m1)}/data.img /mnt`);
  await expectNoLoss(m1, "/mnt").finally(() => shell(m1, "umount /mnt"));
  await expectReport(m1, { disk: "unverified", mount: "no" });

  commit({ mode: "force", secondary: undefined });
  await converge([m1], { disk: "current", mount: "yes" });
  await expectNoLoss(m1);
});

scenario(
  "a resource that is set up by hand works beside a volume, with its secret and its driver",
  async () => {
    const { "drbd-db.service": text } = storedFiles("drbd", {
      ...onDrbdMachines([m1, m2]),
      "%t/flotilla-files/%n/db.secret": "/etc/own.secret",
      " db": " own",
      ".db.held": ".own.held",
    });

    for (const machine of [m1, m2]) {
      writeFileSync(`${machine.directory}/seen/drbd-own.service`, text);
      await shell(
        machine,
        `cp /run/rig/drbd-own.service /run/systemd/system; echo ${machine.name} >/etc/own.secret
      drbdmeta --force 0 v08 /dev/ubdb internal create-md; systemctl start drbd-own`,
      );
    }

    await shell(m1, "until dmesg | grep -q 'own: Authentication of peer failed'; do sleep 0.5; done");
    await shell(m1, "systemctl stop drbd-own");
    await shell(m2, "echo m1 >/etc/own.secret; systemctl restart drbd-own");

    await shell(
      m1,
      `systemctl start drbd-own; drbdsetup wait-connect 0; drbdsetup new-current-uuid 0 --clear-bitmap; drbdadm primary own`,
    );

    // As after a disk error: the primary writes alone, and then fails.
    await shell(m2, "drbdsetup detach 0 --force");
    await shell(m1, "echo acknowledged | dd of=/dev/drbd0 conv=fsync");
    await shell(m2, "systemctl stop drbd-own");
    await shell(m1, "systemctl stop drbd-own");
    writeFileSync(`${m2.directory}/seen/driver.sh`, drbdDriver);

    const attach = "mkdir -p /run/flotilla-volumes; bash /run/rig/driver.sh attach own";
    assert.match(await shell(m2, attach).catch(String), "may lack acknowledged writes");
    assert.is(await shell(m2, `drbdadm primary own; ${attach}; drbdadm down own`), "/dev/drbd0");

    for (const machine of [m1, m2]) await shell(machine, "rm /etc/drbd.d/own.res");
    await untilWriting(m1);
  },
);

test.after(() => rig.down());
test.run();
