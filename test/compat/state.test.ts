import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { apply } from "../../src/core/cluster/apply.ts";
import { emptyState } from "../../src/core/cluster/state.ts";
import { defaultLease } from "../../src/core/lease/bound.ts";

test("entries keep the wording of earlier releases until format 8 is enabled", () => {
  const state = { ...emptyState(defaultLease), format: 6 };
  const pause = { kind: "pause", termMs: 5_000 } as const;
  const raise = (to: number) => ({ kind: "raise-format", to }) as const;

  for (const [index, command] of [raise(7), pause, raise(8), pause].entries()) {
    apply(state, { index, term: 1 }, { epoch: 1, at: 0, command });
  }

  assert.equal(
    state.events.map(({ message }) => message),
    [
      "every member understands format 7: it is in force",
      "leases of 5 s are granted for a planned pause",
      "storage format 8 enabled: every member supports it",
      "leases extended to 5 s for a planned pause",
    ],
  );
});

test.run();
