import { sleep } from "../../../../src/util/clock.ts";
import type { Stage } from "./stage.ts";

/** Clients that read as the API does: from a leader that is confirmed after they have asked. */
export async function runReaders({ members, world }: Stage): Promise<void> {
  const { clock, random, mutant } = world;
  for (;;) {
    await sleep(clock, random() * 500);
    const leading = members.filter(({ running }) => running?.leadership?.leading());
    const { history, running } = leading[Math.floor(random() * leading.length)] ?? {};
    const consensus = running?.consensus;
    if (!history || !consensus) continue;

    const end = history.reads();
    const confirmed = mutant === "local-reads" ? Promise.resolve() : consensus.confirmLeadership();
    confirmed.then(
      () => end(consensus.status().applied),
      () => {}, // It leads no more: asked again, the client is told by another.
    );
  }
}
