// The web UI's page of one unit or Compose project. If something is wrong, it begins with the problems, their
// cause and the log.

import type { VNode } from "preact";
import { conditionOfUnit, derivedUnits, withoutIds, worstOf } from "../api/client/conditions.ts";
import { lossNotes, outageNotes } from "../api/client/history-notes.ts";
import { noticesAbout, unitsOfService } from "../api/client/service.ts";
import { isOutdated } from "../api/client/watched-cluster.ts";
import { runProblem } from "../api/contract/run-problem.ts";
import type { HistoryAnswer, HistoryEntryView, UnitView } from "../api/contract/unit.ts";
import { isLaunched } from "../api/contract/unit-status.ts";
import { spanWords } from "../api/contract/words.ts";
import { inTermsOf } from "../features/containers/decisions/compose/hints.ts";
import { isProject, otherMembersAmong } from "../features/containers/decisions/project-units.ts";
import {
  countStates,
  countsForProject,
  isFailing,
  serviceStateOn,
  stateOf,
} from "../features/diagnosis/commands/service-state.ts";
import { explainCause } from "../features/readiness/commands/explanation.ts";
import { foldReasons } from "../features/readiness/commands/reasons.ts";
import type { WhyAnswer } from "../features/readiness/routes/why.ts";
import { describeRevision } from "../features/rollouts/commands/revision-state.ts";
import type { RevisionsAnswer } from "../features/rollouts/routes/hooks.ts";
import { unitActions, type ViewContext } from "./actions.ts";
import { copies, readiness } from "./data.ts";
import { fetched, polled, waitingWords } from "./dialog.ts";
import { logSection } from "./logs.ts";
import { lossCards } from "./lost-writes.ts";
import { assessed, noticeSection } from "./notices.ts";
import {
  ago,
  type Children,
  facts,
  h,
  latestEvents,
  line,
  machineLink,
  section,
  soft,
  stateMark,
  step,
  time,
  title,
  unitLink,
} from "./pieces.ts";
import { unitTable } from "./units.ts";
import { usageOf } from "./usage.ts";

/** Each cause costs a request. An unreachable machine is one cause for a whole project. */
const CAUSES = 3;

export function unitView(context: ViewContext): readonly (VNode | null)[] {
  const { live, address } = context;
  const unit = live.cluster.units.get(address.name);
  if (!unit) {
    return [title(address.name), h("p", {}, "This unit is not in the cluster. It may have been destroyed.")];
  }

  const all = [...live.cluster.units.values()];
  const derived = derivedUnits(all, unit);
  const members = otherMembersAmong(all, [unit]).filter(({ isTemplate }) => !isTemplate);
  const containers = members.filter(countsForProject);
  const whole = [...members, unit];
  const events = live.events.filter((event) => whole.some(({ name }) => name === event.unit));

  const troubled = whole.filter(hasCause).sort((a, b) => Number(isFailing(b)) - Number(isFailing(a)));
  const log = logSection(context, unit.name.replace(/\.service$/, ""), whole);
  const usage = (name: string): string => usageOf(context, { unit: name });

  const { show, ...assessment } = assessed(context);
  const service = unitsOfService(all, unit);
  const notices = noticesAbout(assessment.notices, service);
  const isWanted = live.isCurrent && !unit.isGlobal && service.some(isLaunched);
  const { isSafe, report = null } = isWanted ? readiness(context, service) : { isSafe: true };

  // A project's own unit stays active whatever its containers do.
  const { condition, words } = isProject(unit)
    ? { condition: worstOf(containers.map((one) => show(one).condition)), words: countStates(containers) }
    : show(unit);

  const risk = notices.length > 0 ? "trouble" : isSafe === undefined ? "unknown" : !isSafe && "changing";

  return [
    title(unit.name, "name"),
    h(
      "p",
      { class: "lead", key: "state" },
      stateMark({ condition: (condition === "well" && risk) || condition, words }),
      unit.description && ` · ${unit.description}`,
    ),
    unitActions(context, unit, members),
    noticeSection(context, notices),
    ...troubled.slice(0, conditionOfUnit(unit) === "unknown" ? 1 : CAUSES).map((one) => cause(context, one)),
    ...lossCards(context, service),
    isSafe === false ? report : null,
    isProject(unit) ? section("Containers", null, unitTable(context, containers, { usage })) : null,
    troubled.length > 0 ? log : null,
    details(context, unit),
    copies(context, service),
    isSafe === false ? null : report,
    troubled.length > 0 ? null : log,
    derived.length === 0 ? null : section("Derived units", null, unitTable(context, derived)),
    ...(live.isCurrent
      ? [
          ...(isProject(unit) ? containers : [unit]).map((one) => revisions(context, one)),
          placementHistory(context, unit),
        ]
      : []),
    events.length === 0 ? null : section("Events", null, latestEvents(context, events)),
    live.isCurrent ? unitFile(context, unit) : null,
  ];
}

const hasCause = (unit: UnitView): boolean =>
  !isOutdated(unit) &&
  Boolean(
    isFailing(unit) ||
      runProblem(unit) ||
      unit.pending ||
      unit.undone ||
      (!unit.isGlobal && unit.reasons[0]) ||
      conditionOfUnit(unit) === "unknown",
  );

