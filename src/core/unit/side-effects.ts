// A machine fences an exclusive service by killing its cgroup. That does not end a container that Docker runs for it,
// and it does not remove an address that the service has set up. This file finds such effects in the service's Exec
// lines, so that the lease can deal with them (../lease/outsiders.ts).

import { parseExecLine, splitCommands } from "./exec-line.ts";
import type { Assignment } from "./file.ts";
import { expandSpecifiers } from "./name.ts";
import { assignmentsIn, isSet, lastOf, listOf, type ParseContext } from "./parse-context.ts";
import { splitWords } from "./values.ts";

/** A command of a unit that runs something outside the unit's cgroup, where systemd does not end it. */
export interface Outsider {
  readonly line: number;
  /** For messages: `docker run`. */
  readonly command: string;
  /** In the slice of the exclusive units, so the fence ends it with them. */
  readonly isInSlice: boolean;
  /** The container that it starts, if it has a name: then its runtime can tell whether it runs. */
  readonly container: { readonly runtime: string; readonly name: string } | undefined;
  /** A corrected line for the hint. Undefined if no option keeps the process inside the cgroup. */
  readonly remedy: string | undefined;
  /** The PAM services whose pam_systemd moves the process to a login session. */
  readonly pamServices?: readonly string[];
}

/** The slice of all exclusive units, which are killed together. */
const slice = "flotilla.slice";
const runtimes = ["docker", "podman", "nerdctl"];
const creating = ["run", "create"];

/** Subcommands of container runtimes that leave something running. */
const starting = [...creating, ..."start restart exec compose stack service play kube pod".split(" ")];

const others: Readonly<Record<string, readonly string[]>> = {
  "systemd-run": [],
  machinectl: ["start", "shell", "login"],
  "lxc-start": [],
  "docker-compose": [],
  "podman-compose": [],
  at: [],
  batch: [],
};

/** Programs and keywords that may precede the actual command. */
const wrappers = new Set(
  "env sudo nice ionice chrt timeout nohup setsid exec command stdbuf flock if then else do while until ! {".split(
    " ",
  ),
);

/** The most options and values between a wrapper and its command. */
const wrapperWordsMax = 4;

/**
 * Programs that open a login session with Debian's PAM files, if their arguments match. `runuser` and `sudo` do so only for a
 * login shell.
 */
const logins = [
  { command: "su", pamServices: ["su", "su-l"], when: /^/ },
  { command: "runuser -l", pamServices: ["runuser-l"], when: /^(?!-u|--user)(.* )?(-|-l\w*|--login)( |$)/ },
  {
    command: "sudo -i",
    pamServices: ["sudo-i"],
    when: /^(-\S+ |(-\w*[ug]|--user|--group) [^-\s]\S* )*(-[EHn]*i|--login)/,
  },
];

export const loginServices: readonly string[] = logins.flatMap(({ pamServices }) => pamServices);

/** What a service's Exec lines and PAMName= start outside its cgroup, as far as the lines show it. Scripts are not read. */
export function readOutsiders(ctx: ParseContext): readonly Outsider[] {
  const lines = assignmentsIn(ctx, "Service")
    .filter(({ key }) => key.startsWith("Exec"))
    .flatMap(perCommand);

  const ownContainers = lines.flatMap(({ value }) => ownContainerOf(value) ?? []);
  const ofCommands = lines
    .filter(({ value }) => !runsIn(ownContainers, value))
    .flatMap((assignment) => {
      const commands = commandsIn(assignment.value);
      const started = commands.flatMap((words) => outsiderOf(ctx, assignment, words) ?? []);
      return [...started, ...loginsIn(commands, assignment.line)];
    });

  const pam = lastOf(ctx, "Service", "PAMName");
  return pam ? [...ofCommands, loginAt(pam.line, "PAMName=", [pam.text])] : ofCommands;
}

/** An assignment whose value is one command of `wholeValue`. */
type ExecCommand = Assignment & { readonly wholeValue: string };

const perCommand = (assignment: Assignment): ExecCommand[] =>
  splitCommands(assignment.value).map((value) => ({ ...assignment, value, wholeValue: assignment.value }));

