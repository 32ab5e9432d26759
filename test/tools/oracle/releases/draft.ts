// A directory of units while it is being generated: a random graph, to which a topic adds units.
//
// Two runs must place it alike, so the scheduler never has a choice. Apart from its global units and those that stay on m1, it
// is one group, which fits only m1 and one worker.
import type { Choice } from "../../chaos/fault.ts";
import { chooseExclusive, createNode, createNodes, type Node, textOf } from "../graphs.ts";
import { EXCLUSIVE, unit } from "../scenario.ts";

export interface Part extends Node {
  /** Its desired state is `loaded`, by the list `load` of flotilla.toml. */
  isLoaded?: boolean;
  hasTimer?: boolean;
  /** By default, it follows the root. The machine's own units are unknown to Flotilla. */
  place?: "global" | "m1" | "own" | { readonly beside: Part };
  /** Further sections of its file. */
  sections?: string;
}

export interface Draft {
  readonly choice: Choice;
  readonly root: Part;
  readonly parts: Part[];
  /** The units that any command may name. */
  readonly subjects: string[];
}

/** If both units are launched, the result of these depends on which one a new machine starts first. */
const RACING_OPTIONS = ["Requisite", "Conflicts"];

const DISTANT_TIMER = unit("[Timer]", "OnActiveSec=1w");

export function createDraft(choice: Choice): Draft {
  const parts: Part[] = createNodes(choice, RACING_OPTIONS);
  const exclusive = chooseExclusive(choice, parts);

  for (const [index, part] of parts.entries()) {
    if (part === exclusive) {
      part.sections = EXCLUSIVE;
    } else if (part.lines.length === 0 && choice.isTrue(0.4)) {
      part.place = "global";
    }

    part.isLoaded = index > 0 && choice.isTrue(part.place === "global" ? 0.8 : 0.3);
  }

  return { choice, root: parts[0]!, parts, subjects: parts.map(({ name }) => name) };
}

export function addPart(draft: Draft, stem: string, kind: Node["kind"], traits: Partial<Part> = {}): Part {
  const part = { ...createNode(stem, kind), ...traits };
  draft.parts.push(part);
  return part;
}

export const timerOf = ({ name }: Part): string => name.replace(".service", ".timer");

function placementOf({ root, parts }: Draft, part: Part, worker: string): string {
  const { name, place = { beside: root } } = part;
  const machines = `[X-Fleet]\nMachineMetadata="host=m1" "host=${worker}"\n`;

  const isRequired = parts.some(
    ({ lines }) => lines.includes(`Requires=${name}`) || lines.includes(`BindsTo=${name}`),
  );

  switch (place) {
    case "own":
      return "";
    case "m1":
      return "[X-Fleet]\nMachineMetadata=host=m1\n";
    case "global":
      return `${machines}Global=true\n`;
    default:
      return part === root || isRequired ? machines : `${machines}MachineOf=${place.beside.name}\n`;
  }
}

/** The text of each unit, by name: of the machine's own units, or of the others. */
export function filesOf(draft: Draft, worker: string, areOwn: boolean): Record<string, string> {
  const files: Record<string, string> = {};

  for (const part of draft.parts.filter(({ place }) => (place === "own") === areOwn)) {
    // The processes log their machine too, as in `m1/a.service`.
    const text = textOf(part).replace("%n", "%H/%n");
    files[part.name] = text + placementOf(draft, part, worker) + (part.sections ?? "");

    if (part.hasTimer) {
      files[timerOf(part)] = DISTANT_TIMER;
    }
  }

  return files;
}
