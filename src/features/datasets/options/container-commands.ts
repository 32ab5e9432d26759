// Reads the mounts of a container from a command line of podman, docker or nerdctl. Quadlet and Compose files become
// such command lines too. state-directories.ts uses the result to find where a service keeps its state.

import { commandAt } from "../../../core/unit/side-effects.ts";

// Finds the directories in which a service keeps state, from its unit options and its command lines. These include the command
// lines of podman, docker and nerdctl, into which Quadlet files are converted.

export type Runtime = "podman" | "docker" | "nerdctl";

/** The source of a mount in a container. `none`: it is temporary, read-only or shared by all machines. */
type MountSource =
  | { readonly kind: "bind"; readonly path: string }
  | { readonly kind: "volume"; readonly name: string }
  | { readonly kind: "anonymous" | "none" };

export interface ContainerMount {
  readonly source: MountSource;
  readonly target: string;
}

/** A volume that `volume create` puts outside the runtime's own directory. */
export interface VolumeDefinition {
  readonly name: string;
  readonly source: MountSource;
}

type Option = readonly [name: string, value: string];

interface Call {
  readonly runtime: Runtime;
  /** Such as `run` or `volume create`. */
  readonly verb: string;
  readonly rest: readonly string[];
}

interface Container {
  readonly runtime: Runtime;
  readonly mounts: readonly ContainerMount[];
  /** Its entry point, image and arguments. */
  readonly program: readonly string[];
}

/** The container that a command creates, if any. */
export function containerOf(words: readonly string[]): Container | undefined {
  const call = callOf(words);
  if (!call || !/^((container|pod) )?(run|create)$/.test(call.verb)) return undefined;

  const { options, rest } = splitOptions(call.rest);
  const mounts = options.flatMap(([name, value]): ContainerMount[] => {
    if (name === "-v" || name === "--volume") return [parseVolume(value)];
    if (name === "--tmpfs") return [{ source: none, target: value.split(":")[0] ?? "" }];
    return name === "--mount" ? [parseMount(value)] : [];
  });

  const entryPoint = options.flatMap(([name, value]) => (name === "--entrypoint" ? value : []));
  return { runtime: call.runtime, mounts, program: [...entryPoint, ...rest] };
}

export const callsRuntime = (words: readonly string[]): boolean => callOf(words) !== undefined;

export function volumeDefinitionOf(words: readonly string[]): VolumeDefinition | undefined {
  const call = callOf(words);
  if (call?.verb !== "volume create") return undefined;

  const { options, rest } = splitOptions(call.rest);
  const [name, ...later] = rest;
  const given = [...options, ...splitOptions(later).options];

  const source = sourceOfDriver(
    given.flatMap(([key, value]) => (key === "-o" || key === "--opt" ? value : [])),
  );
  return name === undefined || source === undefined ? undefined : { name, source };
}

function callOf(words: readonly string[]): Call | undefined {
  const at = commandAt(words) ?? words.length;
  const runtime = (["podman", "docker", "nerdctl"] as const).find(
    (one) => words[at]?.split("/").at(-1) === one,
  );
  if (runtime === undefined) return undefined;

  const { rest } = splitOptions(words.slice(at + 1));
  const length = ["container", "pod", "volume"].includes(rest[0] ?? "") ? 2 : 1;
  return { runtime, verb: rest.slice(0, length).join(" "), rest: rest.slice(length) };
}

/** The long options without a value. They are needed to find the image, after which `-v` belongs to the container's program. */
const flags = new Set(
  (
    "debug detach disable-content-trust env-host http-proxy ignore infra init interactive no-healthcheck no-hostname no-hosts " +
    "noout oom-kill-disable passwd privileged publish-all quiet read-only read-only-tmpfs remote replace rm rmi rootfs " +
    "sig-proxy syslog tls tls-verify tlsverify transient-store tty unsetenv-all use-api-socket"
  )
    .split(" ")
    .map((name) => `--${name}`),
);

/** Splits words into the leading options that have a value, and everything from the first operand on. */
function splitOptions(words: readonly string[]): { options: Option[]; rest: string[] } {
  const options: Option[] = [];
  let at = 0;

  // An unknown variable may hold further options.
  for (; /^[-$]/.test(words[at] ?? ""); at++) {
    const word = words[at] ?? "";
    const [, long, short, attached] =
      /^(?:(--[^=]+)|-[ditqrDP]*([^-=ditqrDP]))(?:=?(.+))?$/s.exec(word) ?? [];

    const name = long ?? (short && `-${short}`);
    if (name === undefined || flags.has(name)) continue;

    if (attached !== undefined) options.push([name, attached]);
    else if (!/^-\D/.test(words[at + 1] ?? "")) options.push([name, words[++at] ?? ""]);
  }

  return { options, rest: words.slice(at) };
}

const none = { kind: "none" } as const;
const isVolumeName = (text: string): boolean => /^\w[^/]*$/.test(text);

/** `[SOURCE:]TARGET[:OPTIONS]`. The option `O` puts a temporary overlay over the source. */
function parseVolume(text: string): ContainerMount {
  const parts = text.split(":");
  const [source = "", target = "", options = ""] = /^[/$%]/.test(parts[1] ?? "") ? parts : ["", ...parts];
  if (options.split(",").some((option) => ["ro", "readonly", "O"].includes(option))) {
    return { source: none, target };
  }

  if (source === "") return { source: { kind: "anonymous" }, target };

  return {
    source: isVolumeName(source) ? { kind: "volume", name: source } : { kind: "bind", path: source },
    target,
  };
}

/** `type=bind,source=/a,target=/b,readonly`. A field that contains commas is in double quotes. */
function parseMount(text: string): ContainerMount {
  const fields = (text.match(/(?:"[^"]*"|[^,])+/g) ?? []).map((field) =>
    splitField(field.replaceAll('"', "")),
  );

  const field = (...keys: string[]) => fields.findLast(([key]) => keys.includes(key.toLowerCase()))?.[1];
  const isOn = (value: string | undefined) => value !== undefined && !/^(false|0)$/i.test(value);
  const [type = "volume", source] = [field("type"), field("source", "src")];
  const target = field("target", "destination", "dest", "dst") ?? source ?? "";
  const isReadOnly = isOn(field("readonly", "ro")) || !isOn(field("rw") ?? "");
  if (isReadOnly || !["bind", "glob", "volume"].includes(type)) return { source: none, target };
  if (type !== "volume") return { source: { kind: "bind", path: source ?? target }, target };

  const driven = sourceOfDriver(fields.flatMap(([key, value]) => (key === "volume-opt" ? value : [])));
  return { source: driven ?? (source ? { kind: "volume", name: source } : { kind: "anonymous" }), target };
}

function splitField(text: string): Option {
  const [key = "", ...value] = text.split("=");
  return [key, value.join("=")];
}

/** Where the options of the local volume driver put a volume. A network file system is the same on every machine. */
function sourceOfDriver(options: readonly string[]): MountSource | undefined {
  const { type = "", device, o = "" } = Object.fromEntries(options.map(splitField));
  if (/^(tmpfs|ramfs|nfs4?|cifs|smb3|ceph|(fuse\.)?glusterfs)$/.test(type)) return none;

  const isBind = [type, ...o.split(",")].some((word) => word === "bind" || word === "rbind");
  return isBind && device !== undefined ? { kind: "bind", path: device } : undefined;
}
