// Writes the plan of `apply` or `diff` for the user: a line for each unit with its differences, a summary, and advice
// on units that the directory no longer has. `planAsJson` is the same for scripts. plan.ts makes the plan.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { differenceOf } from "../../../cli/output/diff.ts";
import { describeSecrets } from "../../../cli/units/local-unit.ts";
import { lossOf } from "../../../cli/units/scale-plan.ts";
import { inKnownOrder } from "../../containers/decisions/order.ts";
import { withOtherImage } from "../../containers/decisions/pin.ts";
import { projectsAmong, servicesAmong } from "../../containers/options/compose.ts";
import { isQuadlet } from "../../containers/options.ts";
import type { MissedRename } from "./missed-renames.ts";
import type { Change, Plan } from "./plan.ts";
import { isContainerWithoutData } from "./prune-guards.ts";
import { needsVerification, replacesProcess } from "./stages.ts";
import { abandonedData, inheritedBy } from "./succession.ts";

type Call = (machine: NonNullable<UnitView["machine"]>) => string;

/** The plan as text. `call` formats a machine. */
export function describePlan(plan: Plan, call: Call): string[] {
  const shown = new Map<string, string>();
  const lines = plan.changes.flatMap((change) => [
    `${wordFor(change).padEnd(8)} ${change.name}: ${describeChange(change, call)}`,
    ...[...whyOnlyLoaded(change), ...differenceFor(change, shown)].map((line) => `    ${line}`),
  ]);

  const heirs = inheritedBy(plan);
  const emptied = new Map(
    plan.missedRenames.flatMap(({ former, successor, directory }) =>
      directory === undefined ? [] : [[former, `${successor.name} starts without its ${directory}`]],
    ),
  );

  const removed = plan.removed.map((unit) => {
    const abandoned = heirs.has(unit) ? abandonedData(plan, unit) : [];
    const loss = isContainerWithoutData(unit) ? undefined : lossOf(unit, []);
    const told = [
      unit.machine ? `will be stopped on ${call(unit.machine)}` : [],
      heirs.has(unit) ? `is removed first, because ${heirs.get(unit)} takes over` : (loss ?? []),
      abandoned.length > 0
        ? `no unit gets its data in ${abandoned.join(", ")}`
        : (emptied.get(unit.name) ?? []),
    ].flat();

    return [`removed  ${unit.name}`, ...(told.length > 0 ? [told.join("; ")] : [])].join(": ");
  });

  const needed = plan.needed.map(
    ({ name, by, isReplaced }) =>
      `kept     ${name}: ${isReplaced ? `its replacement ${by} is not running` : `required by ${by}`}`,
  );

  const surplus = plan.surplusInstances.map(
    (name) =>
      `kept     ${name}: no longer listed, and not updated${isPruningSafe(plan) ? " (use --prune to remove)" : ""}`,
  );

  const stuck = plan.stuck.map(
    ({ name, reason }) => `stuck    ${name}: the new revision was not kept: ${reason}`,
  );

  const down = plan.down.map((name) => `down     ${name}: should be running but is not`);
  return [
    ...lines,
    ...removed,
    ...needed,
    ...surplus,
    ...stuck,
    ...down,
    ...describeProjects(plan),
    summarize(plan),
  ];
}

/** The services of a Compose project follow its own rules. */
function whyOnlyLoaded({ whyLoaded, known, local: { unit } }: Change): string[] {
  const isNews = unit.type === "service" && !unit.compose && known?.desired !== "loaded";
  return isNews && whyLoaded ? [`only loaded, because ${whyLoaded}`] : [];
}

/** `Project shop: cache new, web changed` */
function describeProjects({ changes, removed }: Plan): string[] {
  const all = [
    ...changes.map((change) => ({
      ...change.local.unit,
      word: change.contents === "same" ? `to be ${change.desired}` : wordFor(change),
    })),
    ...removed.map((unit) => ({ ...unit, word: "removed" })),
  ];

  return projectsAmong(all).map(({ name, services, units }) => {
    const parts = services.map((service) => {
      const own = units.filter((unit) => servicesAmong([unit]).includes(service));
      const [word, other] = new Set(own.map((unit) => unit.word));

      // Instances come and go without their template when a service is scaled.
      const isWhole = other === undefined && own.some((unit) => !/@[^.]/.test(unit.name));
      return `${service} ${isWhole ? word : "changed"}`;
    });

    return `Project ${name}: ${parts.join(", ") || "its settings, networks or volumes changed"}`;
  });
}

/** One word for what happens to a unit. */
function wordFor({ contents, leaves }: Change): "new" | "changed" | "moved" | "state" {
  if (contents === "new") return "new";
  if (leaves !== undefined) return "moved";
  return contents === "same" ? "state" : "changed";
}

function describeChange(change: Change, call: Call): string {
  const { contents, known, desired, leaves } = change;
  const state = known && known.desired !== desired ? [`${known.desired} -> ${desired}`] : [];

  // The images of a project are shipped after the plan is printed, which may take minutes.
  if (contents === "new") return change.local.unit.compose ? `will be ${desired}` : desired;
  if (contents === "same") return state.join();
  if (contents === "reworded") return ["only comments differ", ...state].join(", ");
  if (change.isLive) return ["needs no restart", ...state].join(", ");
  if (!needsVerification(change) && !replacesProcess(change)) {
    return [...state, "definition changed"].join(", ");
  }

  const machine = known?.machine ? call(known.machine) : undefined;
  if (leaves !== undefined) return `will move off ${machine}: ${leaves}`;
  return `will ${change.isReload ? "reload" : "restart"}${machine === undefined ? "" : ` on ${machine}`}`;
}

