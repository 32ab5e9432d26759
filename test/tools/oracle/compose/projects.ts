// Generates a small Compose project, and steps for it, from a seed.
import { type Choice, createChoice } from "../../chaos/fault.ts";
import { createRandom } from "../../sim/clock.ts";
import { parseStep, type Step } from "../scenario.ts";

export interface Dependency {
  readonly condition: "service_started" | "service_healthy" | "service_completed_successfully";
  readonly restart: boolean;
  readonly required: boolean;
}

export interface Service {
  readonly name: string;
  /** A server publishes a port, a worker runs without one, and a job ends after a second. */
  readonly kind: "server" | "worker" | "job";
  /** Empty if the key is absent. */
  readonly restart: string;
  readonly port: number | undefined;
  readonly hasHealthCheck: boolean;
  /** The exit status after SIGTERM. */
  readonly stopStatus: number;
  /** Only the profile `on` is active. */
  readonly profile: "on" | "off" | "";
  readonly dependsOn: Readonly<Record<string, Dependency>>;
}

/**
 * | Step | With Compose | With Flotilla |
 * |---|---|---|
 * | `up` | `up -d` | `apply` |
 * | `repair` | `up -d` | `apply --repair` |
 * | `change SERVICE` | a new command and `up -d` | a new command and `apply` |
 * | `scale COUNT [new]` | that `scale:` for the replicated service, perhaps with a new command, and `up -d` | the same, and `apply` |
 * | `start`, `stop`, `restart` | that verb, for the project or one service | the same |
 * | `engine-stop SERVICE` | `docker stop` | `podman stop` |
 * | `kill`, `exit-0`, `exit-1` | a signal to the process of a service | the same |
 * | `reboot` | an orderly reboot | the same |
 * | `move`, `drain`, `power-cut` | nothing | that, to or of the named machine |
 */
export interface Project {
  readonly name: string;
  readonly services: readonly Service[];
  readonly steps: readonly Step[];
}

export type MachineCount = 1 | 3;

export const APPLIES = ["up", "repair", "change", "scale"];
export const RELOCATIONS = ["reboot", "move", "drain", "power-cut"];

/** A further worker in the projects that have `scale` steps. It depends on nothing. */
export const REPLICATED = "r";

export const IMAGE = "localhost/oracle-probe";

/** The directory of the probes' logs, in the rig's shared storage. */
export const LOGS = "oracle/logs";

const NAMES = ["a", "b", "c", "d"];
const POLICIES = ["", "", "no", "on-failure", "on-failure", "always", "unless-stopped"];

/** The published ports lie below those that the kernel assigns. */
const portOf = (seed: number, index: number): number => 10_000 + (seed % 5_000) * NAMES.length + index;

function createDependency(choice: Choice, on: Service): Dependency {
  const strict = on.kind === "job" ? "service_completed_successfully" : "service_healthy";
  const canBeStrict = on.kind === "job" || on.hasHealthCheck;

  return {
    condition: canBeStrict && choice.isTrue(0.8) ? strict : "service_started",
    restart: choice.isTrue(0.15),
    required: choice.isTrue(0.85),
  };
}

function createServices(choice: Choice, seed: number): Service[] {
  const count = choice.among([2, 2, 2, 3, 3, 4]);
  const services: Service[] = [];

  for (const [index, name] of NAMES.slice(0, count).entries()) {
    // Nothing depends on the last service, so it may have a profile.
    const isLast = index === count - 1;
    const kinds = ["server", "server", "server", "worker", "job", "job"] as const;
    const kind = choice.among(isLast ? kinds.slice(0, 4) : kinds);
    const profiles = count > 2 ? (["", "on", "off"] as const) : (["", "", "on"] as const);
    const needed = services.filter((_, other) => choice.isTrue(other === index - 1 ? 0.8 : 0.3));

    services.push({
      name,
      kind,
      restart: choice.among(kind === "job" ? POLICIES.slice(0, 4) : POLICIES),
      port: kind === "server" ? portOf(seed, index) : undefined,
      hasHealthCheck: kind !== "job" && choice.isTrue(0.35),
      stopStatus: choice.among([0, 0, 143]),
      profile: isLast ? choice.among(profiles) : "",
      dependsOn: Object.fromEntries(needed.map((on) => [on.name, createDependency(choice, on)])),
    });
  }

  return services;
}

