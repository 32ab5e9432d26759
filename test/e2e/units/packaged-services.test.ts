// Debian's own services go through a whole life together: adoption, a new configuration, a move, a reinstallation of
// their packages, a power cut, and the way back. A client judges by the data. FLOTILLA_SERVICES selects some of them,
// as in "mosquitto mariadb".

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openReader } from "../../tools/docs/reader.ts";
import { areAllReady, openCluster } from "../../tools/rig/cluster.ts";
import { buildRepository, releasesAsked } from "../../tools/rig/image.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { type DebianService, debianServices } from "../fixtures/debian-services.ts";

skipFileIf(rigAvailable());

const selected = process.env["FLOTILLA_SERVICES"]?.split(/[ ,]+/);
const services = debianServices.filter(({ name }) => selected?.includes(name) ?? true);
assert.is(services.length, (selected ?? debianServices).length, "FLOTILLA_SERVICES names an unknown service");

const packagesOf = (some: readonly DebianService[]): string[] => some.flatMap(({ packages }) => packages);
const packages = packagesOf(services);
const [release = "bookworm"] = releasesAsked();
const repository = await buildRepository(release, [...packagesOf(debianServices), "curl", "btrfs-progs"]);

const rig = await openTestRig(import.meta.url, {
  machines: 3,
  releases: [release],
  binds: [{ from: repository, to: "/srv/packages", isReadOnly: true }],
});

const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];
const cluster = openCluster(rig, 300_000);
const { ctl, expect } = cluster;
const reader = await openReader(rig);
const operate = (text: string) => reader.run({ at: "the workstation", text });
const sh = (machine: Machine, script: string): Promise<string> => machine.exec("bash", "-ec", script);
const apt =
  "DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends -o DPkg::Options::=--force-unsafe-io";
const unitOf = ({ name }: DebianService): string => `${name}.service`;
const directoryOf = ({ name }: DebianService): string => `${rig.directory}/operator/${name}`;
const forAll = <T>(work: (service: DebianService) => Promise<T>): Promise<T[]> =>
  Promise.all(services.map(work));

/** Repeats a command until it succeeds, because a service may need a moment after its start. */
async function eventually(machine: Machine, script: string, limitMs = 40_000): Promise<string> {
  let [output, problem] = ["", ""];
  const attempt = async (): Promise<boolean> => {
    try {
      output = await sh(machine, `sleep 0.3; ${script}`);
      return true;
    } catch (error) {
      problem = String(error);
      return false;
    }
  };

  await waitUntil(limitMs, `${machine.name}: ${script}`, attempt).catch((error) => {
    throw new Error(`${error.message}\n${problem}`);
  });
  return output.trim();
}

/** Runs apt-get with each line of arguments. That may take longer than a command on the rig is allowed to. */
async function runApt(machine: Machine, ...lines: readonly string[]): Promise<void> {
  const script = `{ ${lines.map((line) => `${apt} ${line}`).join(" && ")}; } >/run/apt.log 2>&1; echo $? >/run/apt.status`;
  await machine.exec("rm", "-f", "/run/apt.status");
  await machine.exec("systemd-run", "-q", "-p", "KillMode=process", "sh", "-c", script);

  const status = await eventually(machine, "sleep 1; grep . /run/apt.status", 300_000).catch(String);
  assert.is(status, "0", await sh(machine, "tail /run/apt.log; systemctl list-jobs; ps -efH | cut -c-160"));
}

const tokens = new Map(services.map((service) => [service, [] as string[]]));

/** Reads all that was written so far, and writes more. */
async function expectData(service: DebianService, machine: Machine): Promise<void> {
  const own = tokens.get(service) ?? [];
  await eventually(machine, service.probe, 90_000);
  for (const token of own) await eventually(machine, service.has(token), 10_000);
  own.push(await eventually(machine, service.write(`key${own.length}`)));
}

/** The host sees the processes of all machines. Those of a package's scripts are not in the service's cgroup. */
function watchInstances(): Set<string> {
  const doubled = new Set<string>();
  const read = (path: string): string => {
    try {
      return readFileSync(path, "utf8");
    } catch {
      return ""; // The process has ended.
    }
  };

  setInterval(() => {
    const programs = readdirSync("/proc")
      .filter((name) => /^\d+$/.test(name))
      .map((pid) => ({ pid, program: read(`/proc/${pid}/comm`).trim() }));

    for (const service of services) {
      const ids = programs
        .filter(({ program }) => program === service.program)
        .filter(({ pid }) => read(`/proc/${pid}/cgroup`).includes(`/${unitOf(service)}`))
        .map(({ pid }) => read(`/proc/${pid}/root/etc/machine-id`).trim());
      const hosts = rig.machines.filter(({ machineId }) => ids.includes(machineId));

      if (hosts.length > 0) seenRunning.add(service.name);
      if (hosts.length > 1) doubled.add(`${service.name} on ${hosts.map(({ name }) => name).join(" and ")}`);
    }
  }, 250).unref();

  return doubled;
}

