// The buttons of the web UI that change something about a unit or a machine. Each is described as a question, which
// dialog.ts asks before it sends the request. A button appears only if the user's token has the role for it.

import type { VNode } from "preact";
import type { AnswerOf } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { callMachine } from "../api/contract/problem.ts";
import type { MoveAnswer, UnitView } from "../api/contract/unit.ts";
import { isRunning } from "../api/contract/unit-status.ts";
import { plural } from "../api/contract/words.ts";
import { includes, type Role } from "../core/cluster/credentials.ts";
import {
  datasetUserOf,
  isProject,
  restartsWithProject,
} from "../features/containers/decisions/project-units.ts";
import type { Address } from "./address.ts";
import { ask, fetched, type Question } from "./dialog.ts";
import { untilDrained, untilReached } from "./outcome.ts";
import { sortMachines } from "./overview.ts";
import { type Children, h } from "./pieces.ts";
import { change, get, type Live } from "./requests.ts";

export interface ViewContext {
  readonly live: Live;
  readonly address: Address;
  readonly nowMs: number;
  /** Schedules a redraw after a change of local state. */
  redraw(): void;
}

export const may = ({ live }: ViewContext, role: Role): boolean => includes(live.role, role);

const buttons = (context: ViewContext, questions: readonly (Question | false)[]): VNode | null =>
  may(context, "operate") && context.live.isCurrent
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

const namesOf = (units: readonly UnitView[]): string[] => units.map(({ name }) => name);

/** A project's own unit keeps running while another project mounts its dataset. */
async function withoutSharedDataset(units: readonly UnitView[]): Promise<readonly UnitView[]> {
  if (!units.some(isProject)) return units;

  const all = await get<AnswerOf<"GET /v1/units">>("/v1/units?text=1");
  const others = all.units.filter(
    ({ name, desired }) => desired === "launched" && !namesOf(units).includes(name),
  );
  return units.filter((unit) => !datasetUserOf(unit, others));
}

/** `members` are the other units of a project. */
export function unitActions(
  context: ViewContext,
  unit: UnitView,
  members: readonly UnitView[],
): VNode | null {
  const { name, machine, desired, isTemplate, isGlobal, isDestroyed } = unit;
  if (isTemplate || isDestroyed) return null;

  const where = machine ? `on ${callMachine(machine)}` : isGlobal ? "on every eligible machine" : "";
  const subject = isProject(unit) ? "The project's containers" : "The unit";
  const whole = [unit, ...members];
  const stoppable = whole.filter(
    (one) =>
      one.desired === "launched" || (one.desired === "loaded" && !one.partOf && one.observed.some(isRunning)),
  );

  const launch = async (path: string, units: readonly UnitView[], body = {}): Promise<string> => {
    await change(path, { names: namesOf(units), ...body });
    await untilReached(context.live, namesOf(units), "launched");
    return `${name} has started.`;
  };

  return buttons(context, [
    whole.some((one) => one.desired !== "launched") && {
      title: `Start ${name}?`,
      what: () =>
        `${subject} will start ${where || "on a machine chosen by the scheduler"}, with all dependencies.`,
      button: "Start",
      run: () => launch("/v1/desired", whole, { desired: "launched" }),
    },
    desired === "launched" && {
      title: `Restart ${name}?`,
      what: () => `${subject} will restart ${where}, along with any units that systemd then stops.`,
      button: "Restart",
      run: () => launch("/v1/restart", [unit, ...members.filter(restartsWithProject)]),
    },
    machine !== null && desired === "launched" && moveQuestion(context, unit, machine),
    stoppable.length > 0 && {
      title: `Stop ${name}?`,
      what: () => `${subject} will stop ${where} and remain loaded.`,
      button: "Stop",
      run: async () => {
        const names = namesOf(await withoutSharedDataset(stoppable));
        if (names.length === 0) throw new Error("Another project uses its dataset");

        await change("/v1/desired", { names, desired: "loaded", stop: true });
        await untilReached(context.live, names, "stopped");
        return `${name} has stopped.`;
      },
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

      // A completed job does not run again on the target.
      const launched = units.filter((one) => {
        const unit = context.live.cluster.units.get(one);
        return unit?.desired === "launched" && unit.rests !== "done";
      });
      const moved = await untilReached(context.live, launched, "launched");
      if (moved.some((unit) => unit.machine?.id !== machine.id)) {
        throw new Error(`${name} does not run on ${callMachine(machine)}; its events say why`);
      }

      return `${name} has moved to ${callMachine(machine)}.`;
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
    if (isDrained) await untilDrained(machine.id);
    return words;
  };

  return buttons(context, [
    machine.drain === null
      ? {
          title: `Drain ${called}?`,
          what: () =>
            `${plural(machine.units, "unit")} will move to other machines, up to four groups at a time, with brief downtime for each. No units will be scheduled on this machine until it is undrained.`,
          button: "Drain",
          run: set(true, `${called} is drained.`),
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
