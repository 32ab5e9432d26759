// Machines with what `init` writes, and services with a client each.
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { parse, stringify } from "smol-toml";
import { hostOf } from "../../../../src/core/raft/address.ts";
import { postgresqlPackages } from "../../../e2e/fixtures/postgresql.ts";
import { sqlOn, TRUST, untilInSync } from "../../../e2e/fixtures/replica-set.ts";
import { type Cluster, openCluster } from "../../rig/cluster.ts";
import { command } from "../../rig/command.ts";
import { installPackages } from "../../rig/install.ts";
import { hasAddress } from "../../rig/operator.ts";
import { ownConfig } from "../../rig/own-config.ts";
import { hostPodman, openPodmanRig, packRedis, useOwnPodmanStorage } from "../../rig/podman.ts";
import { buildCommit, checkout } from "../../rig/release.ts";
import { type Machine, openRig, type Rig } from "../../rig/rig.ts";
import type { Bed } from "../bench.ts";
import { type Protocol, postgresql, redis, startWriter, type Writer } from "./writer.ts";

export interface Site {
  readonly cluster: Cluster;
  readonly members: readonly Machine[];
  /** A machine outside the cluster, if the machines have their own kernels. */
  readonly plain: Machine | undefined;
  readonly services: ReadonlyMap<ServiceName, Writer>;
  /** An unmanaged Redis on each machine. */
  readonly controls: ReadonlyMap<Machine, Writer>;
  readonly ttlMs: number;
  readonly say: Bed["say"];
  /** Runs the client of the measured release. */
  flotillactl(...args: string[]): Promise<string>;
  /** Writes a file in the client's directory. */
  write(file: string, text: string): void;
  close(): Promise<void>;
}

interface Operator extends Pick<Site, "cluster" | "flotillactl" | "write"> {
  readonly release: string;
  read(file: string): string;
}

interface SiteOptions {
  readonly machines: number;
  /** By itself, the Redis of init's example loses up to a second of writes in a power cut, which would hide a loss by Flotilla. */
  readonly syncsEveryWrite: boolean;
  /** Only such machines run out of memory as real ones do. They have no shared storage, and their links cannot be shaped. */
  readonly hasOwnKernels?: boolean;
}

const ports = { shared: 6379, store: 6380, compose: 6381, control: 6390 };
const DURABLE_REDIS = "redis-server --protected-mode no --appendonly yes --appendfsync always";
const COMMAND_LIMIT_MS = 300_000;

const networkOf = ({ networks }: Rig): string => `${networks.privatePrefix}0/${networks.length}`;
const allowing = (rig: Rig, unit: string): string => unit.replace("IPAddressAllow=", `$&${networkOf(rig)} `);

const deployments = {
  "app-redis": async ({ cluster: { rig }, release, write, flotillactl }) => {
    mkdirSync(`${rig.storage.directory}/data`);
    write("app-redis.service", allowing(rig, readFileSync(`${release}/units/app-redis.service`, "utf8")));
    await flotillactl("load", `${release}/units/mnt-data.mount`);
    await flotillactl("start", "./app-redis.service");

    return redis(ports.shared);
  },
  store: async ({ cluster: { rig }, read, write, flotillactl }, { syncsEveryWrite }) => {
    const options = `--port ${ports.store}${syncsEveryWrite ? " --appendfsync always" : ""}`;
    write("app/store.service", allowing(rig, read("app/store.service")).replace("--dir", `${options} $&`));
    await flotillactl("apply", "app");
    return redis(ports.store, read("app/store.env").trim().split("=")[1]);
  },
  compose: async ({ cluster: { rig }, write, flotillactl }) => {
    const image = "localhost/bench-redis";
    useOwnPodmanStorage(rig);
    await packRedis(rig.machines[0], `${rig.storage.mountPoint}/redis.tar`);
    command("podman", "import", "--quiet", `${rig.storage.directory}/redis.tar`, image);

    const service = {
      image,
      command: `${DURABLE_REDIS} --dir /data`,
      restart: "always",
      ports: [`${ports.compose}:6379`],
      volumes: ["data:/data"],
    };

    write("shop/compose.yaml", JSON.stringify({ services: { redis: service }, volumes: { data: {} } }));
    await flotillactl("apply", "shop");
    return redis(ports.compose);
  },
  postgresql: async ({ cluster, write, flotillactl }) => {
    const settings = `name = "db", hba = "pg_hba.conf", clients = ["${networkOf(cluster.rig)}"]`;
    write("db/pg_hba.conf", `${TRUST.join("\n")}\n`);
    write("db/flotilla.toml", `[[render]]\ntemplate = "postgresql@.service"\nset = { ${settings} }\n`);
    await flotillactl("apply", "db");
    await sqlOn((await untilInSync(cluster)).primary.host, "CREATE TABLE records (id int)");

    return postgresql;
  },
} satisfies Record<string, (operator: Operator, options: SiteOptions) => Promise<Protocol>>;

export type ServiceName = keyof typeof deployments;
export const serviceNames = Object.keys(deployments) as ServiceName[];

