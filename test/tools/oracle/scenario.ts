// A scenario is a few unit files and a list of steps. This file defines the notation of both.

/**
 * A step is a verb and its units.
 *
 * | Step | With systemd | With Flotilla |
 * |---|---|---|
 * | `start`, `stop`, `restart` | that verb of systemctl | that verb of flotillactl |
 * | `release` | a new revision, `daemon-reload` and `try-restart` | a new revision and `apply` |
 * | `replace` | a new revision, `daemon-reload` and `restart` | a new revision and `start --replace` |
 * | `deploy` | `start` of the named units | the first `apply`, with the default states |
 * | `leader` | nothing | a restart of the only member |
 * | `leader STEP` | the step | the step with `--no-block`, and then a restart of the only member |
 *
 * The other steps are the same for both: `systemctl ARGUMENT...` is an administrator's command on the machine, `crash` and
 * `finish` make a process fail or succeed, `connect` uses a socket unit, and `touch` triggers a path unit.
 */
export type Step = string;

export interface Scenario {
  readonly name: string;
  /**
   * The text of each unit, by name. Before the first step, Flotilla's copies are loaded and its templates submitted, unless that
   * step is `deploy`. A text may contain `{probe}`, `{revision}`, `{prefix}` (of the unit names) and `{directory}`.
   */
  readonly units: Readonly<Record<string, string>>;
  /** Units that are installed on the machine, and that Flotilla does not manage. */
  readonly hostUnits?: Readonly<Record<string, string>>;
  readonly steps: readonly Step[];
}

export function parseStep(step: Step): { verb: string; words: string[] } {
  const [verb = "", ...words] = step.split(" ");
  return { verb, words };
}

/** The given lines belong to [Unit] until one of them begins a section. */
export const unit = (...lines: string[]): string =>
  `${["[Unit]", "Description=revision {revision}", "StartLimitIntervalSec=0", ...lines].join("\n")}\n`;

const service =
  (type: string, mode: string) =>
  (...lines: string[]): string =>
    `[Service]\nType=${type}\nExecStart={probe} %n {revision} ${mode}\n${unit(...lines)}`;

export const daemon = service("notify", "daemon");
export const simpleDaemon = service("simple", "daemon");
export const job = service("oneshot", "job");
export const failingJob = service("oneshot", "failing");

/** A job that runs until a step ends it. Its name must begin with `slow`, so that the oracle does not wait for it. */
export const slowJob = service("oneshot", "slow");

export const EXCLUSIVE = "[X-Flotilla]\nExclusive=yes\n";

export const isTemplate = (name: string): boolean => name.includes("@.");

/** The units of any other scenario are submitted before its first step, together with those of its whole batch. */
export const deploysOwnUnits = ({ steps }: Scenario): boolean => steps[0]?.startsWith("deploy") ?? false;

/** The units that the scenario's unit `name` lists in any of these options. */
export function namedBy({ units, hostUnits }: Scenario, name: string, ...options: string[]): string[] {
  const text = units[name] ?? units[name.replace(/@.*\./, "@.")] ?? hostUnits?.[name] ?? "";
  const lines = text.matchAll(new RegExp(`^(?:${options.join("|")})=(.*)$`, "gm"));
  return [...lines].flatMap(([, names = ""]) => names.replaceAll("%n", name).split(" "));
}

export const REQUIREMENTS = ["Requires", "BindsTo", "Requisite"];
export const STARTS = [...REQUIREMENTS, "Wants", "Upholds", "OnFailure", "OnSuccess"];

/** The units that `name` refers to through these options, directly or through other units. It is one of them. */
export function reachedFrom(scenario: Scenario, name: string, options: readonly string[]): Set<string> {
  const reached = new Set([name]);
  for (const unit of reached) {
    for (const other of relationsOf(scenario, unit, options)) {
      reached.add(other);
    }
  }

  return reached;
}

/** Includes the relations that systemd derives from other options. */
function relationsOf(scenario: Scenario, name: string, options: readonly string[]): string[] {
  const inverse = [
    ...(options.includes("Requires") ? ["RequiredBy"] : []),
    ...(options.includes("Wants") ? ["WantedBy"] : []),
  ];

  const names = Object.keys(scenario.units);
  const isTrigger = options.includes("Wants") && /\.(socket|timer|path)$/.test(name);
  const needsMount = options.includes("Requires") && namedBy(scenario, name, "RequiresMountsFor").length > 0;

  return [
    ...namedBy(scenario, name, ...options),
    ...names.filter((other) => inverse.some((option) => namedBy(scenario, other, option).includes(name))),
    ...(isTrigger ? [name.replace(/\.\w+$/, ".service")] : []),
    ...(needsMount ? names.filter((other) => other.endsWith(".mount")) : []),
  ];
}
