// Bootstrap saves how this host reaches each cluster, so that later commands need no connection options. Such an entry
// is a context. This file reads and writes the saved contexts, and applies the chosen one to a command.

import { accessSync, constants, existsSync, mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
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
  /** The last choice of `cluster use`. Unlike `current`, bootstrap does not change it. */
  readonly chosen?: string | undefined;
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
    const { current, chosen, clusters }: Partial<Contexts> = JSON.parse(readSettings(at));
    if (typeof clusters !== "object") throw new TypeError("the clusters key is missing");
    return { current: current ?? null, chosen, clusters };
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
  const { current, chosen, clusters } = readContexts();

  // A rescued cluster has a new ID, and the state directory of its predecessor.
  const known = Object.entries(clusters).find(
    ([, { cluster, caFile }]) => cluster === context.cluster || (isSuccessor && caFile === context.caFile),
  )?.[0];

  const here = known ?? (clusters[name] ? `${name}-${context.cluster.slice(0, 4)}` : name);
  const isSame = isDeepStrictEqual(clusters[here], context);
  if (!isSame || current === null) {
    writeContexts({
      current: known === undefined ? here : (current ?? here),
      chosen,
      clusters: { ...clusters, [here]: context },
    });
  }

  return here;
}

export function forgetContexts(isForgotten: (name: string, context: Context) => boolean): void {
  const { current, chosen, clusters } = readContexts();
  const kept = Object.entries(clusters).filter((entry) => !isForgotten(...entry));
  const ifKept = (name: unknown): string | undefined => kept.find(([other]) => other === name)?.[0];

  writeContexts({
    current: ifKept(current) ?? null,
    chosen: ifKept(chosen),
    clusters: Object.fromEntries(kept),
  });
}

/** The member on this host, as far as this user can see it. */
interface LocalMember {
  readonly cluster: string | undefined;
  readonly socket: "open" | "denied" | "missing";
}

const MEMBER_CONFIGURATION = "/etc/flotilla/flotillad.toml";

function mayAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch {
    return false;
  }
}

function findLocalMember(): LocalMember | undefined {
  const text = mayAccess(MEMBER_CONFIGURATION, constants.R_OK) ? readSettings(MEMBER_CONFIGURATION) : "";
  const cluster = /^cluster = "(.+)"/m.exec(text)?.[1];
  if (existsSync(LOCAL_SOCKET)) {
    return { cluster, socket: mayAccess(LOCAL_SOCKET, constants.W_OK) ? "open" : "denied" };
  }

  // A former member keeps its configuration, but not its certificate.
  return cluster && existsSync("/etc/flotilla/member.crt") ? { cluster, socket: "missing" } : undefined;
}

/**
 * The saved cluster to which commands go by default; null for an unsaved local one. Scripts on a member rely on its own cluster, so
 * only `cluster use` leads away from that.
 */
export function defaultCluster(
  { current, chosen, clusters }: Contexts,
  local = findLocalMember(),
): string | null {
  if (local === undefined) {
    return current;
  }

  const own = Object.keys(clusters).find((name) => clusters[name]?.cluster === local.cluster);

  // A system service has no HOME. apply.service must not deploy to the cluster that root has chosen in a shell.
  const { INVOCATION_ID, HOME } = process.env;
  const choice = INVOCATION_ID && !HOME ? undefined : chosen;
  return choice ?? own ?? (local.socket === "denied" && local.cluster === undefined ? current : null);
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
 * Sets the connection options from the context of --cluster, or else the default one. An explicit endpoint takes
 * precedence, but --cluster overrides one from the environment. Without --cluster, a tunnel also takes precedence.
 */
export function applyContext(program: Command, local = findLocalMember()): void {
  const sourceOf = (option: string) => program.getOptionValueSource(option);
  const named: string | undefined = program.getOptionValue("cluster");
  const [byFlag, byEnvironment] = ["cli", "env"].map((source) => sourceOf("endpoint") === source);
  if (byFlag || (byEnvironment && sourceOf("cluster") !== "cli")) return;
  if (named === undefined && program.getOptionValue("tunnel") !== undefined) return;

  const contexts = readContexts();
  const name = named ?? defaultCluster(contexts, local);
  if (name === null) return;

  // The socket needs neither the state directory nor its passphrase.
  const { cluster, ...values } = findContext(contexts, name);
  if (named === undefined && local?.socket === "open" && local.cluster === cluster) return;

  for (const [option, value] of Object.entries(values)) {
    if (sourceOf(option) !== "cli") program.setOptionValueWithSource(option, value, "config");
  }
}
