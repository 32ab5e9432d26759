import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { parse, stringify } from "smol-toml";
import { type Cluster, openCluster } from "../rig/cluster.ts";
import type { Machine, Rig } from "../rig/rig.ts";

const COMMAND_LIMIT_MS = 300_000;

export interface Deployment {
  readonly cluster: Cluster;
  /** The operator's directory, in which `app` is the example of `init`. */
  readonly directory: string;
  /** Runs the release's own client there. */
  flotillactl(...args: string[]): Promise<unknown>;
}

/** Creates a cluster on some machines of a rig, with the client in the directory `release`. `more` adds keys to what `init` writes. */
export async function deploy(
  rig: Rig,
  machines: readonly Machine[],
  release: string,
  more: Readonly<Record<string, unknown>> = {},
): Promise<Deployment> {
  const directory = `${rig.directory}/cluster-${machines[0].name}`;
  const cwd = `${directory}/operator`;
  const options = { cwd, env: { ...process.env, XDG_CONFIG_HOME: directory }, timeout: COMMAND_LIMIT_MS };

  const flotillactl = (...args: string[]): Promise<unknown> =>
    promisify(execFile)(process.execPath, [`${release}/bin/flotillactl`, ...args], options);

  mkdirSync(cwd, { recursive: true });
  const addresses = machines.map(({ address }) => address);
  await flotillactl("--ssh-identity-file", rig.keyFile, "init", ...addresses, "--yes");

  // The rig's client expects this name.
  const settings = { ...parse(readFileSync(`${cwd}/cluster.toml`, "utf8")), ...more, name: "rig" };
  writeFileSync(`${cwd}/cluster.toml`, stringify(settings));
  await flotillactl("bootstrap", "cluster.toml", "--yes");

  return { cluster: openCluster({ ...rig, directory, machines }), directory: cwd, flotillactl };
}