/** Shows that the watch recognizes each service. */
const seenRunning = new Set<string>();
const doubled = watchInstances();

/** The longest time in seconds for which a client on the machine gets no answer during `work`, and how often it fails. */
async function measureOutage(service: DebianService, machine: Machine, work: () => Promise<unknown>) {
  const [file, unit] = [`/run/answers-${service.name}`, `probe-${service.name}`];
  const loop = `while :; do if (${service.probe}) >/dev/null 2>&1; then date +%s.%N; else echo failed; fi; sleep 0.1; done >${file}`;
  await machine.exec("systemd-run", "-q", "--collect", `--unit=${unit}`, "bash", "-c", loop);
  await eventually(machine, `[ -s ${file} ]`);
  await work();

  await eventually(
    machine,
    `before=$(grep -c '^[0-9]' ${file}); sleep 0.5; [ $(grep -c '^[0-9]' ${file}) -gt $before ]`,
  );
  const lines = (await sh(machine, `systemctl stop ${unit}; cat ${file}; rm ${file}`)).trim().split("\n");
  const times = lines.filter((line) => line !== "failed").map(Number);
  const seconds = Math.max(...times.map((time, index) => time - (times[index - 1] ?? time)));
  return { seconds: seconds.toFixed(1), failures: lines.length - times.length };
}

