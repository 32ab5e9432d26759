// plan-table.txt has the steps that `plan` chooses for each combination of the situations below, so that a change shows all
// of its consequences. FLOTILLA_UPDATE=1 rewrites the table; review the diff.

import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { leaseTarget } from "../../../src/core/lease/paths.ts";
import { type Plan, plan, type Seen, type Step, UNKNOWN_TEXT } from "../../../src/core/reconcile/plan.ts";
import type { Wanted } from "../../../src/core/reconcile/wanted.ts";

type Present = Exclude<Wanted, { kind: "absent" }>;

const dropInOf = (exclusive: boolean): string => (exclusive ? `Requisite=${leaseTarget}` : "plain");

/** The wanted generation is 7. A release asks for its restart in generation 6, and later requests have 8. */
function wantedCases(exclusive: boolean): Record<string, Wanted> {
  const absent = { kind: "absent", generation: 7, isAwaited: false, reason: "" } as const;

  const present = (kind: Present["kind"], more: Partial<Present> = {}): Wanted => ({
    ...{ kind, exclusive, text: "new", dropIn: dropInOf(exclusive), files: [], generation: 7 },
    ...{ runsOnce: false, rests: false, after: ["db"], reason: "" },
    ...more,
  });

  return {
    absent,
    "absent, moving": { ...absent, isAwaited: true },
    "absent, released, keeps its files": { ...absent, generation: undefined, keepsFiles: true },
    loaded: present("loaded"),
    "loaded, stop requested": present("loaded", { requests: { stop: 8 } }),
    needed: present("needed"),
    "needed, no request recorded": present("needed", { isUnrecorded: true }),
    "needed, stop requested": present("needed", { requests: { stop: 8 } }),
    "needed, restart requested": present("needed", { requests: { restart: 6 } }),
    "needed, stop and then restart requested": present("needed", { requests: { stop: 5, restart: 6 } }),
    "needed, stop deferred, restart requested": present("needed", {
      deferredStop: 5,
      requests: { restart: 6 },
    }),
    "needed job, restart requested": present("needed", { runsOnce: true, requests: { restart: 6 } }),
    launched: present("launched"),
    "launched, start requested": present("launched", { requests: { start: 8 } }),
    "launched, required, restart requested": present("launched", {
      requests: { restart: 6 },
      hasDependents: true,
    }),
    "launched, start kept by a rollback": present("launched", { keptStart: 3 }),
    "launched, may run on": present("launched", { runsOnSince: 3 }),
    "launched job": present("launched", { runsOnce: true }),
    "launched job, done": present("launched", { runsOnce: true, rests: true }),
    ...(exclusive && {
      "launched mount": present("launched", { where: "/mnt" }),
      "launched container": present("launched", { outside: "container" }),
    }),
  };
}

function seenCases(exclusive: boolean): Record<string, Omit<Seen, "active">> {
  const missing = {
    text: undefined,
    dropIn: undefined,
    gate: undefined,
    started: undefined,
    isOutside: false,
  };
  const installed = { ...missing, text: "new", dropIn: dropInOf(exclusive) };
  const startedIn = (started: number) => ({ ...installed, started, gate: exclusive ? started : undefined });

  return {
    missing,
    "half-installed": { ...installed, text: UNKNOWN_TEXT },
    installed,
    outdated: { ...startedIn(3), text: "old" },
    "started-earlier": startedIn(3),
    asked: { ...startedIn(7), started: undefined, asked: 7 },
    started: startedIn(7),
    stopped: { ...installed, started: exclusive ? 7 : 0 },
    restarting: { ...startedIn(3), request: { generation: 6, invocation: "run" } },
    interrupted: { ...startedIn(7), request: { generation: 6, isInterrupted: true } },
    deferred: { ...startedIn(7), deferredStop: 5 },
    served: { ...startedIn(7), request: { generation: 8 } },
  };
}

const states = ["inactive", "activating", "active", "deactivating", "failed"];

/** Omits the fields that are copied from `Wanted`. */
function describeStep({ do: verb, ...fields }: Step): string {
  const copied = ["reason", "text", "dropIn", "files", "exclusive", "where", "outside"];
  const shown = JSON.stringify(fields, (key, value) => (copied.includes(key) ? undefined : value));

  return (
    verb +
    shown
      .replace(/"|:true/g, "")
      .replaceAll("generation:", "")
      .replace(/^\{7?\}$/, "")
  );
}

const describePlan = ({ steps, waitsFor }: Plan): string =>
  [...steps.map(describeStep), ...(waitsFor ? [`wait for ${waitsFor}`] : [])].join(", ") || "nothing";

/** The plan when all is prepared, and then those that differ without the requirement or the lease. */
function describeDecision(wanted: Wanted, seen: Seen): string {
  const plans = ["", "db", leaseTarget].map((lacking) => plan(wanted, seen, (unit) => unit !== lacking));

  return [...new Set(plans.map(describePlan))].join(" | ");
}

/** Each decision, followed by the observations that lead to it. One without a list of states stands for all five. */
function describeWanted(wanted: Wanted, exclusive: boolean): string[] {
  const observations = new Map<string, string[]>();

  for (const [name, seen] of Object.entries(seenCases(exclusive))) {
    const decisions = states.map((active) => describeDecision(wanted, { ...seen, active }));

    for (const decision of new Set(decisions)) {
      const matching = states.filter((_, index) => decisions[index] === decision);
      const label = matching.length === states.length ? name : `${name}(${matching.join()})`;
      observations.set(decision, [...(observations.get(decision) ?? []), label]);
    }
  }

  return [...observations].map(([decision, labels]) => `  ${decision}\n      ${labels.join(" ")}`);
}

test("the steps for each wanted and observed state are those of the table", () => {
  const path = new URL("plan-table.txt", import.meta.url);
  const lines = [false, true].flatMap((exclusive) =>
    Object.entries(wantedCases(exclusive)).flatMap(([name, wanted]) => [
      exclusive ? `exclusive, ${name}` : name,
      ...describeWanted(wanted, exclusive),
      "",
    ]),
  );

  if (process.env["FLOTILLA_UPDATE"]) writeFileSync(path, lines.join("\n"));
  assert.fixture(lines.join("\n"), readFileSync(path, "utf8"));
});

test.run();
