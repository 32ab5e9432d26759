// The buttons of the web UI that change something about a unit or a machine. Each is described as a question, which
// dialog.ts asks before it sends the request. A button appears only if the user's token has the role for it.

import type { VNode } from "preact";
import type { MachineView } from "../api/contract/machine.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { MoveAnswer, UnitView } from "../api/contract/unit.ts";
import { isRunning } from "../api/contract/unit-status.ts";
import { plural } from "../api/contract/words.ts";
import { includes, type Role } from "../core/cluster/credentials.ts";
import type { Address } from "./address.ts";
import { ask, fetched, type Question } from "./dialog.ts";
import { sortMachines } from "./overview.ts";
import { type Children, h } from "./pieces.ts";
import { change, type Live } from "./requests.ts";

export interface ViewContext {
  readonly live: Live;
  readonly address: Address;
  readonly nowMs: number;
  /** Schedules a redraw after a change of local state. */
  redraw(): void;
}

export const may = ({ live }: ViewContext, role: Role): boolean => includes(live.role, role);

const buttons = (context: ViewContext, questions: readonly (Question | false)[]): VNode | null =>
  may(context, "operate")
    ? h(
        "div",
        { class: "actions", key: "actions" },
        questions.map((question) => {
          if (!question) return null;

          const label = question.button;
          return h(
            "button",
            { key: label, type: "button", onclick: () => ask(question, context.redraw) },
            label,
          );
        }),
      )
    : null;

export function unitActions(context: ViewContext, unit: UnitView): VNode | null {
  const { name, machine, desired, isTemplate, isGlobal, isDestroyed } = unit;
  if (isTemplate || isDestroyed) return null;

  const where = machine ? `on ${callMachine(machine)}` : isGlobal ? "on every eligible machine" : "";

  const desire = async (to: UnitView["desired"], words: string): Promise<string> => {
    await change("/v1/desired", { names: [name], desired: to, stop: to === "loaded" });
    return words;
  };

  return buttons(context, [
    desired !== "launched" && {
      title: `Start ${name}?`,
      what: () =>
        `The unit and its dependencies will start ${where || "on a machine chosen by the scheduler"}.`,
      button: "Start",
      run: () => desire("launched", `Starting ${name}.`),
    },
    desired === "launched" && {
      title: `Restart ${name}?`,
      what: () => `The unit will restart ${where}, along with any units that systemd stops with it.`,
      button: "Restart",
      run: async () => {
        await change("/v1/restart", { names: [name] });
        return `Restarting ${name}.`;
      },
    },
    machine !== null && desired === "launched" && moveQuestion(context, unit, machine),
    (desired === "launched" || (desired === "loaded" && !unit.partOf && unit.observed.some(isRunning))) && {
      title: `Stop ${name}?`,
      what: () => `The unit will stop ${where} and remain loaded. Only another unit can then start it.`,
      button: "Stop",
      run: () => desire("loaded", `Stopping ${name}.`),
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
    run: async () => {
      const { machine, units } = await change<MoveAnswer>("/v1/move", {
        name,
        ...(to === "" ? {} : { machine: to }),
      });
      return `Moving ${units.join(", ") || name} to ${callMachine(machine)}.`;
    },
  };
}

/** Names the other units of the group, which move with this one. */
function companions(context: ViewContext, name: string): Children {
  const answer = fetched<{ readonly groups: readonly { readonly units: readonly string[] }[] }>(
    context,
    "/v1/groups",
    name,
  );
  if (answer.kind !== "here") return null;

  const others =
    answer.value.groups.find(({ units }) => units.includes(name))?.units.filter((one) => one !== name) ?? [];
  return others.length === 0 ? null : `${others.join(", ")} will move with it.`;
}

export function machineActions(context: ViewContext, machine: MachineView): VNode | null {
  const called = callMachine(machine);

  const set = (isDrained: boolean, words: string) => async (): Promise<string> => {
    await change(`/v1/machines/${encodeURIComponent(machine.id)}/drain`, { isDrained });
    return words;
  };

  return buttons(context, [
    machine.drain === null
      ? {
          title: `Drain ${called}?`,
          what: () =>
            `${plural(machine.units, "unit")} will move to other machines, one group at a time, with brief downtime for each. No units will be scheduled on this machine until it is undrained.`,
          button: "Drain",
          run: set(true, `${called} is being drained.`),
        }
      : {
          title: `Undrain ${called}?`,
          what: () =>
            "Units can be scheduled on this machine again. Units that were moved away do not move back.",
          button: "Undrain",
          run: set(false, `${called} accepts units again.`),
        },
  ]);
}