function writeDirectory(service: DebianService, setting: number, more = ""): void {
  const { options } = service;
  const files = {
    [`${unitOf(service)}.d/cluster.conf`]: `${["[X-Flotilla]", ...options, "DataStandby=yes"].join("\n")}\n${more}`,
    [service.file[0]]: service.configuration(setting),
  };

  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${directoryOf(service)}/${name}`), { recursive: true });
    writeFileSync(`${directoryOf(service)}/${name}`, text);
  }
}

async function expectRefusal(args: readonly string[], pattern: RegExp): Promise<void> {
  const { code, stdout, stderr } = await ctl(args);
  assert.ok(code !== 0 && pattern.test(stdout + stderr), `${args.join(" ")}: ${code}\n${stdout}${stderr}`);
}

let hasFailed = false;

/** A step continues with what the previous one has left. */
function step(name: string, work: () => Promise<unknown>): void {
  test(name, async () => {
    assert.not(hasFailed, "an earlier step has failed");
    const beganMs = Date.now();

    try {
      await work();
      assert.equal([...doubled], [], "a second instance has run");
      console.log(`${name}: ${Math.round((Date.now() - beganMs) / 1000)} s`);
    } catch (error) {
      hasFailed = true;
      console.log(error);
      const units = [...services.map(({ name }) => `*${name}*`), "flotillad"].flatMap((unit) => ["-u", unit]);
      for (const machine of rig.machines.filter((one) => one.isRunning())) {
        console.log(await machine.exec("journalctl", "-o", "short-precise", "-n", "50", ...units));
      }

      console.log((await ctl(["list-units"])).stdout);
      throw error;
    }
  });
}

const untilProtected = (): Promise<unknown> =>
  waitUntil(90_000, "the services could fail over", async () => (await ctl(["ready"])).code === 0).catch(() =>
    expect("ready"),
  );

step("the services run from their packages on m1, and a cluster is set up", async () => {
  await Promise.all(
    rig.machines.map((machine, index) =>
      sh(
        machine,
        // The packages' accounts then have other IDs on each machine.
        `for n in $(seq ${index}); do adduser -q --system --group filler$n; done
        rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
        ${apt} update; ${apt} install curl btrfs-progs`,
      ),
    ),
  );

  const install = async (): Promise<void> => {
    await runApt(m1, `install ${packages.join(" ")}`);
    await forAll(async (service) => {
      await m1.exec("sh", "-c", 'printf %s "$1" >"$0"', service.file[1], service.configuration(100));
      await sh(m1, service.setUp);
      await expectData(service, m1);
    });
  };

  await operate(`flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes
    sed -i -E 's/^pool = .*/pool = { size = "4G" }/' cluster.toml`);
  await Promise.all([install(), operate("flotillactl bootstrap cluster.toml --yes")]);

  mkdirSync(`${rig.directory}/operator`);
  symlinkSync(`${reader.home}/harbour.flotilla`, `${rig.directory}/operator/rig.flotilla`);
  await expect("lease", "--ttl", "30000");
});

const [first] = services as [DebianService];

step("a drop-in alone needs the package on every machine", async () => {
  for (const service of services) writeDirectory(service, 100);
  await expectRefusal(
    ["apply", directoryOf(first), "--adopt"],
    new RegExp(`m2.*m3.*add "${first.packages[0]}" to packages`, "s"),
  );

  await operate(
    `sed -i 's/^packages = \\[/&${packages.map((name) => `"${name}", `).join("")}/' cluster.toml`,
  );
  await operate("flotillactl bootstrap cluster.toml --yes");
});

step("an adoption needs consent, and one that fails leaves the original running", async () => {
  await expectRefusal(["apply", directoryOf(first), "--yes"], /adopt .* runs on m1.*--adopt/s);

  const bare = { ...first, options: first.options.slice(0, 1) };
  writeDirectory(bare, 100);
  await expectRefusal(
    ["diff", directoryOf(first)],
    new RegExp(`differs between the machines in ${first.file[1]};`),
  );
  writeDirectory(first, 100);

  // The start of a socket succeeds without its service.
  const service = services.find(({ name }) => name !== "beanstalkd");
  if (!service) return;

  writeDirectory(service, 100, "[Service]\nExecStartPre=/bin/false\nRestart=no\n");
  await expectRefusal(["apply", directoryOf(service), "--adopt"], /as it was before/);
  await expectData(service, m1);
  assert.is(
    await sh(m1, `systemctl is-enabled ${service.name}; ls /usr/local/lib/systemd/system`),
    "enabled\n",
  );
  writeDirectory(service, 100);
});

step("one command adopts each service, with its data", async () => {
  for (const service of services) {
    const apply = () => expect("apply", directoryOf(service), "--adopt");
    const { seconds } = await measureOutage(service, m1, apply);
    console.log(`${service.name}: outage of ${seconds} s at the adoption`);
    await expectData(service, m1);
    await expect("diff", directoryOf(service));
  }
});

step("a new configuration takes effect, by a reload where the unit allows it", () =>
  forAll(async (service) => {
    writeDirectory(service, 200);
    const { seconds, failures } = await measureOutage(service, m1, () =>
      expect("apply", directoryOf(service)),
    );
    console.log(`${service.name}: ${failures} failed requests and a pause of ${seconds} s at the change`);
    if (service.options.includes("ReloadOnChange=yes")) assert.is(failures, 0);
    await eventually(m1, service.uses(200));
    await expectData(service, m1);
  }),
);

step("the services move", async () => {
  await untilProtected();
  await forAll(async (service) => {
    await expect("move", service.name, m2.name);
    await expectData(service, m2);
    await eventually(m2, service.uses(200));
  });
});

step("they survive a reinstallation of their packages on every machine", async () => {
  const names = packages.join(" ");

  // A first installation enables and starts a service, as on a machine that gets the package later.
  await Promise.all([
    runApt(m1, `purge ${names}`, `install ${names}`),
    ...[m2, m3].map((machine) => runApt(machine, `install --reinstall ${names}`)),
  ]);

  await forAll((service) => expectData(service, m2));
});

step("they survive a power cut, and a boot starts none of them", async () => {
  await untilProtected();
  await forAll((service) => expect("backup", "run", service.name));
  await Promise.all(rig.machines.map((machine) => machine.sync()));
  await m2.vanish();

  await forAll(async (service) => {
    const homeOf = () => cluster.home(unitOf(service)).catch(() => m2);
    await waitUntil(240_000, `${service.name} has failed over`, async () => (await homeOf()) !== m2);
    await expectData(service, await homeOf());
  });

  await m2.boot();
  await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));
});

const homes = new Map<DebianService, Machine>();

step("one command hands each service back", () =>
  forAll(async (service) => {
    const home = await cluster.home(unitOf(service));
    homes.set(service, home);
    await expect("destroy", "--keep-running", service.name);
    await expectData(service, home);
    assert.is(await home.exec("cat", service.file[1]), service.configuration(200));
  }),
);

step("after a reboot of every machine, each runs once, with its data and configuration", async () => {
  assert.is(await expect("list-unit-files", "--no-legend"), "");
  await Promise.all(rig.machines.map((machine) => machine.reboot()));
  for (const [service, home] of homes) {
    await expectData(service, home);
    await eventually(home, service.uses(200));
  }

  assert.is(seenRunning.size, services.length);
  await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));
});

step("a service can be adopted again, and uninstall hands it back too", async () => {
  const home = homes.get(first) ?? m1;
  await expect("apply", directoryOf(first), "--adopt");
  await expectData(first, home);

  await operate("flotillactl uninstall cluster.toml --keep-services --yes");
  await home.reboot();
  for (const [service, machine] of homes) await expectData(service, machine);
  for (const machine of rig.machines) assert.is(await sh(machine, "ls /usr/local/lib/systemd/system"), "");
});

test.run();
