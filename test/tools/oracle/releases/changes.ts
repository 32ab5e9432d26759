// The intended differences from the latest release. Each needs its upgrade step in the changelog, and its test is as narrow as
// that entry, so that it hides no other difference. Empty the list after a release.
import type { Exception } from "../compare.ts";
import type { Trial } from "./judge.ts";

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
];
