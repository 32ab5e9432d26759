// The operator's terminal: the installed client, its saved context, and a transcript of every command.
import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { commandLine, quote } from "../../../src/core/machine/ssh/shell.ts";
import type { CommandResult } from "../rig/cluster.ts";
import { checkout, makeRelease, ofVersion } from "../rig/release.ts";
import type { Machine, Rig } from "../rig/rig.ts";

const COMMAND_TIMEOUT_MS = 400_000;
const ERROR_LINES = 10;

/** Installs a package, by default this checkout's, as the README says. Returns the installed directory. */
export function installClient(prefix: string, tarball: string | undefined) {
  const npm = (...args: string[]) =>
    execFileSync("npm", [...args, "--ignore-scripts", "--silent"], {
      cwd: checkout,
      encoding: "utf8",
    }).trim();

  const file = tarball ?? `${prefix}/${npm("pack", "--pack-destination", prefix).split("\n").at(-1)}`;
  npm("install", "--global", "--offline", "--prefix", prefix, file);
  return `${prefix}/lib/node_modules/flotilla`;
}

export type Operator = ReturnType<typeof createOperator>;

export function createOperator(rig: Rig, installed: string, note: (line: string) => void) {
  const home = `${rig.directory}/operator`;
  mkdirSync(home, { recursive: true });

  const { PATH, CONTAINERS_STORAGE_CONF } = process.env;
  const options = { cwd: home, env: { PATH, CONTAINERS_STORAGE_CONF, HOME: home, NO_COLOR: "1" } };
  let program = `${installed}/bin/flotillactl`;

  let failures = 0;

  const run = (args: readonly string[], interruptMs?: number) =>
    new Promise<CommandResult>((resolve, reject) => {
      const limits = { timeout: COMMAND_TIMEOUT_MS, killSignal: "SIGKILL" } as const;
      const [file, ...words] = [...rig.workstation, program, ...args];
      const child = execFile(file!, words, { ...options, ...limits }, (error, stdout, stderr) => {
        if (child.signalCode === "SIGKILL" || typeof error?.code === "string") reject(error);
        else resolve({ code: child.exitCode ?? 130, stdout, stderr });
      });

      child.stdin?.end(args.includes("--rescue") ? "off\n" : undefined);
      if (interruptMs !== undefined) setTimeout(() => child.kill("SIGINT"), interruptMs).unref();
    });

  const type = async (args: readonly string[], interruptMs?: number) => {
    const prefix = interruptMs === undefined ? "" : `timeout --signal INT ${interruptMs / 1000} `;
    note(`${args.includes("--rescue") ? "echo off | " : ""}${prefix}flotillactl ${commandLine(args)}`);

    const result = await run(args, interruptMs);
    if (result.code !== 0) failures++;

    if (result.code !== 0) {
      for (const line of `${result.stderr}exit status ${result.code}`.split("\n").slice(-ERROR_LINES)) {
        note(`#   ${line}`);
      }
    }

    return result;
  };

  return {
    home,
    note,
    /** How many commands of the transcript have failed. */
    failures: () => failures,
    /** A command of the judge, which the transcript omits. */
    ask: (...args: string[]) => run(args),
    /** A command whose output is judged. */
    type,
    /** A command that the cluster may refuse. Returns whether it reported success. */
    attempt: async (...args: string[]) => (await type(args)).code === 0,
    /** A command without which the walk cannot continue. */
    expect: async (...args: string[]) => {
      const { code, stdout, stderr } = await type(args);
      if (code !== 0) {
        throw new Error(`flotillactl ${commandLine(args)}: exit status ${code}\n${stdout}${stderr}`);
      }
    },
    interrupt: (afterMs: number, ...args: string[]) => type(args, afterMs),
    /** Another program on the operator's computer. */
    local: (file: string, ...args: string[]) => {
      note(commandLine([file, ...args]));
      execFileSync(file, args, options);
    },
    write: (file: string, ...lines: string[]) => {
      note(`printf '%s\\n' ${commandLine(lines)} >${quote(file)}`);
      writeFileSync(`${home}/${file}`, `${lines.join("\n")}\n`, { mode: 0o600 });
    },
    on: (machine: Machine, ...argv: string[]) => {
      note(`just rig exec ${machine.name} ${commandLine(argv)}`);
      return machine.exec(...argv);
    },
    installVersion: (version: string) => {
      note(`# install the same package as version ${version}`);
      program = makeRelease(`${home}/flotilla-${version}`, ofVersion(version), installed);
    },
  };
}
