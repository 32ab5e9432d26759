// Three machines, and the cluster that `init --yes` proposes for them. Only the lease is longer, because a busy host must
// not cause a failover.
import { appendFileSync, mkdirSync, symlinkSync } from "node:fs";
import { poolPackages } from "../../e2e/fixtures/pool.ts";
import { type Cluster, openCluster } from "../rig/cluster.ts";
import { openPodmanRig, packRedis, useOwnPodmanStorage } from "../rig/podman.ts";
import { buildCommit, checkout } from "../rig/release.ts";
import type { Rig } from "../rig/rig.ts";
import { start } from "../rig/run-client.ts";
import { IMAGE } from "./files.ts";
import type { Command } from "./judge.ts";

/** Longer than any command's own timeout. */
const COMMAND_LIMIT_MS = 900_000;

export interface Site {
  readonly rig: Rig;
  readonly ttlMs: number;
  /** For questions about placements and copies. */
  readonly cluster: Cluster;
  /** Runs the client in the operator's directory, which is the current one. */
  flotillactl(...args: string[]): Promise<Command>;
}

/** A package's user gets the next free IDs, which depend on what the machine installed before. */
async function varyUsers({ machines }: Rig): Promise<void> {
  const script = 'groupmod -g "$1" "$0" && usermod -u "$1" "$0"';

  for (const [index, machine] of machines.entries()) {
    await machine.exec("sh", "-c", script, "redis", String(500 + index));
    await machine.exec("sh", "-c", script, "postgres", String(510 + index));
    await machine.sync();
  }
}

/** Without a commit, it uses the build of the working tree. */
export async function openSite(
  commit: string | undefined,
  ttlMs: number,
  log: (text: string) => void,
): Promise<Site> {
  const packages = [...poolPackages, "postgresql"];
  const rig = await openPodmanRig({
    name: `life-${process.pid}`,
    machines: 3,
    profile: [],
    packages,
    say: log,
  });
  const release = commit === undefined ? checkout : buildCommit(commit, `${rig.directory}/release`);

  await varyUsers(rig);

  // Uploads from a dozen projects at once would keep a small host busy for minutes.
  const archive = `${rig.storage.mountPoint}/redis.tar`;
  await packRedis(rig.machines[0]!, archive);
  await Promise.all(rig.machines.map((machine) => machine.exec("podman", "import", archive, IMAGE)));

  // `init` names the cluster after the current directory, and `openCluster` expects operator/rig.flotilla.
  mkdirSync(`${rig.directory}/rig`);
  symlinkSync("rig", `${rig.directory}/operator`);
  process.chdir(`${rig.directory}/rig`);

  // `apply` looks for the image in both engines of this host. It must reach neither the user's storage nor a daemon.
  useOwnPodmanStorage(rig);
  const environment = {
    HOME: rig.directory,
    XDG_CONFIG_HOME: rig.directory,
    CONTAINERS_STORAGE_CONF: process.env["CONTAINERS_STORAGE_CONF"]!,
    DOCKER_HOST: `unix://${rig.directory}/no-docker.sock`,
  };

  async function flotillactl(...args: string[]): Promise<Command> {
    const beganMs = Date.now();
    const { exitCode, stdout, stderr } = await start(
      `${release}/bin/flotillactl`,
      args,
      environment,
      COMMAND_LIMIT_MS,
    );
    const [line, output] = [`flotillactl ${args.join(" ")}`, stdout + stderr];

    log(`$ ${line} (status ${exitCode} after ${Math.round((Date.now() - beganMs) / 1000)} s)\n${output}`);
    return { line, isSuccess: exitCode === 0, output };
  }

  const addresses = rig.machines.map(({ address }) => address);
  requireSuccess(await flotillactl("init", ...addresses, "--yes", "--ssh-identity-file", rig.keyFile));
  appendFileSync("cluster.toml", `\n[lease]\nttl_ms = ${ttlMs}\n`);
  requireSuccess(await flotillactl("bootstrap", "cluster.toml", "--yes"));

  return { rig, ttlMs, cluster: openCluster(rig), flotillactl };
}

export function requireSuccess({ line, isSuccess, output }: Command): void {
  if (!isSuccess) throw new Error(`${line} failed:\n${output}`);
}
