// A machine that imitates the effects of bootstrap's scripts on a plain object. The scripts themselves have their own tests.
import { readdirSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { hashOfText, movedMembersFile } from "../../../src/bootstrap/member-files.ts";
import { parseConfig } from "../../../src/bootstrap/mesh/files.ts";
import { parseToml } from "../../../src/util/toml.ts";
import type { FakeCluster } from "./cluster.ts";
import type { Answer } from "./connection.ts";

export const INJECTED = "injected failure";

const src = new URL("../../../src/", import.meta.url);

/** A script is recognized by the text between its placeholders. */
const scripts = readdirSync(src, { recursive: true, encoding: "utf8" })
  .filter((path) =>
    /(^bootstrap|\/setup)\/.*\.sh$|probes\/check\.sh|files\/write\.sh|\/engine\.sh/.test(path),
  )
  .filter((path) => !/damage|mesh-facts/.test(path))
  .map((path) => ({
    name: basename(path, ".sh"),
    parts: readFileSync(new URL(path, src), "utf8")
      .trimEnd()
      .split(/@[A-Z_]+@/),
  }));

/** The commands that have no file. */
const inlineCommands = Object.entries({
  "ssh-connection": "SSH_CONNECTION",
  users: "/etc/passwd",
  "restic-version": "restic version",
  "podman-version": "podman --version",
  "find-podman": "command -v podman",
  "find-drbd": "command -v drbdsetup",
  "private-network": 'touch -d @0 "$1"',
  "read-keys": "base64 ~/.ssh/authorized_keys",
  flotillad: "dist/flotillad.js",
  "stale-log": "echo stale",
  "keep-files": "cp -p --parents",
  "drop-files": "rm -rf /opt/flotilla/before;",
  "list-volumes": '|| ls "$1"',
  "cluster-traces": 'echo "obeys $cluster"',
  "read-file": 'cat "$1"',
  "remove-file": 'rm -f "$1"; sync',
  "read-boot-id": "random/boot_id",
  "remove-snapshot": "restore.snapshot; sync",
}).map(([name, part]) => ({ name, parts: [part] }));

/** Returns the name of a command, the text of its script, and the script's arguments. */
function identify(argv: readonly string[]): { name: string; text: string; args: string[] } {
  if (argv.includes("/usr/local/bin/flotillactl")) return { name: "flotillactl", text: "", args: [] };

  for (const [index, text] of argv.entries()) {
    const known = [...scripts, ...inlineCommands].find(({ parts }) =>
      parts.every((part) => text.includes(part)),
    );
    if (known) {
      return { name: known.name, text, args: argv.slice(index + 2) };
    }
  }

  return { name: argv[2]?.endsWith("\ntrue") ? "true" : argv.join(" "), text: "", args: [] };
}

const lines = (...all: unknown[]): string =>
  all
    .flat()
    .filter(Boolean)
    .map((line) => `${line}\n`)
    .join("");

const prefixed = (key: string, text = ""): string[] =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => `${key} ${line}`);

export type FakeMachine = ReturnType<typeof createMachine>;