function createOperator(rig: Rig, commit: string | undefined): Operator {
  const directory = `${rig.directory}/operator`;
  mkdirSync(directory, { recursive: true });

  const release = commit === undefined ? checkout : buildCommit(commit, `${rig.directory}/release`);
  return {
    cluster: openCluster(rig),
    release,
    read: (file) => readFileSync(`${directory}/${file}`, "utf8"),
    write: (file, text) => {
      mkdirSync(dirname(`${directory}/${file}`), { recursive: true });
      writeFileSync(`${directory}/${file}`, text);
    },
    flotillactl: async (...args) => {
      const env = { ...process.env, XDG_CONFIG_HOME: ownConfig() };
      const options = { cwd: directory, env, timeout: COMMAND_LIMIT_MS };
      return (await promisify(execFile)(process.execPath, [`${release}/bin/flotillactl`, ...args], options))
        .stdout;
    },
  };
}

/** Installs the control, and selects CUBIC: distributions use it, but the host's kernel may not. */
async function prepareMachine({ networks }: Rig, machine: Machine): Promise<void> {
  const files = {
    "/etc/systemd/system/control.service": `[Service]
StateDirectory=control
ExecStart=${DURABLE_REDIS} --dir /var/lib/control --port ${ports.control}
[Install]
WantedBy=multi-user.target`,
    "/etc/systemd/network/10-host0.network": `[Route]
Destination=${networks.privatePrefix}0/${networks.length + 1}
TCPCongestionControlAlgorithm=cubic`,
  };

  for (const [path, text] of Object.entries(files)) {
    await machine.exec("sh", "-c", 'echo "$1" >>"$0"', path, text);
  }

  if (machine.kernel === "host") await machine.exec("networkctl", "reload");
  await machine.exec("systemctl", "enable", "--now", "control");
  await machine.sync();
}

async function bootMachines(
  names: readonly ServiceName[],
  { machines, hasOwnKernels }: SiteOptions,
  say: Bed["say"],
): Promise<Rig> {
  const packages = [...(names.includes("postgresql") ? postgresqlPackages : []), "btrfs-progs"];
  const options = { name: `bench-${process.pid}`, machines, packages, say };
  if (hasOwnKernels) {
    const kernels = Array.from({ length: machines + 1 }, () => "own" as const);
    return openRig({
      ...options,
      machines: kernels.length,
      kernels,
      hasNode: true,
      diskGb: 12,
      releases: ["trixie"],
      packages: [...packages, "earlyoom"],
    });
  }

  if (!names.includes("compose")) return openRig(options);
  await installPackages(say, [hostPodman]);
  return openPodmanRig(options);
}

export async function openSite(
  { say, scenario }: Bed,
  names: readonly ServiceName[],
  options: SiteOptions = { machines: 3, syncsEveryWrite: false },
): Promise<Site> {
  const whole = await bootMachines(names, options, say);
  await Promise.all(whole.machines.map((machine) => prepareMachine(whole, machine)));

  const rig = { ...whole, machines: whole.machines.slice(0, options.machines) };
  const plain = whole.machines[options.machines];
  const operator = createOperator(rig, scenario.release);
  const { cluster, flotillactl, read, write } = operator;
  const addresses = rig.machines.map(({ address }) => address);

  const limit = scenario.release === undefined ? ["--max-data-loss", "5min"] : [];
  await flotillactl("--ssh-identity-file", rig.keyFile, "init", ...addresses, ...limit, "--yes");
  const settings = parse(read("cluster.toml"));
  const lease = { ...(settings["lease"] as object), ...(scenario.ttlS && { ttl_ms: scenario.ttlS * 1000 }) };

  // The rig's client expects this name.
  write("cluster.toml", stringify({ ...settings, name: "rig", lease }));
  await flotillactl("bootstrap", "cluster.toml", "--yes");

  const { ttlMs } = JSON.parse(await flotillactl("lease", "--json"));
  say(`${(await flotillactl("--version")).trim()}, with a lease of ${ttlMs} ms`);

  const listed = (await cluster.client().call("GET /v1/members")).members;
  const members = rig.machines.filter((machine) =>
    listed.some((member) => hasAddress(machine, hostOf(member))),
  );

  const protocols: Protocol[] = [];
  for (const name of names) {
    say(`deploying ${name}`);
    protocols.push(await deployments[name](operator, options));
  }

  if (!options.hasOwnKernels) for (const { link } of rig.machines) link.prepare();
  const services = new Map(names.map((name, index) => [name, startWriter(addresses, protocols[index])]));

  const controls = new Map(
    whole.machines.map((machine) => [machine, startWriter([machine.address], redis(ports.control))]),
  );

  const close = (): Promise<void> => {
    for (const writer of [...services.values(), ...controls.values()]) writer.stop();
    return rig.down();
  };

  return { cluster, members, plain, services, controls, ttlMs, say, flotillactl, write, close };
}

export const machineOf = ({ cluster, services }: Site, name: ServiceName): Machine =>
  cluster.rig.machines.find(({ address }) => address === services.get(name)?.host())!;

export async function gatherServices(site: Site, machine: Machine): Promise<void> {
  for (const name of site.services.keys()) {
    if (machineOf(site, name) !== machine) await site.flotillactl("move", name, machine.name);
  }
}
