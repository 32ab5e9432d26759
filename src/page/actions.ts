// The buttons of the web UI that change something about a unit or a machine. Each is a question, which dialog.ts asks
// before it runs the code of the command. A button appears only if the user's token has the role for it.

import type { VNode } from "preact";
import type { AnswerOf } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { isRunning } from "../api/contract/unit-status.ts";
import { plural } from "../api/contract/words.ts";
import { moveUnit } from "../cli/commands/move.ts";
import { restartUnits } from "../cli/commands/restart.ts";
import { startKnownUnit } from "../cli/commands/start.ts";
import { stopUnits } from "../cli/commands/stop.ts";
import { shortUnitName } from "../cli/units/selection.ts";
import { includes, type Role } from "../core/cluster/credentials.ts";
import { isProject } from "../features/containers/decisions/project-units.ts";
import { drain, undrain } from "../features/maintenance/commands/machine.ts";
import type { Address } from "./address.ts";
import { ask, fetched, keepOnly, type Question } from "./dialog.ts";
import { sortMachines } from "./overview.ts";
import { type Children, h } from "./pieces.ts";
import type { Live } from "./requests.ts";
import { print } from "./session.ts";

export interface ViewContext {
  readonly live: Live;
  readonly address: Address;
  readonly nowMs: number;
  /** Schedules a redraw after a change of local state. */
  redraw(): void;
}

export const may = ({ live }: ViewContext, role: Role): boolean => includes(live.role, role);

function buttons(context: ViewContext, basis: string, all: readonly (Question | false)[]): VNode | null {
  if (!may(context, "operate") || !context.live.isCurrent) return null;

  const questions = all.flatMap((one) => (one ? { ...one, basis } : []));
  keepOnly(questions);
  return h(
    "div",
    { class: "actions", key: "actions" },
    questions.map((one) =>
      h("button", { key: one.button, onclick: () => ask(one, context.redraw) }, one.button),
    ),
  );
}

const waiting = { block: true };

/** `members` are the other units of a project. */
export function unitActions(
  context: ViewContext,
  unit: UnitView,
  members: readonly UnitView[],
): VNode | null {
  const { name, machine, desired, isTemplate, isGlobal, isDestroyed, partOf } = unit;
  if (isTemplate || isDestroyed || partOf) return null;

  const where = machine ? `on ${callMachine(machine)}` : isGlobal ? "on every eligible machine" : "";
  const subject = isProject(unit) ? "The project's containers" : "The unit";
  const whole = [unit, ...members].filter((one) => !one.partOf);

  return buttons(context, unit.hash + where, [
    whole.some((one) => one.desired !== "launched") && {
      title: `Start ${name}?`,
      what: () =>
        `${subject} will start ${where || "on a machine chosen by the scheduler"}, with all dependencies.`,
      button: "Start",
      run: (session) => startKnownUnit(session, name, waiting),
    },
    desired === "launched" && {
      title: `Restart ${name}?`,
      what: () => `${subject} will restart ${where}, along with any units that systemd then stops.`,
      button: "Restart",
      run: async (session) => {
        await restartUnits(session, [isProject(unit) ? shortUnitName(name) : name], waiting);
        print(`${name} has restarted.`);
      },
    },
    machine !== null && desired === "launched" && moveQuestion(context, unit, machine),
    whole.some((one) => one.desired === "launched" || one.observed.some(isRunning)) && {
      title: `Stop ${name}?`,
      what: () => `${subject} will stop ${where} and remain loaded.`,
      button: "Stop",
      run: (session) => stopUnits(session, [name], waiting),
    },
  ]);
}

function moveQuestion(
  context: ViewContext,
  { name }: UnitView,
  from: NonNullable<UnitView["machine"]>,
): Question {
  let to = "";
  const others = sortMachines(context.live.cluster.machines.values()).filter(
    ({ id, status }) => id !== from.id && status === "ready",
  );

  return {
    title: `Move ${name}?`,
    what: () => [
      h(
        "p",
        {},
        `The unit will stop on ${callMachine(from)} and start on another machine. This causes brief downtime. `,
        companions(context, name),
      ),
      h(
        "label",
        {},
        "To ",
        h(
          "select",
          { onchange: ({ target }) => (to = (target as HTMLSelectElement).value) },
          h("option", { value: "" }, "a machine chosen by the scheduler"),
          others.map((machine) => h("option", { value: machine.id, key: machine.id }, callMachine(machine))),
        ),
      ),
    ],
    button: "Move",
    run: (session) => moveUnit(session, name, to || undefined, waiting),
  };
}

/** Names the other units of the group, which move with this one. */
function companions(context: ViewContext, name: string): Children {
  const answer = fetched<AnswerOf<"GET /v1/groups">>(context, "/v1/groups", name);
  if (answer.kind !== "here") return null;

  const others =
    answer.value.groups.find(({ units }) => units.includes(name))?.units.filter((one) => one !== name) ?? [];
  return others.length === 0 ? null : `${others.join(", ")} will move with it.`;
}

export function machineActions(context: ViewContext, machine: MachineView): VNode | null {
  const called = callMachine(machine);

  return buttons(context, "", [
    machine.drain === null
      ? {
          title: `Drain ${called}?`,
          what: () =>
            `${plural(machine.units, "unit")} will move to other machines, up to four groups at a time, with brief downtime for each. No units will be scheduled on this machine until it is undrained.`,
          button: "Drain",
          run: (session) => drain(session, machine.id, waiting),
        }
      : {
          title: `Undrain ${called}?`,
          what: () =>
            "Units can be scheduled on this machine again. Units that were moved away do not move back.",
          button: "Undrain",
          run: (session) => undrain(session, machine.id),
        },
  ]);
}
