import { posix } from "node:path";
import { parseEnvironmentFile } from "../../../src/core/unit/environment-file.ts";
import type { Conversion } from "../../../src/features/containers/decisions/compose/convert.ts";

/** What a service gets, by subject: `command`, `environment.NAME`, `volumes./data`. */
export type Model = Readonly<Record<string, unknown>>;

type Pairs = Readonly<Record<string, string | null>>;
type Secret = { source: string; target?: string; mode?: string };

/** A service in the output of `docker compose config`. */
export interface ReferenceService {
  image?: string;
  command?: string[] | null;
  entrypoint?: string[] | null;
  environment?: Pairs;
  labels?: Pairs;
  sysctls?: Pairs;
  user?: string;
  hostname?: string;
  working_dir?: string;
  cap_add?: string[];
  cap_drop?: string[];
  restart?: string;
  deploy?: { restart_policy?: { condition?: string } };
  healthcheck?: { test?: string[]; disable?: boolean };
  networks?: Record<string, unknown>;
  ports?: { host_ip?: string; published?: string; target: number; protocol: string }[];
  volumes_from?: string[];
  volumes?: { type: string; target: string; read_only?: boolean; tmpfs?: { mode?: number } }[];
  tmpfs?: string[];
  secrets?: Secret[];
  configs?: Secret[];
}

type Entry = readonly [string, unknown];

const under = (key: string, entries: readonly Entry[] = []): Model =>
  Object.fromEntries(entries.map(([name, value]) => [`${key}.${name}`, value ?? undefined]));

const shortName = (image = ""): string => image.replace(/^(docker\.io\/)?(library\/)?/, "");
const sorted = (items: readonly string[] = []): string[] => [...new Set(items)].sort();
const pairOf = (text: string): Entry => [text.replace(/=.*/s, ""), text.slice(text.indexOf("=") + 1)];

const tmpfsOf = (text: string): Entry => [
  text.replace(/:.*/, ""),
  `tmpfs ${/mode=0*(\d+)/.exec(text)?.[1] ?? ""}`,
];

/** A mounted file of the project gets one of the two modes that are left out. */
const withMode = (access: string, mode: string): string => `${access} ${mode}`.replace(/ 0(444|555)$/, "");
const lowPorts = "sysctls.net.ipv4.ip_unprivileged_port_start";

export function referenceModel(service: ReferenceService): Model {
  const { healthcheck, deploy } = service;
  const restart = deploy?.restart_policy
    ? (deploy.restart_policy.condition ?? "any")
    : (service.restart ?? "no");

  const files = (directory: string, all: readonly Secret[] = []): Entry[] =>
    all.map(({ source, target = source, mode = "0444" }) => [
      posix.resolve(directory, target),
      withMode("ro", mode),
    ]);

  return {
    image: service.image ? shortName(service.image) : "built",
    command: service.command ?? [],
    entrypoint: service.entrypoint ?? undefined,
    user: service.user,
    hostname: service.hostname,
    working_dir: service.working_dir,
    cap_add: sorted(service.cap_add),
    cap_drop: sorted(service.cap_drop),
    restart: restart
      .replace(/any|unless-stopped/, "always")
      .replace("none", "no")
      .replace(/:.*/, ""),
    healthcheck: healthcheck?.disable ? ["NONE"] : healthcheck?.test,
    networks: sorted(Object.keys(service.networks ?? {})),
    ports: sorted(
      service.ports?.map((one) => `${one.host_ip ?? ""}:${one.published ?? 0}:${one.target}/${one.protocol}`),
    ),
    ...under("environment", Object.entries(service.environment ?? {})),
    ...under("labels", Object.entries(service.labels ?? {})),
    [lowPorts]: "0",
    ...under("sysctls", Object.entries(service.sysctls ?? {})),
    ...under(
      "volumes",
      service.volumes?.map(({ type, target, read_only, tmpfs }) => [
        posix.resolve(target),
        type === "tmpfs" ? `tmpfs ${tmpfs?.mode?.toString(8) ?? ""}` : read_only ? "ro" : "rw",
      ]),
    ),
    ...under("volumes", service.tmpfs?.map(tmpfsOf)),
    ...under("volumes", [...files("/run/secrets", service.secrets), ...files("/", service.configs)]),
  };
}

