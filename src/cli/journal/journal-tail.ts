import type { Session } from "../session.ts";
import type { UnitFailure } from "../units/wait.ts";

/** At most so many failed units get the end of their journal shown, with so many lines each. */
const UNITS_MAX = 3;
const LINES = 6;
/** How far back a failure is looked for once the previous revision runs again. */
const LINES_AFTER_ROLLBACK = 200;
const LIMIT_MS = 5_000;

/** The last lines of a unit's journal on a machine. Never rejects, because the error about the unit is useful without them. */
export async function journalTailOf(
  { client, clock }: Pick<Session, "client" | "clock">,
  unit: string,
  machine: string,
  count: number = LINES,
): Promise<readonly string[]> {
  let text = "";
  const query = { units: [unit], machine, lines: count, output: "cat", follow: false } as const;
  const reading = client.journal(query, (chunk) => void (text += chunk));
  await new Promise<void>((resolve) => {
    const cancel = clock.after(LIMIT_MS, resolve);
    const end = (): void => {
      cancel();
      resolve();
    };
    reading.then(end, end);
  });
  const lines = text.split("\n").filter((line) => line.trim() !== "");
  // systemd repeats its warnings each time it reads the unit.
  return lines.filter((line, index) => lines.lastIndexOf(line) === index);
}

async function linesOfLastFailure(
  session: Pick<Session, "client" | "clock">,
  unit: string,
  machine: string,
): Promise<readonly string[]> {
  const lines = await journalTailOf(session, unit, machine, LINES_AFTER_ROLLBACK);
  return lines
    .slice(0, lines.findLastIndex((line) => line.includes(": Failed with result ")) + 1)
    .slice(-LINES);
}

/** The machine where a unit has failed, or takes too long. */
const troubleOf = ({ name, unit, verdict }: UnitFailure): string | undefined => {
  if (verdict.kind === "undone")
    return unit?.observed.find(({ machine }) =>
      unit.undone?.reason.startsWith(`${name} failed on ${machine.address}:`),
    )?.machine.id;
  const late = unit?.observed.find(({ active }) => active === "activating" || active === "deactivating");
  const on = verdict.kind === "failed" ? verdict.on : verdict.kind === "waiting" ? late : undefined;
  return on?.machine.id;
};

/** The last journal lines of units that did not reach the goal, by name. */
export async function journalTails(
  session: Pick<Session, "client" | "clock">,
  shortfalls: readonly UnitFailure[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const troubled = shortfalls.flatMap((shortfall) => {
    const machine = troubleOf(shortfall);
    const read = shortfall.verdict.kind === "undone" ? linesOfLastFailure : journalTailOf;
    return machine === undefined ? [] : [{ name: shortfall.name, machine, read }];
  });
  const reading = troubled
    .slice(0, UNITS_MAX)
    .map(async ({ name, machine, read }) => [name, await read(session, name, machine)] as const);
  return new Map(await Promise.all(reading));
}
