import type { MachineView } from "../api/contract/machine.ts";
import type { MoveAnswer, UnitView } from "../api/contract/unit.ts";
import { includes, type Role } from "../core/cluster/credentials.ts";
import type { Address } from "./address.ts";
import { ask, fetched, type Question } from "./dialog.ts";
import { callMachine, plural } from "./names.ts";
import { sortMachines } from "./overview.ts";
import { h, type Inner, type Shape } from "./pieces.ts";
import { change, type Live } from "./requests.ts";

/** What a view is drawn from. */
export interface Scene {
  readonly live: Live;
  readonly address: Address;
  readonly nowMs: number;
  /** Draws again soon, because something that no message tells has changed. */
  redraw(): void;
}

export const may = ({ live }: Scene, role: Role): boolean => includes(live.role, role);

const buttons = (scene: Scene, questions: readonly (Question | false)[]): Shape | null =>
  may(scene, "operate")
    ? h(
        "div",
        { class: "actions", key: "actions" },
        questions.map((question) => {
          if (!question) return null;
          const label = question.button;
          return h(
            "button",
            { key: label, type: "button", onclick: () => ask(question, scene.redraw) },
            label,
          );
        }),
      )
    : null;

export function unitActions(scene: Scene, unit: UnitView): Shape | null {
  const { name, machine, desired, isTemplate, isGlobal, isDestroyed } = unit;
  if (isTemplate || isDestroyed) return null;
  const where = machine ? `on ${callMachine(machine)}` : isGlobal ? "on every eligible machine" : "";
  const desire = async (to: UnitView["desired"], words: string): Promise<string> => {
    await change("/v1/desired", { names: [name], desired: to });
    return words;
  };
  return buttons(scene, [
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
    machine !== null && desired === "launched" && moveQuestion(scene, unit, machine),
    desired === "launched" && {
      title: `Stop ${name}?`,
      what: () => `The unit will stop ${where} and remain loaded. It will not restart automatically.`,
      button: "Stop",
      run: () => desire("loaded", `Stopping ${name}.`),
    },
  ]);
}

function moveQuestion(scene: Scene, { name }: UnitView, from: NonNullable<UnitView["machine"]>): Question {
  let to = "";
  const others = sortMachines(scene.live.cluster.machines.values()).filter(
    ({ id, status }) => id !== from.id && status === "ready",
  );
  return {
    title: `Move ${name}?`,
    what: () => [
      h(
        "p",
        {},
        `The unit will stop on ${callMachine(from)} and start on another machine. This causes brief downtime. `,
        companions(scene, name),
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

/** What has to be on the same machine, and moves along. */
function companions(scene: Scene, name: string): Inner {
  const answer = fetched<{ readonly groups: readonly { readonly units: readonly string[] }[] }>(
    scene,
    "/v1/groups",
    name,
  );
  if (answer.kind !== "here") return null;
  const others =
    answer.value.groups.find(({ units }) => units.includes(name))?.units.filter((one) => one !== name) ?? [];
  return others.length === 0 ? null : `${others.join(", ")} will move with it.`;
}

export function machineActions(scene: Scene, machine: MachineView): Shape | null {
  const called = callMachine(machine);
  const set = (isDrained: boolean, words: string) => async (): Promise<string> => {
    await change(`/v1/machines/${encodeURIComponent(machine.id)}/drain`, { isDrained });
    return words;
  };
  return buttons(scene, [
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
