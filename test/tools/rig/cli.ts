// `just rig ...`: real systemd machines on this host, by hand.

import { spawnSync } from "node:child_process";
import { requireMachines } from "./available.ts";
import { installPackages } from "./install.ts";
import { type LinkShape, perfectLink } from "./link.ts";
import { blackOut } from "./machine.ts";
import { everyMachine, findRig, type Machine, openRig, type Rig, removeRig } from "./rig.ts";
import { stallDisk, throttle } from "./slow.ts";

const USAGE = `usage: just rig COMMAND
Runs systemd machines as containers on this host. Needs root.
  up [N]             create and boot machines m1 to mN (default: 3)
  boot M...          switch machines on
  kill M...          cut the power
  poweroff M...      shut down, bypassing logind; exec M systemctl poweroff lets units move first
  reboot M...        reboot, bypassing logind
  partition M...     drop all traffic but keep the carrier; heal M... reverts this
  unplug M...        remove the carrier; plug M... reverts this
  blackout S [M...]  drop all traffic of these machines (default: all) for S seconds
  link [M...] [K=N...]  shape their links; no setting restores them
                     settings: ${Object.keys(perfectLink).join(" ")}
  freeze M...        pause all processes; thaw M... reverts this
  throttle M S [N]   allow only N cores (default: 0.2) for S seconds
  stall M S          block writes to the root disk for S seconds
  exec M COMMAND...  run a program without using the network
  ssh M [COMMAND...] log in from the host
  run COMMAND...     run a program on the operator's workstation
  status             list machines, addresses and faults
  install            install the Debian packages that the rig needs
  down               remove the machines and their disks
FLOTILLA_RIG=NAME selects the rig (default: rig).
FLOTILLA_RIG_RELEASES="bookworm trixie" assigns these Debian releases in turn (default: the host's).
FLOTILLA_RIG_PROFILE="hardened -latency" gives the machines traits (see docs/internals/testing.md).`;

const name = process.env.FLOTILLA_RIG ?? "rig";
const say = (line: string) => console.error(`rig: ${line}`);

function existing(): Rig {
  const rig = findRig(name);
  if (rig === undefined) throw new Error(`there is no rig ${name}: \`just rig up\` makes it`);
  return rig;
}

function named(rig: Rig, machine: string | undefined): Machine {
  const found = everyMachine(rig).find(({ name }) => name === machine);
  if (found === undefined) {
    throw new Error(
      `machine ${machine ?? "(none)"}: there are ${rig.machines.map(({ name }) => name).join(" ")}`,
    );
  }

  return found;
}

function namedOrAll(names: readonly string[]): readonly Machine[] {
  const rig = existing();
  return names.length === 0 ? rig.machines : names.map((machine) => named(rig, machine));
}

function parseShape(settings: readonly string[]): LinkShape {
  const keys = Object.keys(perfectLink);
  const entries = settings.map((setting) => {
    const [, key = "", value] = /^(\w+)=(\d+(?:\.\d+)?)$/.exec(setting) ?? [];
    if (!keys.includes(key)) {
      throw new Error(`link: ${setting}: expected a number for one of ${keys.join(", ")}`);
    }

    return [key, Number(value)];
  });

  return Object.fromEntries(entries);
}

async function up(count: number): Promise<void> {
  await requireMachines("rig");
  const start = performance.now();
  const found = findRig(name);
  if (found !== undefined && found.machines.length !== count) {
    throw new Error(`rig ${name} has ${found.machines.length} machines; take it down first`);
  }

  const rig = found ?? (await openRig({ name, machines: count, isKept: true, say }));
  await Promise.all(everyMachine(rig).map((machine) => machine.boot()));
  say(`${count} machines answer after ${((performance.now() - start) / 1000).toFixed(1)} s`);
  status(rig);
}

function status(rig: Rig): void {
  for (const machine of everyMachine(rig)) {
    const power = machine.isRunning() ? `on   boot ${machine.bootId() ?? "?"}` : "off";
    const network = machine.isPartitioned() ? "  partitioned" : "";
    console.log(`${machine.name}  ${machine.address}  ${power}${network}`);
  }

  console.log(
    `ssh key ${rig.keyFile}, known hosts ${rig.knownHostsFile}, shared directory ${rig.storage.directory}`,
  );
}

function ssh(rig: Rig, machine: Machine, command: readonly string[]): number {
  const options = ["-i", rig.keyFile, "-o", `UserKnownHostsFile=${rig.knownHostsFile}`];
  const { user, port } = rig.login;
  return runAttached(["ssh", ...options, "-p", `${port}`, `${user}@${machine.address}`, ...command]);
}

const runAttached = ([program = "", ...args]: readonly string[]): number =>
  spawnSync(program, args, { stdio: "inherit" }).status ?? 255;

/** What one machine can be told. */
const actions: Record<string, (machine: Machine) => Promise<void> | void> = {
  boot: (machine) => machine.boot(),
  kill: (machine) => machine.kill(),
  poweroff: (machine) => machine.powerOff(),
  reboot: (machine) => machine.reboot(),
  partition: (machine) => machine.partition(),
  heal: (machine) => machine.heal(),
  unplug: (machine) => machine.unplug(),
  plug: (machine) => machine.plug(),
  freeze: (machine) => machine.freeze(),
  thaw: (machine) => machine.thaw(),
};

async function run(verb: string | undefined, rest: readonly string[]): Promise<number> {
  const action = actions[verb ?? ""];
  if (action !== undefined) {
    const rig = existing();
    if (rest.length === 0) throw new Error(`${verb}: name the machines`);

    await Promise.all(rest.map((machine) => named(rig, machine)).map(action));
    return 0;
  }

  const [machine, ...command] = rest;
  switch (verb) {
    case "up":
      await up(Number(machine ?? 3));
      return 0;
    case "throttle":
    case "stall": {
      const [seconds = 0, cores = 0.2] = command.map(Number);
      if (!(seconds > 0 && cores >= 0.01)) {
        throw new Error(`${verb}: expected seconds above 0, and at least 0.01 cores`);
      }

      // Exit handlers end the fault.
      process.once("SIGINT", () => process.exit(130));
      await (verb === "stall" ? stallDisk : throttle)(named(existing(), machine), seconds, cores);
      return 0;
    }
    case "blackout": {
      const seconds = Number(rest[0]);
      if (!(seconds > 0 && Number.isFinite(seconds))) throw new Error("blackout: expected seconds above 0");

      await blackOut(namedOrAll(rest.slice(1)), seconds);
      return 0;
    }
    case "link": {
      const shape = parseShape(rest.filter((word) => word.includes("=")));
      for (const { link } of namedOrAll(rest.filter((word) => !word.includes("=")))) link.shape(shape);
      return 0;
    }
    case "exec":
      process.stdout.write(await named(existing(), machine).exec(...command));
      return 0;
    case "ssh": {
      const rig = existing();
      return ssh(rig, named(rig, machine), command);
    }
    case "run":
      return runAttached([...existing().workstation, ...rest]);
    case "status":
      status(existing());
      return 0;
    case "install":
      await installPackages(say);
      return 0;
    case "down":
      removeRig(name);
      return 0;
    case undefined:
    case "help":
    case "--help":
    case "-h":
      console.log(USAGE);
      return 0;
    default:
      console.error(USAGE);
      return 2;
  }
}

const [verb, ...rest] = process.argv.slice(2);

try {
  process.exitCode = await run(verb, rest);
} catch (error) {
  say(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
