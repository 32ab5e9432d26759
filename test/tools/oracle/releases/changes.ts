// The intended differences from the latest release. Each needs its upgrade step in the changelog, and its test is as narrow as
// that entry, so that it hides no other difference. Empty the list after a release.
import type { Exception } from "../compare.ts";
import type { Trial } from "./judge.ts";

const isOverrideRefused = ({ candidate }: Trial): boolean =>
  candidate.status === 1 && candidate.output.includes("would override this unit");

/** A refused submission stores none of its units, so later commands do not find them. */
const followsRefusal = ({ previous }: Trial): boolean =>
  previous !== undefined && (isOverrideRefused(previous) || followsRefusal(previous));

export const changes: readonly Exception<Trial>[] = [
  {
    row: "rollout status --wait fails for a name that does not exist",
    explains: ({ step, candidate }, { kind }) =>
      kind === "status" &&
      step.startsWith("rollout status --wait ") &&
      candidate.output.includes("does not exist"),
  },
  {
    row: "apply fails while an unchanged unit is still starting",
    explains: ({ step, reference, candidate }, { kind }) =>
      kind === "status" && step.startsWith("apply") && reference.status === 0 && candidate.status === 6,
  },
  {
    row: "a new unit that a file in /etc would override is refused",
    explains: (trial, { kind }) =>
      kind === "status" &&
      (isOverrideRefused(trial) ||
        (followsRefusal(trial) && /no unit matches|does not exist/.test(trial.candidate.output))),
  },
];
