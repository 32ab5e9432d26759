// Turns a generated graph into a directory for three machines, with commands for it.
//
// Two runs must place a graph alike, so the scheduler never has a choice. A graph is one group, apart from its global units,
// and fits only m1 and one worker. It begins on m1, moves to its worker, and is brought back by a drain or a power cut.
import { type Choice, createChoice } from "../../chaos/fault.ts";
import { createRandom } from "../../sim/clock.ts";
import { chooseExclusive, createNode, createNodes, type Node, textOf } from "../graphs.ts";
import { EXCLUSIVE, type Scenario, type Step, unit } from "../scenario.ts";

/** Its steps are commands of flotillactl, except for `drain` and `power-cut`, which all deployments take together. */
export interface Deployment extends Scenario {
  /** The list `load` of its flotilla.toml. */
  readonly loaded: readonly string[];
}

/** If both units are launched, the result of these depends on which one a new machine starts first. */
const RACING_OPTIONS = ["Requisite", "Conflicts"];

const DISTANT_TIMER = unit("[Timer]", "OnActiveSec=1w");

/** Perhaps adds a unit that hands over to a service, or takes over from it. */
function addCompanion(choice: Choice, nodes: Node[]): void {
  const services = nodes.filter(({ kind }) => kind === "daemon");
  if (services.length === 0 || choice.isTrue(0.6)) {
    return;
  }

  const service = choice.isTrue(0.6) ? services[0]! : choice.among(services);
  const role = choice.among(["backup", "prepare", "fallback"] as const);
  const companion = createNode(role, role === "fallback" ? "daemon" : "job");
  nodes.push(companion);

  if (role === "fallback") {
    service.lines.push(`OnFailure=${companion.name}`);
  } else {
    const options = role === "backup" ? ["Conflicts", "After", "OnSuccess", "OnFailure"] : ["OnSuccess"];
    companion.lines.push(...options.map((option) => `${option}=${service.name}`));
  }
}

function createSteps(
  choice: Choice,
  subjects: readonly string[],
  all: readonly string[],
  worker: string,
): Step[] {
  const root = subjects[0]!;
  const subject = (): string => (choice.isTrue(0.4) ? root : choice.among(subjects));

  const command = (): Step => {
    const verb = choice.among(["start", "start", "start", "stop", "stop", "restart", "apply"]);
    return verb === "apply" ? verb : `${verb} ${subject()}`;
  };

  return [
    ...(choice.isTrue(0.6) ? ["apply", command()] : [`load ${all.join(" ")}`, `start ${root}`]),
    command(),
    `move ${root} ${worker}`,
    command(),
    "drain m2",
    "power-cut m3",
    command(),
    `${choice.among(["destroy", "destroy", "unload"])} ${subject()}`,
  ];
}

export function generateDeployment(seed: number): Deployment {
  const choice = createChoice(createRandom(seed));
  const nodes = createNodes(choice, RACING_OPTIONS);
  const root = nodes[0]!;
  const subjects = nodes.map(({ name }) => name);
  const exclusive = chooseExclusive(choice, nodes);
  addCompanion(choice, nodes);

  const globals = nodes.filter((node) => node.lines.length === 0 && node !== exclusive && choice.isTrue(0.4));
  const loaded = nodes.filter(
    (node) =>
      node !== root && subjects.includes(node.name) && choice.isTrue(globals.includes(node) ? 0.8 : 0.3),
  );

  // A drain moves one group at a time, so it gets the smaller share.
  const worker = choice.among(["m2", "m3", "m3"]);

  const isRequired = ({ name }: Node): boolean =>
    nodes.some(({ lines }) => lines.includes(`Requires=${name}`) || lines.includes(`BindsTo=${name}`));

  const placementOf = (node: Node): string => {
    const machines = `[X-Fleet]\nMachineMetadata="host=m1" "host=${worker}"\n`;
    if (globals.includes(node)) {
      return `${machines}Global=true\n`;
    }

    return node === root || isRequired(node) ? machines : `${machines}MachineOf=${root.name}\n`;
  };

  // The processes log their machine too, as in `m1/a.service`.
  const fileOf = (node: Node): string =>
    textOf(node).replace("%n", "%H/%n") + placementOf(node) + (node === exclusive ? EXCLUSIVE : "");

  const units = Object.fromEntries(nodes.map((node) => [node.name, fileOf(node)]));
  if ("backup.service" in units) {
    units["backup.timer"] = DISTANT_TIMER;
  }

  return {
    name: `graph-${seed}`,
    units,
    loaded: loaded.map(({ name }) => name),
    steps: createSteps(choice, subjects, Object.keys(units), worker),
  };
}
