// Generates a small graph of units, and commands for it, from a seed. The graphs avoid what systemd itself does not do the
// same way every time, such as a transaction that both wants a unit and conflicts with it.
import { type Choice, createChoice } from "../chaos/fault.ts";
import { createRandom } from "../sim/clock.ts";
import { daemon, EXCLUSIVE, job, type Scenario, type Step, unit } from "./scenario.ts";

export interface Node {
  readonly name: string;
  readonly kind: "daemon" | "job" | "setup" | "target";
  readonly lines: string[];
}

export function createNode(letter: string, kind: Node["kind"]): Node {
  return { name: `${letter}.${kind === "target" ? "target" : "service"}`, kind, lines: [] };
}

export function textOf({ kind, lines }: Node): string {
  switch (kind) {
    case "daemon":
      return daemon(...lines);
    case "job":
      return job(...lines);
    case "setup":
      return job(...lines, "[Service]", "RemainAfterExit=yes");
    case "target":
      return unit(...lines);
  }
}

type OptionChoice = (options: readonly string[]) => string;

function relate(choice: Choice, chooseOption: OptionChoice, from: Node, to: Node): void {
  const toAny = ["Wants", "Wants", "Requires", "Requires"];
  const option = chooseOption(to.kind === "job" ? toAny : [...toAny, "BindsTo", "PartOf", "Requisite"]);
  from.lines.push(`${option}=${to.name}`);

  // Without an order, it depends on timing whether a unit starts before its requirement fails.
  if (option !== "Wants" || choice.isTrue(0.6)) {
    from.lines.push(`After=${to.name}`);
  }

  if (option === "Wants" && choice.isTrue(0.3)) {
    to.lines.push(`PartOf=${from.name}`);
  }
}

/** The first node is the root, from which the others can be reached. */
export function createNodes(choice: Choice, avoidedOptions: readonly string[] = []): Node[] {
  const chooseOption: OptionChoice = (options) =>
    choice.among(options.filter((option) => !avoidedOptions.includes(option)));

  const others = ["b", "c", "d"].slice(0, choice.among([1, 2, 2, 3]));
  const nodes = [
    createNode("a", choice.among(["daemon", "daemon", "daemon", "target"])),
    ...others.map((letter) =>
      createNode(letter, choice.among(["daemon", "daemon", "daemon", "job", "setup"])),
    ),
  ];

  for (const [index, to] of nodes.entries()) {
    const earlier = nodes.slice(0, index);
    const parent = index > 0 ? choice.among(earlier) : undefined;
    for (const from of earlier.filter((node) => node === parent || choice.isTrue(0.2))) {
      relate(choice, chooseOption, from, to);
    }
  }

  // These options get a unit of their own, because they could contradict the others.
  if (choice.isTrue(0.4)) {
    const option = chooseOption(["OnFailure", "OnSuccess", "Upholds", "Conflicts", "PropagatesStopTo"]);
    const extra = createNode("x", option.startsWith("On") ? "job" : "daemon");
    const owners = nodes.filter(({ kind }) => kind === "daemon");

    if (owners.length > 0) {
      choice.among(owners).lines.push(`${option}=${extra.name}`);
      nodes.push(extra);
    }
  }

  return nodes;
}

export const chooseExclusive = (choice: Choice, nodes: readonly Node[]): Node | undefined =>
  choice.isTrue(0.35) ? choice.among(nodes.filter(({ kind }) => kind !== "target")) : undefined;

function createStep(choice: Choice, nodes: readonly Node[]): Step {
  const { name, kind } = choice.among(nodes);
  const verbs = ["start", "start", "stop", "stop", "restart", "restart", "release", "release", "replace"];
  return `${choice.among(kind === "daemon" ? [...verbs, "crash"] : verbs)} ${name}`;
}

export function generateGraph(seed: number): Scenario {
  const choice = createChoice(createRandom(seed));
  const nodes = createNodes(choice);
  const exclusive = chooseExclusive(choice, nodes);

  const someSteps = (length: number): Step[] => Array.from({ length }, () => createStep(choice, nodes));
  const steps = [`start ${nodes[0]?.name}`, ...someSteps(2), "leader", ...someSteps(3)];

  return {
    name: `graph-${seed}`,
    units: Object.fromEntries(
      nodes.map((node) => [node.name, textOf(node) + (node === exclusive ? EXCLUSIVE : "")]),
    ),
    steps,
  };
}