/** Instances differ as their template does, so the same difference is shown once. `shown` has the unit of each. */
function differenceFor(change: Change, shown: Map<string, string>): string[] {
  const { name, contents, local, known, changedSecrets = [] } = change;
  if (contents === "same" || contents === "new") return [];

  const lines = shortDifferenceOf(local, known);
  if (lines.length === 1) return lines;
  if (lines.length === 0) {
    return [
      `secret changed: ${changedSecrets.join(", ") || describeSecrets(local) || "inherited from its template"}`,
    ];
  }

  const body = lines.filter((line) => !/^(---|\+\+\+) /.test(line)).join("\n");
  const like = shown.get(body);
  if (like !== undefined) return [`same changes as ${like}`];

  shown.set(body, name);
  return lines;
}

/** Shows a changed image in one line, instead of its layers and each command that names it. */
function shortDifferenceOf(local: Change["local"], known: Change["known"]): string[] {
  const to = local.unit.flotilla.image;
  const from = to && known && parseKnown(known).flotilla.image;
  if (!from || (from.id === to.id && from.reference === to.reference)) {
    return differenceOfSources(local, known);
  }

  const files = (known.files ?? []).map((file) =>
    file.text && isQuadlet(file.name) ? { ...file, text: withOtherImage(file.text, from, to) } : file,
  );

  const text = inKnownOrder({ ...known, text: withOtherImage(known.text, from, to) }, local.unit);
  const images = [from, to].map(({ reference, id }) => `${reference} (${id.slice(0, 12)})`);
  return [`image: ${images.join(" -> ")}`, ...differenceOfSources(local, { ...known, text, files })];
}

/** The service of a project's container repeats a change of its Quadlet file twice, and its user has written neither. */
function differenceOfSources(local: Change["local"], known: Change["known"]): string[] {
  const { compose, text, attachments } = local.unit;
  const source = attachments.find(({ name }) => isQuadlet(name));
  const former = known?.files?.find(({ name }) => name === source?.name);
  const isGenerated = compose && known && former && former.text !== source?.text;

  return differenceOf(local, isGenerated ? { ...known, text } : known);
}

function summarize(plan: Plan): string {
  const { changes, removed, stuck, unchanged } = plan;
  const words = ["new", "changed", "moved", "state"] as const;
  const counts = words.map((word) => [changes.filter((one) => wordFor(one) === word).length, word] as const);

  const told = [...counts, [removed.length, "removed"] as const, [stuck.length, "stuck"] as const]
    .filter(([count]) => count > 0)
    .map(([count, word]) => `${count} ${word === "state" ? "with a state change" : word}`);
  return `${[...told, `${unchanged} unchanged`].join(", ")}${describeSurplus(plan)}`;
}

/** Pruning is suggested only if all that it would remove is known to be the directory's own, and no data would be left behind. */
const isPruningSafe = ({ hasOwns, surplus, surplusInstances, missedRenames }: Plan): boolean =>
  missedRenames.length === 0 && (hasOwns || surplus.length === surplusInstances.length);

function adviceOnSurplus(plan: Plan): string {
  if (isPruningSafe(plan)) return "use --prune to remove";
  return plan.hasOwns ? "see the warning" : "list its own units under owns in flotilla.toml";
}

export const howToRename = (former: string, { hasOwns, surplus }: Plan): string =>
  hasOwns || surplus.length === 0 ? "apply --prune --prune-data" : `flotillactl destroy ${former} and apply`;

/** For a successor that exists already. A new one is refused. */
export function describeMissedRename({ former, successor: { name } }: MissedRename, plan: Plan): string {
  const undo = `flotillactl destroy ${name} and flotillactl data forget ${name}`;
  return `${name} does not have the data of ${former}, and pruning does not transfer them; if this is a rename, run ${undo}, then ${howToRename(former, plan)}; what ${name} has written is not carried over`;
}

function describeSurplus(plan: Plan): string {
  const count = plan.surplus.length - plan.ofOtherProjects.length;
  return count > 0 ? `; ${count} not in the directory (${adviceOnSurplus(plan)})` : "";
}

/** The outcome of a plan that partly failed. `causes` maps each skipped unit to the failed unit. */
export function describeEnd(
  done: readonly Change[],
  left: readonly Change[],
  causes: ReadonlyMap<string, string>,
  removed: Plan["removed"],
): string[] {
  const list = (what: string, units: readonly { readonly name: string }[], why = "") =>
    units.length === 0 ? [] : [`${what}: ${units.map(({ name }) => name).join(", ")}${why}`];

  const causeOf = ({ name }: Change) => causes.get(name);
  return [
    ...list("Changed", done),
    ...[...new Set(left.map(causeOf))].flatMap((cause) =>
      list(
        "Not changed",
        left.filter((change) => causeOf(change) === cause),
        cause === undefined ? "" : `, because ${cause} failed`,
      ),
    ),
    ...list("Not removed", removed),
  ];
}

/** Whether there is anything to do. */
export const isDifferent = ({ changes, removed, stuck }: Plan): boolean =>
  changes.length + removed.length + stuck.length > 0;

/** The plan for scripts, with stable names. */
export const planAsJson = ({ changes, removed, needed, stuck, surplus, down, unchanged }: Plan) => ({
  changes: changes.map((change) => ({
    unit: change.name,
    change: wordFor(change),
    contents: change.contents,
    desired: { from: change.known?.desired ?? null, to: change.desired },
    machine: change.known?.machine?.id ?? null,
    reason: change.leaves ?? null,
    diff: change.contents === "same" ? [] : differenceOf(change.local, change.known),
  })),
  removed: removed.map(({ name }) => name),
  kept: needed,
  stuck,
  surplus,
  down,
  unchanged,
});
