import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import type { UnitView } from "../../../src/api/contract/unit.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { bracketed, hasAddress, prepareBootstrap } from "./operator.ts";
import { ownConfig } from "./own-config.ts";
import { waitUntil } from "./process.ts";
import type { Machine, Rig } from "./rig.ts";

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A cluster on a rig, as `flotillactl bootstrap` made it. */
export interface Cluster {
  readonly rig: Rig;
  /** Runs flotillactl on the host, as a person would; requests go to `via`, or to the first machine that is on. */
  ctl(args: readonly string[], via?: Machine): Promise<CommandResult>;
  /** The same that must succeed; gives its stdout. */
  expect(...args: string[]): Promise<string>;
  client(via?: Machine): Client;
  unit(name: string, via?: Machine): Promise<UnitView | undefined>;
  /** The machine whose member leads. */
  leader(via?: Machine): Promise<Machine>;
  /** The machine where a unit is placed. */
  home(unit: string, via?: Machine): Promise<Machine>;
}

export const flotillactl = fileURLToPath(new URL("../../../bin/flotillactl", import.meta.url));

export const unitFile = (name: string): string =>
  fileURLToPath(new URL(`../../../units/${name}`, import.meta.url));

const COMMAND_LIMIT_MS = 120_000;
const TRANSFER_LIMIT_MS = 60_000;
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

const MEMBERS_MAX = 3;

/** The machines that are members, too. Those with a kernel of their own are slow, and serve only if there are no others. */
export function membersOf({ machines }: Rig): Machine[] {
  const fast = machines.filter(({ kernel }) => kernel === "host");
  return (fast.length > 0 ? fast : machines).slice(0, MEMBERS_MAX);
}

/** Writes a cluster.toml for the rig, and with `metadata`, with `more` in it, and bootstraps it with flotillactl. */
export async function bootstrapCluster(
  rig: Rig,
  onBootstrap: (command: string, result: CommandResult) => void = () => {},
  metadata: Readonly<Record<string, string>> = {},
  more = "",
): Promise<Cluster> {
  const directory = `${rig.directory}/operator`;
  mkdirSync(directory, { recursive: true });

  const file = `${directory}/cluster.toml`;
  writeFileSync(file, clusterFile(rig, metadata, lossLimitLine + more));

  const operate = (args: readonly string[]) => run(args, {}, COMMAND_LIMIT_MS, rig.workstation);
  await prepareBootstrap(rig, file, operate, { heedsWarnings: false });

  const result = await operate(["bootstrap", file, "--yes"]);
  onBootstrap(`flotillactl bootstrap cluster.toml --yes`, result);

  if (result.code !== 0) {
    throw new Error(`bootstrap failed (${result.code}):\n${result.stdout}${result.stderr}`);
  }

  return openCluster(rig);
}