/** The steps that concern whole machines have the same places in all projects, so that a batch can share them. */
function createSteps(choice: Choice, services: readonly Service[], machines: MachineCount): Step[] {
  const active = services.filter(({ profile }) => profile !== "off");
  const lasting = active.filter(({ kind }) => kind !== "job");
  const anyService = (): string => choice.among(active).name;

  const disturbance = (): Step => {
    const endings = lasting.length > 0 ? ["engine-stop", "kill", "exit-0", "exit-0", "exit-1"] : [];
    const verb = choice.among([...endings, "stop", "stop", "stop", "stop", "change", "restart"]);

    if (endings.includes(verb)) {
      return `${verb} ${choice.among(lasting).name}`;
    }

    return verb !== "change" && choice.isTrue(0.25) ? verb : `${verb} ${anyService()}`;
  };

  const remedy = (): Step => {
    const verb = choice.among(["up", "repair", "change", "start", "start", "start", "restart", "restart"]);
    const isForService = verb === "change" || (verb.endsWith("start") && choice.isTrue(0.6));
    return isForService ? `${verb} ${anyService()}` : verb;
  };

  return machines === 1
    ? ["up", disturbance(), remedy(), disturbance(), "reboot", remedy()]
    : ["up", disturbance(), "move m3", remedy(), disturbance(), "drain m3", disturbance(), "power-cut m2"];
}

/** Each count differs from the one before it. */
function withScaling(choice: Choice, steps: readonly Step[]): Step[] {
  let count = 2;
  return steps.map((step, index) => {
    if (index === 0 || RELOCATIONS.includes(parseStep(step).verb)) return step;

    count = choice.among([0, 1, 1, 2, 3].filter((other) => other !== count));
    return `scale ${count}${choice.isTrue(0.6) ? " new" : ""}`;
  });
}

/** The count and revision of the replicated service after these steps. Undefined if the project has none. */
export function scaleAfter(
  { steps }: Project,
  done: readonly Step[],
): { count: number; revision: number } | undefined {
  const scalings = (all: readonly Step[]) => all.map(parseStep).filter(({ verb }) => verb === "scale");
  if (scalings(steps).length === 0) return undefined;

  return {
    count: Number(scalings(done).at(-1)?.words[0] ?? 2),
    revision: 1 + scalings(done).filter(({ words }) => words[1] === "new").length,
  };
}

export function generateProject(seed: number, machines: MachineCount): Project {
  const choice = createChoice(createRandom(seed));
  const services = createServices(choice, seed);
  const steps = createSteps(choice, services, machines);
  return { name: `p${seed}`, services, steps: seed % 5 === 0 ? withScaling(choice, steps) : steps };
}

/** The text of compose.yaml after these steps. `storage` is the mount point of the shared storage. */
export function composeFileOf(project: Project, done: readonly Step[], storage: string): string {
  const logs = `${storage}/${LOGS}`;

  // Checks are rare, because each costs a process of the engine. Flotilla ignores `start_interval`, and needs none.
  const healthcheck = {
    test: ["CMD", "/bin/test", "-e", "/dev/shm/index.html"],
    interval: "60s",
    start_period: "120s",
    start_interval: "1s",
  };

  const services = project.services.map((service) => {
    const { name, kind, restart, port, hasHealthCheck, stopStatus, profile, dependsOn } = service;
    const revision = 1 + done.filter((step) => step === `change ${name}`).length;

    const definition = {
      image: IMAGE,
      command: ["/bin/sh", "/bin/probe", project.name, name, revision, kind, stopStatus].map(String),
      volumes: [`${logs}:/logs`],
      restart: restart || undefined,
      ports: port === undefined ? undefined : [`${port}:80`],
      healthcheck: hasHealthCheck ? healthcheck : undefined,
      profiles: profile ? [profile] : undefined,
      depends_on: dependsOn,
    };

    return [name, definition];
  });

  const scale = scaleAfter(project, done);
  if (scale) {
    const command = [
      "/bin/sh",
      "/bin/probe",
      project.name,
      REPLICATED,
      String(scale.revision),
      "worker",
      "0",
    ];
    const definition = {
      image: IMAGE,
      command,
      volumes: [`${logs}:/logs`],
      restart: "always",
      scale: scale.count,
    };
    services.push([REPLICATED, definition]);
  }

  const file = { "x-flotilla": { paths: { [logs]: "shared" } }, services: Object.fromEntries(services) };
  return JSON.stringify(file, undefined, 2);
}
