// How a new dataset is stored depends on the machines, for example on whether all of them have a pool. This file asks
// them while a submission waits, within the time that its client allows.

import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { unmatchedMetadata } from "../../../core/schedule/fleet-rules.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { sleep } from "../../../util/clock.ts";

/** The connected machines that could run a unit, by their answer to a question of start-check.sh. */
export interface Answers {
  readonly found: readonly MachineRecord[];
  readonly missing: readonly MachineRecord[];
}

export type Ask = (unit: Unit, question: string) => Promise<Answers>;

export const areAllFound = ({ found, missing }: Answers): boolean => found.length > 0 && missing.length === 0;
export const isUnanswered = ({ found, missing }: Answers): boolean => found.length + missing.length === 0;

/** A machine usually has 4 s for the questions of one call. */
const QUESTIONS_MAX = 50;

/** With these limits, the leader still responds within the 30 s that a client waits. */
const PATIENT_LIMIT_S = 15;
const FILES_LIMIT_S = 10;
const CONNECT_LIMIT_MS = 5_000;

export const eligibleFor = ({ view }: Leader, unit: Unit): MachineRecord[] =>
  [...view.state.machines.values()].filter(
    ({ metadata, isWitness }) => !isWitness && unmatchedMetadata(unit.fleet.metadata, metadata) === undefined,
  );

/** A machine that was just added, or that a new leader has not reached yet, will answer soon. */
export async function untilConnected(
  { clock, controllers }: Leader,
  machines: () => readonly MachineRecord[],
  endsMs: number,
): Promise<void> {
  const isConnecting = ({ id, status }: MachineRecord): boolean =>
    status !== "lost" && !controllers.get(id)?.link;

  while (machines().some(isConnecting) && clock.now() < endsMs) await sleep(clock, 100);
}

/** Many services are submitted at once, so a machine gets each question only once, together with the next `expected` ones. */
function createAsk(leader: Leader, expected: readonly string[], limitS?: number): Ask {
  const known = new Map<string, Promise<ReadonlyMap<string, string> | undefined>>();

  const askMachine = async (id: string, question: string): Promise<string | undefined> => {
    if (!known.has(`${id} ${question}`)) {
      const index = expected.indexOf(question);
      const questions = index < 0 ? [question] : expected.slice(index, index + QUESTIONS_MAX);

      const look = async () =>
        (await leader.controllers.get(id)?.link?.lookAhead([], [], questions, limitS))?.answers;

      const answers = look();
      for (const one of questions) known.set(`${id} ${one}`, answers);
    }

    return (await known.get(`${id} ${question}`))?.get(question);
  };

  return async (unit, question) => {
    const eligible = eligibleFor(leader, unit);
    const answers = await Promise.all(eligible.map(({ id }) => askMachine(id, question)));
    const machinesAnswering = (answer: string) => eligible.filter((_, index) => answers[index] === answer);
    return { found: machinesAnswering("found"), missing: machinesAnswering("missing") };
  };
}

/** The answers of each machine that has answered every question, by its ID. */
export async function askEveryMachine(
  leader: Leader,
  questions: readonly string[],
): Promise<ReadonlyMap<string, ReadonlyMap<string, string>>> {
  const machines = (): MachineRecord[] => [...leader.view.state.machines.values()];
  const expected = (): MachineRecord[] =>
    machines().filter(({ status }) => status === "up" || status === "enrolled");
  await untilConnected(leader, expected, leader.clock.now() + CONNECT_LIMIT_MS);

  const all = new Map<string, ReadonlyMap<string, string>>();
  const ask = async ({ id }: MachineRecord): Promise<void> => {
    const answers = new Map<string, string>();
    for (let index = 0; index < questions.length; index += QUESTIONS_MAX) {
      const some = questions.slice(index, index + QUESTIONS_MAX);
      const inspection = await leader.controllers.get(id)?.link?.lookAhead([], [], some, FILES_LIMIT_S);
      if (!inspection?.answers) return;

      for (const [question, answer] of inspection.answers) answers.set(question, answer);
    }

    all.set(id, answers);
  };

  await Promise.all(expected().map(ask));
  return all;
}

/** For a choice that lasts. If no machine answers, because all are busy or the leader is new, it asks again and waits longer. */
export function createPatientAsk(leader: Leader, expected: readonly string[]): Ask {
  const [ask, askAgain] = [createAsk(leader, expected), createAsk(leader, expected, PATIENT_LIMIT_S)];
  const endsMs = leader.clock.now() + CONNECT_LIMIT_MS;
  return async (unit, question) => {
    const answers = await ask(unit, question);
    if (!isUnanswered(answers)) return answers;

    await untilConnected(leader, () => eligibleFor(leader, unit), endsMs);
    return askAgain(unit, question);
  };
}