export function createMachine(number: number, cluster: FakeCluster) {
  const name = `m${number}`;
  const id = String(number).repeat(32);

  /** Everything that a command can change. */
  const state = {
    files: {} as Record<string, string>,
    packages: [] as string[],
    unpacked: "",
    release: "",
    formerRelease: "",
    /** The release that flotillad runs; empty if it is stopped. */
    running: "",
    starts: 0,
    isEnabled: false,
    member: undefined as { cluster: string; id: string } | undefined,
    logBytes: 0,
    sshKey: "",
    authorizedKeys: "",
    pool: "",
    hook: "",
    earlyoom: "",
    hasModules: false,
    mesh: { key: "", nextKey: "", keys: 0, config: "", unit: "", runningKey: "", runningConfig: "" },
  };

  const has = (wanted: string): boolean => state.packages.includes(wanted);
  const configuration = () => parseToml(state.files["/etc/flotilla/flotillad.toml"]!);

  const survey = (): string =>
    lines(
      "node /usr/bin/node",
      state.member && `identity ${JSON.stringify(state.member)}`,
      `log-bytes ${state.logBytes}`,
      movedMembersFile in state.files && "moved-members",
      state.release && `release ${state.release}`,
      state.sshKey && `ssh-key ${state.sshKey}`,
      Object.entries(state.files).map(([path, text]) => `hash ${hashOfText(text)}  ${path}`),
      state.running && "active active",
      state.isEnabled && "enabled enabled",
      "end",
    );

  const surveyMesh = ({ key, config, unit, runningKey, runningConfig } = state.mesh): string => {
    const { peers } = parseConfig(runningConfig);
    const isFiltered = runningConfig.includes("FwMark");

    return lines(
      "wireguard kernel",
      "xfrm available",
      has("wireguard-tools") && "tools installed",
      prefixed("config", config),
      prefixed("unit", unit),
      key && [`saved-key ${key}`, "boot enabled"],
      runningKey && [`public-key ${runningKey}`, "listen-port 7400"],
      peers.map((peer) => `allowed-ips ${peer.publicKey}\t${peer.address}/32`),
      isFiltered && ["blocks 0.0.0.0/0", ...peers.map(({ endpoint }) => `admits ${endpoint}/32`)],
    );
  };

  /** For the scripts that take `plan` or `apply`. */
  const converge = (key: "pool" | "hook" | "earlyoom", verb: string, wanted: string): boolean => {
    const isChange = state[key] !== wanted;
    if (verb === "apply") {
      state[key] = wanted;
    }

    return isChange;
  };

  const pool = ([verb, , bytes = ""]: string[]): string =>
    lines(
      converge("pool", verb, bytes || state.pool) && ["change create a pool", "change mount the pool"],
      bytes && !has("btrfs-progs") && "lacks btrfs-progs",
    );

  const guestAgent = ([verb, planned, hook]: string[]): string =>
    lines((planned || has("drbd-utils")) && converge("hook", verb, hook) && "changed");

  const earlyoom = ([verb, dropIn]: string[]): string =>
    lines(converge("earlyoom", verb, dropIn) && "changed");

  const identifyMember = (): string => {
    state.member ??= { cluster: String(configuration()["cluster"]), id: `${name}.0123456789abcdef` };
    return state.member.id;
  };

  const start = (): void => {
    state.running = state.release;
    state.starts++;
    state.logBytes = 1;
  };

  const writeFiles = (input: string): void => {
    let rest = input;
    while (!rest.startsWith("end ")) {
      const [header, , size, path] = /^(\d+) (\d+) (.*)\n/.exec(rest)!;
      state.files[path] = rest.slice(header.length, header.length + Number(size));
      rest = rest.slice(header.length + Number(size));
    }
  };

  const commands: Record<string, (args: string[], input: Buffer) => unknown> = {
    check: () =>
      lines(
        [
          `machine-id ${id}`,
          `boot-id ${machine.bootId}`,
          "init systemd",
          "kernel 6.1",
          "systemd 252",
          "uid 0",
        ],
        ["bash yes", "flock yes", "cgroup-kill yes", `node ${machine.node}`, "time ntpd"],
      ),
    survey,
    "lasting-keys": () => state.authorizedKeys,
    connect: (paths) =>
      lines(
        paths.map(
          (path) => `${path} - ${machine.unreached.includes(path.split("/")[1]) ? "timeout" : "open"}`,
        ),
      ),
    listen: () => lines(Array.from({ length: 9 }, (_, index) => `<10.77.0.${index}>`)),
    "find-drbd": () => lines(has("drbd-utils") && "/usr/sbin/drbdsetup"),
    "engine survey": (args) => {
      state.hasModules ||= !args.includes("--no-load");
      return `free ${2 ** 40}\n`;
    },
    "read-file": ([path]) => state.files[path],
    "remove-file": ([path]) => void delete state.files[path],
    "read-boot-id": () => machine.bootIdAtFormerAddress,
    "ssh-connection": () => machine.reachedAt && `192.0.2.99 50000 ${machine.reachedAt} 22`,
    "scan-host-keys": () => machine.scanned,
    /** Only `version --json`. */
    flotillactl: () => JSON.stringify(cluster.routes["GET version"]()),
    rescue: () => cluster.encodeState(state.member!.cluster),
    "read-keys": () => Buffer.from(state.authorizedKeys).toString("base64"),

    "packages missing": ([, ...wanted]) => lines(wanted.filter((one) => !has(one))),
    "packages install": ([, ...wanted]) => void (state.packages = [...state.packages, ...wanted].sort()),
    "pool plan": pool,
    "pool apply": pool,
    "guest-agent plan": guestAgent,
    "guest-agent apply": guestAgent,
    "earlyoom plan": earlyoom,
    "earlyoom apply": earlyoom,
    "private-network": ([, path]) =>
      void (path in state.files ? delete state.files[path] : (state.files[path] = "")),

    "mesh survey": () => surveyMesh(),
    "mesh make-key": () => (state.mesh.nextKey = `${name}-key${++state.mesh.keys}`),
    "mesh write": ([, key, config, unit]) =>
      void Object.assign(state.mesh, { config, unit }, key === "new" && { key: state.mesh.nextKey }),
    "mesh activate": () =>
      void Object.assign(state.mesh, { runningKey: state.mesh.key, runningConfig: state.mesh.config }),

    "make-ssh-key": () => (state.sshKey = `ssh-ed25519 AAAA${name}`),
    "write-keys": (_, input) => void (state.authorizedKeys = input.toString()),
    unpack: ([release]) => void (state.unpacked = release),
    "switch-release": ([release]) => void (state.release = release),
    write: (_, input) => writeFiles(input.toString()),
    "keep-files": () => void (state.formerRelease = state.release),
    "change-back": () => (state.release = state.formerRelease),
    "flotillad identify": identifyMember,
    "set-data-aside": () => {
      cluster.members.clear();
      Object.assign(state, { member: undefined, logBytes: 0 });
    },
    "flotillad found": () => {
      cluster.members.set(identifyMember(), `${configuration()["listen"]["host"]}:7400`);
      state.logBytes = 1;
    },
    "control-service enable": () => void (state.isEnabled = true),
    "control-service start": () => void (state.running || start()),
    "control-service restart": start,
    "control-service stop": () => void (state.running = ""),
    "uninstall stop-member": () => void (state.running = ""),
    "uninstall remove": () => void (state.release = ""),
  };

  /** These, and the other verbs of `mesh` and `uninstall`, succeed without output or effect. */
  const silent = `true sshd-access firewall send-datagrams users restic-version podman-version find-podman
    earlyoom-obstacle keep-keys stale-log drop-files mesh uninstall list-volumes remove-keys cluster-traces remove-snapshot`.split(
    /\s+/,
  );

  function answer(argv: string[]): Answer {
    const { name: script, text, args } = identify(argv);
    const verbs = [args[0], args[1], /systemctl (\w+) flotillad/.exec(text)?.[1]];
    const command = verbs.map((verb) => `${script} ${verb}`).find((one) => one in commands) ?? script;

    if (!(command in commands) && !silent.includes(command)) {
      machine.unknown.push(`${command} ${args}`);
    }

    const isFailing = machine.failing === command;
    const greeting = lines(
      args.map(() => "listening"),
      "ready",
    );

    return {
      greeting: command === "listen" ? greeting : "",
      finish: (input) => {
        if (isFailing) {
          throw new Error(INJECTED);
        }

        return String(commands[command]?.(args, input) ?? "");
      },
    };
  }

  const machine = {
    name,
    id,
    state,
    answer,
    bootId: id,
    bootIdAtFormerAddress: "the boot of the original",
    /** Its own end of the operator's connection. */
    reachedAt: "",
    /** Where the mesh had it before it moved. */
    formerEndpoint: "",
    /** The addresses at which nothing answers it. */
    unreached: [] as string[],
    /** The output of ssh-keyscan. */
    scanned: "",
    unknown: [] as string[],
    /** The version of the distribution's Node. Bootstrap has no other for this platform. */
    node: "v26.0.0",
    /** The name of a command that fails. */
    failing: undefined as string | undefined,
  };

  return machine;
}
