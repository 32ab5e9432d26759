// When two commands race, the second may undo the first a moment after its success. A look at the machines would then
// come too late, so the processes log their starts and ends, and promises are judged against that history.

export interface Process {
  readonly unit: string;
  readonly version: string;
  readonly machine: string;
  readonly startedMs: number;
}

export interface Period {
  readonly fromMs: number;
  readonly untilMs: number;
}

/**
 * Every set of processes that ran together during the period. A line of the log is `TIME UNIT MACHINE VERSION` for a
 * start, and has no version for an end.
 */
export function statesDuring(log: string, { fromMs, untilMs }: Period): Process[][] {
  let running: Process[] = [];
  let states = [running];

  for (const line of log.split("\n").filter(Boolean).sort()) {
    const [time, unit = "", machine = "", version] = line.split(" ");
    const atMs = Number(time);
    if (atMs > untilMs) break;

    running = running.filter((one) => one.unit !== unit || one.machine !== machine);
    if (version) running.push({ unit, version, machine, startedMs: atMs });

    states = atMs < fromMs ? [running] : [...states, running];
  }

  return states;
}