/** The arguments of a line that consists of `podman SUBCOMMAND`; none for any other line. */
function podmanArguments(line: string, subcommand: string): readonly string[] {
  const [program = "", given, ...rest] = commandsIn(line)[0] ?? [];
  return baseName(program) === "podman" && given === subcommand ? rest : [];
}

/** The name of the container that a line starts within the unit's cgroup. */
function ownContainerOf(line: string): string | undefined {
  const words = podmanArguments(line, "run");
  return optionOf(words, "--cgroups") === "split" ? optionOf(words, "--name") : undefined;
}

/** Whether a line runs its command in one of these containers, and so in that container's cgroup. */
function runsIn(containers: readonly string[], line: string): boolean {
  const target = podmanArguments(line, "exec").find(
    (word) => !/^(--[\w-]+=|(--privileged|-[it]+)$)/.test(word),
  );
  return target !== undefined && containers.includes(target);
}

function loginsIn(commands: readonly (readonly string[])[], line: number): Outsider[] {
  // The script of a container runs in the container.
  const isContainer = commandAt(commands[0] ?? [], (program) => runtimes.includes(program)) !== undefined;
  return commands.slice(0, isContainer ? 1 : undefined).flatMap((words) =>
    logins.flatMap(({ command, pamServices, when }) => {
      const at = commandAt(words, (program) => program === command.split(" ")[0]);
      const isLogin = at !== undefined && when.test(words.slice(at + 1).join(" "));
      return isLogin ? loginAt(line, command, pamServices) : [];
    }),
  );
}

const loginAt = (line: number, command: string, pamServices: readonly string[]): Outsider => ({
  line,
  command,
  isInSlice: false,
  container: undefined,
  remedy: undefined,
  pamServices,
});

