// Bootstrap saves how this host reaches each cluster, so that later commands need no connection options. Such an entry
// is a context. This file reads and writes the saved contexts, and applies the chosen one to a command.

import { existsSync, mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import { LOCAL_SOCKET } from "../../api/client/endpoint.ts";
import { writeDurably } from "../../util/durable-file.ts";
import { FlotillaError } from "../../util/error.ts";
import { readSettings } from "../../util/text-file.ts";

/** How this host reaches a cluster: values of the global options with the same names. */
export interface Context {
  /** Its id. */
  readonly cluster: string;
  readonly endpoint: string;
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly sshIdentityFile?: string;
  readonly tunnel?: string;
  readonly publicAddresses?: Readonly<Record<string, string>>;
  readonly sshHosts?: Readonly<Record<string, string>>;
  readonly hasMesh?: boolean;
}

/** The clusters that this user has bootstrapped, by name, and the default one. */
interface Contexts {
  readonly current: string | null;
  readonly clusters: Readonly<Record<string, Context>>;
}

const none: Contexts = { current: null, clusters: {} };

const contextsFile = (): string =>
  join(process.env["XDG_CONFIG_HOME"] || join(homedir(), ".config"), "flotilla", "clusters.json");

/** Throws "contexts-invalid". */
export function readContexts(): Contexts {
  const at = contextsFile();
  if (!existsSync(at)) return none;

  try {
    const { current, clusters }: Partial<Contexts> = JSON.parse(readSettings(at));
    if (typeof clusters !== "object") throw new TypeError("the clusters key is missing");
    return { current: current ?? null, clusters };
  } catch (cause) {
    const hint = "remove the file, and run flotillactl bootstrap to recreate it";
    throw new FlotillaError("contexts-invalid", "cannot read the saved connection settings", {
      at,
      hint,
      cause,
    });
  }
}

export function writeContexts(contexts: Contexts): void {
  const at = contextsFile();
  mkdirSync(dirname(at), { recursive: true, mode: 0o700 });
  writeDurably(at, `${JSON.stringify(contexts, null, 2)}\n`);
}

/** Saves a cluster. A new one becomes the default. Returns its name here, which differs if another cluster has its name already. */
export function noteContext(name: string, context: Context, isSuccessor = false): string {
  const { current, clusters } = readContexts();

  // A rescued cluster has a new ID, and the state directory of its predecessor.
  const known = Object.entries(clusters).find(
    ([, { cluster, caFile }]) => cluster === context.cluster || (isSuccessor && caFile === context.caFile),
  )?.[0];

  const here = known ?? (clusters[name] ? `${name}-${context.cluster.slice(0, 4)}` : name);
  const isSame = JSON.stringify(clusters[here]) === JSON.stringify(context);
  if (!isSame || current === null) {
    writeContexts({
      current: known === undefined ? here : (current ?? here),
      clusters: { ...clusters, [here]: context },
    });
  }

  return here;
}

/** @throws FlotillaError `cluster-unknown` */
export function findContext({ clusters }: Contexts, name: string): Context {
  const context = clusters[name];
  if (context) return context;

  const known = Object.keys(clusters).join(", ");
  throw new FlotillaError("cluster-unknown", `cluster ${name} is not configured on this host`, {
    hint: known === "" ? "run flotillactl bootstrap to create a cluster" : `configured clusters: ${known}`,
  });
}

/**
 * Sets the connection options from the context of --cluster, or else the current one. An explicit endpoint takes
 * precedence, but --cluster overrides one from the environment. Without --cluster, a tunnel or a local member also takes
 * precedence.
 */
export function applyContext(program: Command): void {
  const sourceOf = (option: string) => program.getOptionValueSource(option);
  const named: string | undefined = program.getOptionValue("cluster");
  const [byFlag, byEnvironment] = ["cli", "env"].map((source) => sourceOf("endpoint") === source);
  if (byFlag || (byEnvironment && sourceOf("cluster") !== "cli")) return;
  if (named === undefined && (program.getOptionValue("tunnel") !== undefined || existsSync(LOCAL_SOCKET))) {
    return;
  }

  const contexts = readContexts();
  const name = named ?? contexts.current;
  if (name === null) return;

  const { cluster: _, ...values } = findContext(contexts, name);
  for (const [option, value] of Object.entries(values)) {
    if (sourceOf(option) !== "cli") program.setOptionValueWithSource(option, value, "config");
  }
}