/** The explanation of `flotillactl why`. */
function cause(context: ViewContext, unit: UnitView): VNode {
  const answer = polled<WhyAnswer>(
    context,
    `/v1/units/${encodeURIComponent(unit.name)}/why`,
    `${stateOf(unit)} ${unit.machine?.id}`,
  );
  if (answer.kind !== "here") return waitingWords(answer);

  // Those of a launched unit are in its notice.
  const refusals =
    unit.machine || isLaunched(unit)
      ? []
      : unit.reasons.filter(({ machine, constraint }) => machine && constraint !== "machine");
  const lines = [
    ...explainCause({ ...answer.value, unit }, [], context.nowMs),
    ...foldReasons(refusals).map((text) => inTermsOf(unit, text)),
  ].map((text) => withoutIds(text, context.live.cluster.machines));

  return h(
    "ul",
    { class: "why", key: `cause ${unit.name}` },
    lines.map((text) =>
      h("li", {}, /^ +flotillactl /.test(text) ? h("code", { class: "soft" }, text) : text),
    ),
  );
}

function revisions(context: ViewContext, { name, hash, trial, filesVersion }: UnitView): VNode | null {
  const path = `/v1/units/${encodeURIComponent(name)}/revisions`;
  const answer = fetched<RevisionsAnswer>(context, path, `${hash} ${filesVersion} ${Boolean(trial)}`);
  if (answer.kind !== "here" || answer.value.revisions.length === 0) return null;

  const lines = answer.value.revisions
    .toReversed()
    .map((one) =>
      step(
        one.since ? time(Date.parse(one.since), context.nowMs) : soft(),
        `Revision ${one.number}, ${describeRevision(one)}`,
      ),
    );
  return section(
    name === context.address.name ? "Revisions" : `Revisions of ${name}`,
    null,
    h("ol", { class: "steps" }, lines),
  );
}

function details(context: ViewContext, unit: UnitView): VNode {
  const { nowMs } = context;
  const { health } = unit;
  const seen = unit.observed.map((on) =>
    line(
      machineLink(on.machine),
      !isProject(unit) && ` ${serviceStateOn(unit, on)}`,
      on.since && [" since ", time(Date.parse(on.since), nowMs)],
    ),
  );

  return facts({
    "Part of": unit.partOf && unitLink(unit.partOf),
    "Desired state": { inactive: "stopped and unloaded", loaded: "loaded, not running", launched: "running" }[
      unit.desired
    ],
    Machine: seen.length > 0 ? seen : "not scheduled",
    "CPU and memory": usageOf(context, { unit: unit.name }),
    Project: unit.compose?.service && unitLink(`${unit.compose.project}.service`, unit.compose.project),
    "Moving to": unit.movingTo && machineLink(unit.movingTo),
    Scheduling: unit.isGlobal
      ? "global: runs on every eligible machine"
      : unit.isExclusive
        ? "exclusive: never runs on two machines at once"
        : null,
    Health: health && [health.status, health.since ? [", ", ago(Date.parse(health.since), nowMs)] : null],
  });
}

function placementHistory(
  context: ViewContext,
  { name, machine, downSince, lostWrites }: UnitView,
): VNode | null {
  const path = `/v1/units/${encodeURIComponent(name)}/history`;
  const answer = polled<HistoryAnswer>(context, path, `${machine?.id} ${downSince} ${lostWrites?.length}`);
  if (answer.kind !== "here" || answer.value.stays.length === 0) return null;

  const words = (text: string): string => withoutIds(text, context.live.cluster.machines);
  const entry = (one: HistoryEntryView): VNode =>
    step(
      time(Date.parse(one.since), context.nowMs),
      machineLink(one.machine),
      one.reason && words(`: ${one.reason}`),
      one.awayMs
        ? soft(
            ` (downtime ${one.isAwayLowerBound ? "at least " : ""}${spanWords(one.awayMs)}, plus startup time)`,
          )
        : null,
      one.until &&
        line(soft(words(`Left: ${one.why ?? "not recorded"}${one.proven ? `; proof: ${one.proven}` : ""}`))),
    );

  return section(
    "Placement history",
    null,
    [...lossNotes(answer.value), ...outageNotes(answer.value)].map((note) =>
      h("p", { class: "problem" }, note),
    ),
    h("ol", { class: "steps" }, [...answer.value.stays].reverse().map(entry)),
  );
}

/** The unit file is collapsed at first, because showing it costs a request. */
let isFileOpen = false;

function unitFile(context: ViewContext, unit: UnitView): VNode {
  const ontoggle = ({ target }: Event): void => {
    isFileOpen = (target as HTMLDetailsElement).open;
    context.redraw();
  };

  return h(
    "details",
    { key: "file", open: isFileOpen, ontoggle },
    h("summary", {}, "Unit file"),
    isFileOpen && fileTexts(context, unit),
  );
}

function fileTexts(context: ViewContext, { name, hash }: UnitView): Children {
  const path = `/v1/units?text=1&names=${encodeURIComponent(name)}`;
  const answer = fetched<{ readonly units: readonly UnitView[] }>(context, path, hash);
  if (answer.kind !== "here") return waitingWords(answer);

  const [unit] = answer.value.units;
  const files = unit?.files?.map((file) => [
    h("h3", {}, file.name),
    h("pre", { tabindex: 0 }, file.text ?? "(secret, not shown)"),
  ]);

  return [h("pre", { tabindex: 0 }, unit?.text ?? ""), files];
}