/** The cluster that was bootstrapped on this rig. */
export function openCluster(rig: Rig, limitMs = COMMAND_LIMIT_MS): Cluster {
  const state = `${rig.directory}/operator/rig.flotilla`;
  const files = { ca: `${state}/ca.crt`, cert: `${state}/operator.crt`, key: `${state}/operator.key` };

  const pick = (via: Machine | undefined): Machine => {
    const machine = via ?? membersOf(rig).find((each) => each.isRunning() && !each.isPartitioned());
    if (!machine) throw new Error("no machine is reachable");
    return machine;
  };

  const environment = (via: Machine | undefined) => ({
    FLOTILLACTL_ENDPOINT: `https://${bracketed(pick(via).address)}:7401`,
    FLOTILLACTL_CA_FILE: files.ca,
    FLOTILLACTL_CERT_FILE: files.cert,
    FLOTILLACTL_KEY_FILE: files.key,
  });

  const tls = () => ({ ca: readText(files.ca), cert: readText(files.cert), key: readText(files.key) });

  const client = (via?: Machine): Client =>
    createClient({
      endpoint: { kind: "https", host: pick(via).address, port: 7401, tls: tls() },
      clock: systemClock,
    });

  const byAddress = (address: string): Machine => {
    const machine = rig.machines.find((each) => hasAddress(each, address));
    if (!machine) throw new Error(`no machine at ${address}`);
    return machine;
  };

  const ctl: Cluster["ctl"] = (args, via) =>
    // The workstation may have no route to the members, so it depends on the settings that bootstrap saved.
    rig.workstation.length > 0 && via === undefined
      ? run(args, {}, limitMs, rig.workstation)
      : run(args, environment(via), limitMs);

  const unit: Cluster["unit"] = async (name, via) => (await client(via).units({ names: [name] })).units[0];
  return {
    rig,
    ctl,
    expect: async (...args) => {
      const { code, stdout, stderr } = await ctl(args);
      if (code !== 0) {
        throw new Error(`flotillactl ${args.join(" ")} exited with ${code}:\n${stdout}${stderr}`);
      }

      return stdout;
    },
    client,
    unit,
    leader: async (via) => {
      const { members } = await client(via).call("GET /v1/members");
      const leader = members.find(({ role }) => role === "leader");
      if (!leader) throw new Error("no member leads");

      return byAddress(leader.address.slice(0, leader.address.lastIndexOf(":")).replace(/[[\]]/g, ""));
    },
    home: async (name, via) => {
      const found = await unit(name, via);
      if (!found?.machine) throw new Error(`${name} is placed nowhere`);
      return byAddress(found.machine.address);
    },
  };
}

/** Whether the leader reaches every machine. False while the member that is asked does not answer. */
export const areAllReady = (cluster: Cluster): Promise<boolean> =>
  cluster
    .client()
    .machines()
    .then(
      ({ machines }) =>
        machines.filter(({ status }) => status === "ready").length === cluster.rig.machines.length,
      () => false,
    );

/** Moves leadership to `machine`, or away from it. Returns whether a transfer was necessary. */
export async function setLeading(cluster: Cluster, machine: Machine, isLeading: boolean): Promise<boolean> {
  const isRight = async () => ((await cluster.leader()).name === machine.name) === isLeading;
  if (await isRight()) return false;

  const heir = isLeading ? machine : cluster.rig.machines.find(({ name }) => name !== machine.name);
  await cluster.expect("member", "transfer", heir?.name ?? "");
  await waitUntil(TRANSFER_LIMIT_MS, "leadership has moved", isRight);
  return true;
}

/** Lets services with snapshots fail over. A test of another limit sets MaxDataLoss=. */
export const lossLimitLine = 'max_data_loss = "5min"\n';

export function clusterFile(rig: Rig, metadata: Readonly<Record<string, string>>, top: string): string {
  const more = Object.entries(metadata).map(([key, value]) => `, ${key} = "${value}"`);
  const members = new Set(membersOf(rig).map(({ name }) => name));
  const machines = rig.machines.map(
    ({ name, address, hostKey }) => `
[[machine]]
name = "${name}"
address = "${address}"
member = ${members.has(name)}
host_key = "${hostKey}"
metadata = { host = "${name}"${more.join("")} }
`,
  );

  return `name = "rig"\n\n${top}[ssh]\nuser = "root"\nidentity = "${rig.keyFile}"\n${machines.join("")}`;
}

function run(
  args: readonly string[],
  environment: Readonly<Record<string, string>>,
  limitMs: number,
  prefix: readonly string[] = [],
): Promise<CommandResult> {
  const [program = "", ...words] = [...prefix, process.execPath, flotillactl, ...args];
  const options = {
    env: { ...process.env, NO_COLOR: "1", XDG_CONFIG_HOME: ownConfig(), ...environment },
    timeout: limitMs,
    maxBuffer: OUTPUT_BYTES_MAX,
  };

  return new Promise((resolve) => {
    execFile(program, words, options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : 1;
      resolve({ code, stdout, stderr });
    });
  });
}

const readText = (path: string): string => readFileSync(path, "utf8");
