import { spawn } from "node:child_process";
import { basename } from "node:path";
import { text } from "node:stream/consumers";
import type { Api, Machine, Unit } from "./api.ts";
import { isGlobal, type Option } from "./unit-file.ts";

/** Where fleetctl runs, and how it reaches the cluster. */
export interface Place {
  readonly api: Api;
  /** Where its unit files are. */
  readonly directory: string;
  /** Arguments of ssh that log in on a machine. */
  sshTo(address: string): readonly string[];
}

/** One call of fleetctl: its flags, and what it has printed so far. */
export class Call {
  readonly stdout: string[] = [];
  readonly stderr: string[] = [];
  readonly place: Place;
  readonly api: Api;
  readonly verb: string;
  readonly #flags: ReadonlyMap<string, string>;
  #machines: Promise<readonly Machine[]> | undefined;

  constructor(place: Place, verb: string, flags: ReadonlyMap<string, string>) {
    this.place = place;
    this.api = place.api;
    this.verb = verb;
    this.#flags = flags;
  }

  has = (flag: string): boolean => this.#flags.has(flag);
  value = (flag: string, otherwise: string): string => this.#flags.get(flag) ?? otherwise;
  /** How often it tries; 0: for ever, undefined: it does not wait. */
  attempts = (): number | undefined =>
    this.has("no-block") ? undefined : Number(this.value("block-attempts", "0"));

  out = (line: string): void => void this.stdout.push(line);
  err = (line: string): void => void this.stderr.push(line);
  /** Says why, and gives the exit status of a failure. */
  fail = (line: string): 1 => {
    this.err(line);
    return 1;
  };

  /** Machines are asked for once in a call. */
  async machine(id: string): Promise<Machine | undefined> {
    this.#machines ??= this.api.machines();
    return (await this.#machines).find((machine) => machine.id === id);
  }

  async legend(id: string | undefined): Promise<string> {
    const machine = id === undefined ? undefined : await this.machine(id);
    if (!machine) return "-";
    return `${this.has("full") ? machine.id : `${machine.id.slice(0, 8)}...`}/${machine.primaryIP}`;
  }

  /** Runs a command on a machine; gives its exit status. */
  async runOn(id: string | undefined, command: string): Promise<number> {
    const machine = id === undefined ? undefined : await this.machine(id);
    if (!machine) return this.fail("Unable to determine machine");

    const child = spawn("ssh", [...this.place.sshTo(machine.primaryIP), command], {
      stdio: ["ignore", "pipe", "pipe"],
    });

    const ended = new Promise<number>((resolve) => child.on("close", (code) => resolve(code ?? 1)));
    const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)]);
    this.stdout.push(...linesOf(out));
    this.stderr.push(...linesOf(err));

    return ended;
  }
}

const linesOf = (output: string): string[] => (output === "" ? [] : output.replace(/\n$/, "").split("\n"));

const types = ["service", "socket", "timer", "path", "device", "mount", "automount"];

export const withType = (arg: string): string =>
  types.some((type) => arg.endsWith(`.${type}`)) ? arg : `${arg}.service`;

export const nameOf = (arg: string): string => withType(basename(arg));

export const optionsOf = (unit: Unit): Option[] =>
  (unit.options ?? []).map(({ section = "", name = "", value = "" }) => ({ section, name, value }));

export const isGlobalUnit = (unit: Unit): boolean => isGlobal(optionsOf(unit));