/** The commands in an Exec line, and in a shell script within it, as words without systemd's prefixes. */
function commandsIn(value: string): (readonly string[])[] {
  const { program, words } = parseExecLine(value, "drop");
  const scripts = words.filter((word) => /\s/.test(word)).flatMap((word) => word.split(/[;&|\n]+|\$\(|`/));
  return [
    [program, ...words.slice(1)],
    ...scripts.map((script) => splitWords(script.trim(), "drop") ?? script.trim().split(/\s+/)),
  ];
}

function outsiderOf(
  ctx: ParseContext,
  assignment: ExecCommand,
  words: readonly string[],
): Outsider | undefined {
  const at = commandAt(words);
  if (at === undefined) return undefined;

  const { line } = assignment;
  const program = baseName(words[at] ?? "");
  const rest = words.slice(at + 1);

  if (!runtimes.includes(program)) {
    const subcommands = others[program] ?? [];
    const sub = rest.find((word) => subcommands.includes(word));
    if (subcommands.length > 0 && sub === undefined) return undefined;

    const command = [program, ...(sub ? [sub] : [])].join(" ");
    return { line, command, isInSlice: false, container: undefined, remedy: undefined };
  }

  // `podman volume create` leaves nothing that runs.
  if (["volume", "network", "secret"].includes(rest.find((word) => !word.startsWith("-")) ?? "")) {
    return undefined;
  }

  const sub = rest.find((word) => starting.includes(word));
  if (sub === undefined) return undefined;
  if (program === "podman" && ["split", "disabled"].includes(optionOf(rest, "--cgroups") ?? "")) {
    return undefined;
  }

  const name = creating.includes(sub) ? optionOf(rest, "--name") : sub === "start" ? rest.at(-1) : undefined;
  return {
    line,
    command: `${program} ${sub}`,
    isInSlice: optionOf(rest, "--cgroup-parent") === slice,
    container: isKept(rest) ? undefined : containerOf(ctx, program, name),
    remedy: creating.includes(sub) ? remedyFor(assignment, program, sub) : undefined,
  };
}

const startsOutside = (program: string): boolean =>
  runtimes.includes(program) || Object.hasOwn(others, program);

/** The position of the actual program: the first word, or one after its wrappers. */
export function commandAt(words: readonly string[], isSought = startsOutside): number | undefined {
  let left = 1;
  for (const [i, word] of words.entries()) {
    if (left-- === 0) return undefined;

    const program = baseName(word);
    if (isSought(program)) return i;
    if (wrappers.has(program) || /^\w+=/.test(word)) left = wrapperWordsMax;
  }

  return undefined;
}

const baseName = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/** `--option=value` or `--option value`. */
function optionOf(words: readonly string[], option: string): string | undefined {
  const at = words.findIndex((word) => word === option || word.startsWith(`${option}=`));
  const word = words[at];
  return word === option ? words[at + 1] : word?.slice(option.length + 1);
}

/** The runtime restarts such a container by itself. */
const isKept = (words: readonly string[]): boolean => (optionOf(words, "--restart") ?? "no") !== "no";

function containerOf(
  { name: unit }: ParseContext,
  runtime: string,
  given: string | undefined,
): Outsider["container"] {
  const name = expandSpecifiers(given ?? "", unit) ?? "";
  return /^[A-Za-z0-9][A-Za-z0-9_.-]*$/.test(name) ? { runtime, name } : undefined;
}

const REMEDY_LENGTH_MAX = 1_000;

/** The line with an option that keeps the container within reach of the fence. */
function remedyFor({ key, value, wholeValue }: ExecCommand, program: string, sub: string): string {
  const option = program === "podman" ? "--cgroups=split" : `--cgroup-parent=${slice}`;
  const corrected = value.replace(new RegExp(`(${program}\\b.*?\\s${sub})(\\s)`), `$1 ${option}$2`);

  // Each of thousands of commands would repeat their whole line.
  if (wholeValue.length > REMEDY_LENGTH_MAX && wholeValue !== value) return `${key}=... ${corrected} ...`;
  return `${key}=${wholeValue.replace(value, () => corrected)}`;
}

/** What a service sets up outside its processes and mounts, such as an address, and undoes with its own commands. */
export interface Setup {
  /** The first command that undoes it. */
  readonly line: number;
  /**
   * What undoes it after a failed start, when systemd does not run ExecStop=:
   * - `post`: ExecStopPost=.
   * - `one`: nothing is needed, because the start is a single command, which sets nothing up if it fails.
   * - `many`: nothing does, and it is unknown how far the start got.
   */
  readonly after: "post" | "one" | "many";
}

/** Commands that only end processes or containers, or clean up files. Skipping them does not affect other machines. */
const harmless = new Set(
  (
    "docker podman nerdctl kill pkill killall start-stop-daemon redis-cli valkey-cli nginx apachectl apache2ctl httpd " +
    "pg_ctl pg_ctlcluster mysqladmin mariadb-admin rabbitmqctl rm rmdir mkdir install touch chown chmod find sleep " +
    "sync true test [ echo printf logger"
  ).split(" "),
);

/**
 * A service sets something up if it has no processes, or has commands before or after its main process, and if it has stop
 * commands that are not known to be harmless.
 */
export function readSetup(ctx: ParseContext): Setup | undefined {
  if (ctx.name.type !== "service") return undefined;

  const commands = (key: string) => listOf(ctx, "Service", key).flatMap(perCommand);

  // With its own root directory nothing could record how the commands end.
  if (["RootDirectory", "RootImage"].some((key) => lastOf(ctx, "Service", key))) return undefined;

  const staysUp = isSet(ctx, "Service", "RemainAfterExit");
  const around = [...commands("ExecStartPre"), ...commands("ExecStartPost")];
  if (!staysUp && around.length === 0) return undefined;

  const stops = commands("ExecStop").filter(({ value }) => !isHarmless(value));
  const posts = commands("ExecStopPost").filter(({ value }) => !isHarmless(value));
  const [first] = [...stops, ...posts];
  if (!first) return undefined;

  const starts = around.length + commands("ExecStart").length;
  return { line: first.line, after: stops.length === 0 ? "post" : starts === 1 ? "one" : "many" };
}

function isHarmless(line: string): boolean {
  if (/\$\{?MAINPID\b/.test(line)) return true;

  // This only corrects the unit's own result.
  if (/^\S+ \S+\.prepare\.sh accept_stop /.test(line)) return true;

  // This only waits for a lock.
  if (/^-?flock [\w ./@-]+ true$/.test(line)) return true;

  const [words = [], ...scripts] = commandsIn(line);
  const all = scripts.length > 0 ? scripts : [words];
  return all.every(([program = "true"]) => harmless.has(baseName(program)));
}
