// The operator describes a cluster in cluster.toml: its machines, which of them are members, and the common settings.
// This file has the schema of that file, and reads it into a `ClusterFile`. An error names the key and its line.
// example.ts explains every key to users.

import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { homedir } from "node:os";
import { dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import ssh2 from "ssh2";
import { z } from "zod";
import type { FenceView } from "../api/contract/machine.ts";
import { nameOfAddress } from "../core/cluster/machine-names.ts";
import { type FenceDevice, fenceDeviceSchema } from "../core/lease/fence-device.ts";
import { parseHostKey } from "../core/machine/ssh/host-key.ts";
import { parseFailoverDelay, parseSize, parseTimeSpan } from "../core/unit/values.ts";
import { pullPolicies, storageMethods } from "../features/containers/state.ts";
import { isLossLimit, lossLimitForms } from "../features/datasets/options/loss-limit.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { describeFault } from "../util/faults.ts";
import { MIB } from "../util/sizes.ts";
import { readSettings } from "../util/text-file.ts";
import { contains } from "./firewall.ts";
import { parseWithLease } from "./lease.ts";
import { addressIn, deriveAddress, MESH_SUBNET_PATTERN } from "./subnet.ts";
import { lineOfKey } from "./toml-lines.ts";
import { webhookSettings } from "./webhook-settings.ts";

/** The absolute form of a path that is relative to `directory`, or that begins with `~/`. */
export const resolvePath = (directory: string, path: string): string =>
  resolve(directory, path.replace(/^~(?=\/)/, homedir));

/** The metadata of a smaller btrfs leave almost no room for data. */
export const POOL_BYTES_MIN = 512 * MIB;

export type PoolSettings =
  { readonly kind: "file"; readonly bytes: number } | { readonly kind: "device"; readonly path: string };

const sizeFault = 'must be a size of at least 512M, such as "20G"';

/** The key `pool` of cluster.toml. */
const poolSettings = z
  .strictObject({
    size: z
      .string(sizeFault)
      .transform((text) => Math.floor((parseSize(text) ?? 0) / MIB) * MIB)
      .refine((bytes) => bytes >= POOL_BYTES_MIN, sizeFault)
      .optional(),
    device: z
      .string()
      .regex(/^\/dev\/[!-~]+$/, 'must be the path of a block device, such as "/dev/sdb"')
      .optional(),
  })
  .refine(({ size, device }) => (size === undefined) !== (device === undefined), {
    error: "must set exactly one of size and device",
  })
  .transform(
    ({ size, device = "" }): PoolSettings =>
      size === undefined ? { kind: "device", path: device } : { kind: "file", bytes: size },
  );

const written = z.strictObject({
  agent: z.string().optional(),
  command: z.string().optional(),
  set: z.record(z.string(), z.string()).default({}),
  secret: z.record(z.string(), z.string().regex(/^@./, 'must name a file: "@FILE"')).default({}),
  delay_ms: z.int().default(0),
});

/** A fencing device of cluster.toml. Its `secrets` are names of files, as `@FILE`. */
const listedFence = written
  .refine(({ agent, command }) => (agent === undefined) !== (command === undefined), {
    error: "must set exactly one of agent and command",
  })
  .transform(
    ({ agent, command = "", set, secret, delay_ms }): z.input<typeof fenceDeviceSchema> => ({
      run: agent === undefined ? { kind: "command", line: command } : { kind: "agent", name: agent },
      settings: set,
      secrets: secret,
      delayMs: delay_ms,
    }),
  )
  .pipe(fenceDeviceSchema);

/** Reads the secrets of a device from their files. Paths are relative to `directory`. Throws "file-unreadable", "file-not-text". */
export function readDevice(listed: FenceDevice, directory: string): FenceDevice {
  const read = ([key, file]: readonly [string, string]) => {
    const path = resolvePath(directory, file.slice(1));
    try {
      return [key, readSettings(path).replace(/\r?\n$/, "")];
    } catch (cause) {
      if (cause instanceof FlotillaError) throw cause;

      throw new FlotillaError("file-unreadable", `cannot read the secret file: ${describeError(cause)}`, {
        at: path,
      });
    }
  };

  return { ...listed, secrets: Object.fromEntries(Object.entries(listed.secrets).map(read)) };
}

/** Whether the cluster has another device for the machine. Secrets are not compared, because the cluster does not show them. */
export function isOtherFence(listed: FenceDevice, known: FenceView | null | undefined): boolean {
  const keyOf = ({ run, settings, secrets, delayMs }: FenceView) => [
    run,
    settings,
    new Set(secrets),
    delayMs,
  ];

  const shown = { ...listed, secrets: Object.keys(listed.secrets) };
  return !known || !isDeepStrictEqual(keyOf(shown), keyOf(known));
}

/** With more members every change is slower, and failures are not less likely. */
const membersMax = 5;
const machinesMax = 200;

const port = z.int().min(1).max(65_535);
const user = z.string().regex(/^[a-z_][a-z0-9_.-]*\$?$/i, "is not a valid user name");

const memberName = z
  .string()
  .regex(/^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/, "must be up to 63 letters, digits, '.', '_' and '-'");

const packages = z
  .array(z.string().regex(/^[a-zA-Z0-9][\w.+-]*$/, "is not a valid package name"))
  .default([]);

const hostKey = z
  .string()
  .refine(
    (line) => !(ssh2.utils.parseKey(line) instanceof Error),
    "must be an SSH public key, such as ssh-ed25519 AAAA...",
  )
  .transform((line) => parseHostKey(line).line);

/** Writes an IPv6 address as Node prints it, because certificates are compared by that text. */
const canonical = (address: string): string =>
  isIP(address) === 6 && !address.includes("%")
    ? new URL(`http://[${address}]`).hostname.slice(1, -1)
    : address;

const address = z
  .string()
  .regex(/^[a-zA-Z0-9][a-zA-Z0-9.:_%-]*$|^[a-fA-F0-9:]+$/, "is not a valid IP address or host name")
  .transform(canonical);

const listed = z
  .strictObject({
    /** Where the cluster reaches the machine. */
    address,
    /** Where the operator reaches it, if not at `address`. */
    public_address: address.optional(),
    /** The `Host` of ~/.ssh/config whose keys and proxy the operator's login uses. */
    ssh_host: z
      .string()
      .regex(/^[^\s@-][^\s@]*$/, "must be a Host of ~/.ssh/config")
      .optional(),
    /** For messages. A member's Raft id and certificate contain it. */
    name: memberName.optional(),
    port: port.optional(),
    user: user.optional(),
    member: z.boolean().optional(),
    witness: z.boolean().default(false),
    metadata: z.record(z.string().regex(/^[^=\s,]+$/), z.string()).default({}),
    /** In addition to those of all machines. */
    packages,
    /** The host key that the machine must show. Without it known_hosts or a person decides. */
    host_key: hostKey.optional(),
    /** How far its clock may run from true time, in parts per million, as the operator states it. */
    clock_ppm: z.int().min(0).max(200_000).optional(),
    /** Its fencing device. Without it the cluster's setting stays. */
    fence: listedFence.optional(),
    /** Replaces the pool of all machines. */
    pool: poolSettings.optional(),
  })
  .refine(({ witness, member }) => !witness || member !== false, {
    path: ["member"],
    error: "must not be false, because a witness is a member",
  })
  .refine(({ witness, pool }) => !witness || !pool, {
    path: ["pool"],
    error: "must not be set, because a witness holds no data",
  })
  .transform(({ member, witness, host_key, clock_ppm, public_address, ssh_host, ...machine }) => ({
    ...machine,
    ...(ssh_host !== undefined && { sshHost: ssh_host }),
    ...(public_address !== undefined &&
      public_address !== machine.address && { publicAddress: public_address }),
    name: machine.name ?? nameOfAddress(machine.address),
    isMember: member ?? witness,
    ...(witness && { isWitness: true }),
    hostKey: host_key,
    clockPpm: clock_ppm,
  }));

/** A time span as in a unit file, or a number of seconds. */
const failoverDelayMs = z
  .union([z.string(), z.number()])
  .transform((value) => (parseFailoverDelay(String(value)) ?? -1) * 1000)
  .refine((ms) => ms >= 0, 'must be a time of at most 1h, such as "30s", or "infinity"');

const poolInterval = z
  .union([z.string(), z.number()])
  .transform((value) => (parseTimeSpan(String(value)) ?? 0) / 1000)
  .refine(
    (seconds) => Number.isInteger(seconds) && seconds >= 1 && seconds <= 60,
    'must be 1 to 60 whole seconds, such as "10s"',
  )
  .transform((seconds) => `${seconds}s`);

const lossLimitFault = `must be ${lossLimitForms}`;

const lossLimit = z
  .union([z.string(), z.number()], lossLimitFault)
  .transform(String)
  .refine(isLossLimit, lossLimitFault);

const reserveFault = 'must be a size such as "320M", or "0"';

const meshFault = 'must be a private IPv4 subnet of 16 bits, such as "10.77.0.0/16"';

/** A table that gives only the machine's public address, as in a cluster without a mesh, gets an address in the mesh. */
function withMeshAddress<Machine extends { readonly address: string; readonly publicAddress?: string }>(
  machine: Machine,
  subnet: string | undefined,
): Machine {
  const { address, publicAddress } = machine;
  if (subnet === undefined || publicAddress !== undefined || contains(subnet, address)) {
    return machine;
  }

  return { ...machine, address: deriveAddress(subnet, address), publicAddress: address };
}

const schema = z
  .strictObject({
    name: z.string().regex(/^[a-zA-Z0-9][a-zA-Z0-9-]{0,62}$/, "must contain only letters, digits and '-'"),
    /** Members speak Raft on this port, and serve the API on the next one. */
    member_port: port.max(65_534).default(7400),
    packages,
    pool: poolSettings.optional(),
    pool_interval: poolInterval.optional(),
    max_data_loss: lossLimit.optional(),
    transfer_rate: z
      .string()
      .regex(/^([1-9]\d{0,3}Mbit|unlimited)$/, 'must be "1Mbit" to "9999Mbit", or "unlimited"')
      .optional(),
    memory_reserve: z
      .string(reserveFault)
      .transform((text) => parseSize(text) ?? -1)
      .refine((bytes) => bytes === 0 || bytes >= MIB, reserveFault)
      .transform((bytes) => `${Math.ceil(bytes / MIB)}M`)
      .optional(),
    earlyoom: z.boolean().optional(),
    mesh: z.string(meshFault).regex(MESH_SUBNET_PATTERN, meshFault).optional(),
    /** Without a mesh it has no effect. `wantsFilter` has the default. */
    mesh_filter: z.boolean().optional(),
    private_network: z.boolean().optional(),
    storage: z.enum(storageMethods).optional(),
    pull_policy: z.enum(pullPolicies).optional(),
    /** `identity`: the private key of the operator. Without it the agent or the usual files count. */
    ssh: z
      .strictObject({
        user: user.default("root"),
        port: port.default(22),
        identity: z.string().optional(),
        jump: z
          .string()
          .regex(/^[^\s,-][^\s,]*$/, "must be one host, as [USER@]HOST[:PORT]")
          .optional(),
      })
      .prefault({}),
    /** The same as `[api]` of flotillad.toml. */
    api: z
      .strictObject({
        rate: z.int().min(1).optional(),
        connections: z.int().min(1).optional(),
        http_port: port.optional(),
      })
      .default({}),
    lease: z
      .strictObject({
        ttl_ms: z.int().optional(),
        grace_ms: z.int().optional(),
        failover_delay: failoverDelayMs.optional(),
      })
      .default({}),
    /** Members answer DNS on this port, with these settings of `[dns]` of flotillad.toml. Without it they do not. */
    dns: z
      .strictObject({
        port: port.default(53),
        zone: z.string().optional(),
        rate: z.int().min(1).optional(),
        resolved: z.boolean().optional(),
      })
      .optional(),
    webhook: webhookSettings.optional(),
    machine: z.array(listed).min(1, "must list at least one machine").max(machinesMax),
  })
  .transform(({ member_port: memberPort, ssh, lease, machine: machines, ...more }) => ({
    ...more,
    memberPort,
    identityFile: ssh.identity,
    ...(ssh.jump !== undefined && { jump: ssh.jump }),
    lease: {
      ttlMs: lease.ttl_ms,
      graceMs: lease.grace_ms,
      ...(lease.failover_delay !== undefined && { failoverDelayMs: lease.failover_delay }),
    },
    machines: machines.map((each) => ({
      ...withMeshAddress(each, more.mesh),
      port: each.port ?? ssh.port,
      user: each.user ?? ssh.user,
    })),
  }));

/** The contents of cluster.toml. Paths in it are relative to its `directory`. */
export type ClusterFile = Readonly<z.infer<typeof schema>> & { readonly directory: string };

/** One machine as the operator describes it. */
export type ListedMachine = Readonly<ClusterFile["machines"][number]>;

/** Where the operator, or the jump host, reaches the machine. */
export const operatorAddress = ({ address, publicAddress }: ListedMachine): string =>
  publicAddress ?? address;

export const listedPackages = (file: ClusterFile, machine: ListedMachine): string[] => [
  ...new Set([...file.packages, ...machine.packages]),
];

/** Reads cluster.toml. Throws "cluster-file-unreadable" or "cluster-file-invalid", which name the file and the key. */
export function readClusterFile(path: string): ClusterFile {
  if (!existsSync(path)) {
    throw new FlotillaError("cluster-file-unreadable", "file not found", {
      at: path,
      hint: "run flotillactl init HOST... to write one, or flotillactl bootstrap --example to print an example",
    });
  }

  let text: string;
  let written: unknown;
  try {
    text = readSettings(path);
    written = parseWithLease(text);
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("cluster-file-unreadable", describeError(cause).trim(), { at: path });
  }

  return parseClusterFile(written, path, text);
}

/** Checks the parsed file. With `text`, each fault names its line. Throws "cluster-file-invalid". */
export function parseClusterFile(written: unknown, path: string, text?: string): ClusterFile {
  const parsed = schema.safeParse(written);

  const lineOf = (key: readonly PropertyKey[]) =>
    text === undefined ? "" : `line ${lineOfKey(text, key)}: `;

  if (!parsed.success) {
    throw invalid(
      parsed.error.issues.flatMap((fault) =>
        fault.code === "unrecognized_keys"
          ? fault.keys.map((key) => lineOf([...fault.path, key]) + describeUnknownKey(fault, key))
          : lineOf(fault.path) + describeFault(fault),
      ),
      path,
    );
  }

  const faults = faultsAmong(parsed.data.machines);
  if (faults.length > 0) throw invalid(faults, path);

  const meshFaults = faultsInMesh(parsed.data.mesh, parsed.data.machines);
  if (meshFaults.length > 0) {
    throw invalid(
      meshFaults.map(({ index, fault }) => `${lineOf(["machine", index, "address"])}machine.${fault}`),
      path,
      "with a mesh, address is the machine's address in it, and public_address the one at which the other machines and this host reach it; see docs/guides/mesh.md",
    );
  }

  // On the machine itself its own name often means 127.0.1.1, and on this host it may mean the public address.
  const named = parsed.data.machines.flatMap(({ isMember, address }, index) =>
    isMember && isIP(address) === 0 ? [{ address, line: lineOf(["machine", index, "address"]) }] : [],
  );
  if (named[0]) {
    throw invalid(
      named.map(
        ({ address, line }) =>
          `${line}machine.address: a member requires an IP address, but "${address}" is a host name`,
      ),
      path,
      `write address = "IP", with the address at which the other machines reach the member (\`hostname -I\` lists its addresses); to connect to it by name from this host, add public_address = "${named[0].address}"`,
    );
  }

  const directory = dirname(resolve(path));
  const { identityFile } = parsed.data;
  return { ...parsed.data, directory, identityFile: identityFile && findIdentity(directory, identityFile) };
}

/** TOML gives a line that was appended to the file to its last table. */
function describeUnknownKey(fault: z.core.$ZodIssue, key: string): string {
  const advice = Object.hasOwn(schema.in.shape, key)
    ? " (it belongs at the top, before the first table)"
    : "";
  return describeFault({ ...fault, message: `Unrecognized key: "${key}"${advice}` });
}

/** The key beside the cluster file, or else the one in the current directory. */
function findIdentity(directory: string, path: string): string {
  const [beside, here] = [resolvePath(directory, path), resolvePath(".", path)];
  return !existsSync(beside) && existsSync(here) ? here : beside;
}

function faultsAmong(machines: readonly ListedMachine[]): string[] {
  const members = machines.filter(({ isMember }) => isMember);
  const count =
    members.length >= 1 && members.length <= membersMax
      ? []
      : [`machine: 1 to ${membersMax} machines must have "member = true", found ${members.length}`];

  const twice = (what: string, of: (machine: ListedMachine) => string): string[] => {
    const all = machines.map(of);
    const repeated = new Set(all.filter((value, i) => all.indexOf(value) !== i));
    return [...repeated].map((value) => `machine.${what}: ${value} is listed more than once`);
  };

  return [
    ...count,
    ...(machines.every(({ isWitness }) => isWitness)
      ? ["machine: all machines are witnesses, so no unit could run"]
      : []),
    ...twice("name", ({ name }) => name),
    ...twice("address", ({ address, port }) => `${address} port ${port}`),
  ];
}

function faultsInMesh(
  subnet: string | undefined,
  machines: readonly ListedMachine[],
): { readonly index: number; readonly fault: string }[] {
  if (subnet === undefined) {
    return [];
  }

  const faultOf = ({ address, publicAddress }: ListedMachine, index: number): string | undefined => {
    const earlier = machines.slice(0, index);
    if (!contains(subnet, address) || [0, 65_535].some((number) => address === addressIn(subnet, number))) {
      return `address: ${address} is not a host's address in the mesh ${subnet}`;
    }

    if (publicAddress === undefined || contains(subnet, publicAddress)) {
      return `public_address: must be set, and lie outside the mesh ${subnet}`;
    }

    if (earlier.some((other) => other.address === address)) {
      return `address: ${address} is listed more than once`;
    }

    if (earlier.some((other) => other.publicAddress === publicAddress)) {
      return `public_address: ${publicAddress} is listed more than once, but each machine of a mesh needs its own`;
    }

    return undefined;
  };

  return machines.flatMap((machine, index) => {
    const fault = faultOf(machine, index);
    return fault === undefined ? [] : [{ index, fault }];
  });
}

const invalid = (
  faults: readonly string[],
  path: string,
  hint = "run flotillactl bootstrap --example to print an example that explains every key",
): FlotillaError =>
  new FlotillaError("cluster-file-invalid", faults.join("; "), {
    at: path,
    hint,
  });