const wordsOf = (line: string): string[] =>
  (line.match(/"(?:\\.|[^"\\])*"|[^ ]+/g) ?? []).map((word) =>
    word.startsWith('"') ? JSON.parse(word.replace(/\\./g, (one) => (one === "\\x" ? "\\u00" : one))) : word,
  );

function portsOf(text: string): string[] {
  const [, ip = "", outside, first, last = first, protocol = "tcp"] =
    /^(?:(?:\[?(.*?)\]?:)?(\d*)(?:-\d+)?:)?(\d+)(?:-(\d+))?(?:\/(\w+))?$/.exec(text) ?? [];

  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, index) => `${ip}:${outside ? Number(outside) + index : 0}:${Number(first) + index}/${protocol}`,
  );
}

function checkOf(text: string): string[] {
  if (text === "none") return ["NONE"];
  const words: string[] = text.startsWith("CMD ") ? [text.slice(4)] : JSON.parse(text);
  return words[0] === "CMD-SHELL" ? words : ["CMD", ...words];
}

/** Reads a service back from the rendered files, so that their quoting is compared too. */
export function renderedModel({ name: project, files, builds }: Conversion, service: string): Model {
  const file = (suffix: string): string =>
    files.find(({ name }) => name === `${project}-${service}${suffix}`)?.text ?? "";

  const lines = (file(".container") || file("@.container")).split("\n");

  const after = (prefix: string, texts = lines): string[] =>
    texts.flatMap((text) => (text.startsWith(prefix) ? text.slice(prefix.length) : []));

  const { variables } = parseEnvironmentFile(file(".values"));

  const expand = (text: string): string =>
    text.replace(/([%$])\1|\$\{(\w+)\}/g, (_, sign, name) => sign ?? variables.get(name) ?? "");

  const words = (key: string): string[] => after(`${key}=`).flatMap(wordsOf).map(expand);

  const option = (key: string, flag: string): string[] => [
    ...after(`${key}=`).map(expand),
    ...after(`--${flag}=`, words("PodmanArgs")),
  ];

  const mountOf = (text: string): Entry => {
    const [source, target = "", options = ""] = text.split(":");
    const step = after("ExecStartPre=")
      .map(wordsOf)
      .find((one) => one[2] === "install_file" && one[4] === source);

    const mode = step?.[5]?.padStart(4, "0") ?? "0444";
    return [target, withMode(options.startsWith("ro") ? "ro" : "rw", mode)];
  };

  const [image] = after("Image=");
  return {
    image: builds.some((one) => one.image === image) ? "built" : shortName(image),
    command: words("Exec"),
    entrypoint: option("Entrypoint", "entrypoint").map((text) => JSON.parse(text || "[]"))[0],
    user: option("User", "user")[0],
    hostname: option("HostName", "hostname")[0],
    working_dir: option("WorkingDir", "workdir")[0],
    cap_add: sorted(words("AddCapability")),
    cap_drop: sorted(words("DropCapability")),
    restart: after("Restart=")[0] ?? "no",
    healthcheck: option("HealthCmd", "health-cmd").map(checkOf)[0],
    networks: sorted(after(`Network=${project}-`).flatMap((text) => /^(.+)\.network:/.exec(text)?.[1] ?? [])),
    ports: sorted(after("PublishPort=").flatMap(portsOf)),
    ...under("environment", file(".env").split("\n").slice(0, -1).map(pairOf)),
    ...under("environment", [...parseEnvironmentFile(file(".multiline")).variables]),
    ...under("labels", words("Label").map(pairOf)),
    [lowPorts]: "0",
    ...under("sysctls", words("Sysctl").map(pairOf)),
    ...under("volumes", [
      ...option("Volume", "volume").map(mountOf),
      ...option("Tmpfs", "tmpfs").map(tmpfsOf),
    ]),
  };
}
