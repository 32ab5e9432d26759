import type { Scene } from "../planting.ts";

/** A bug that is planted on purpose, to see that the simulator finds it. */
export interface Mutant {
  /** The rule that it breaks. */
  readonly breaks: string;
  /** The violation that must catch it. No other failure counts. */
  readonly expect: RegExp;
  /** Text of the source that is replaced; empty when the bug is in the simulated machine or disk. */
  readonly edits: readonly Edit[];
  /** Where it is looked for; absent: in the whole. */
  readonly scene?: Scene;
}

/** The violations that several mutants expect. */
export const violations = {
  longLease: /has a lease that ends \d+ ms later/,
  earlyBound: /as over \d+ ms too early/,
  formerLeader: /obeys simulated \S+ after simulated/,
  unconfirmed: /unconfirmed since it registered/,
  twoWriters: /two_writers/,
  falseProof: /still runs on \S+ when its release/,
  oldData: /lost_acks/,
  stolenVolume: /takes volume \S+ from \S+ who writes to it/,
  wrongStorage: /without the data on the NAS/,
  lostEntries: /applied another entry|applied .* others|took effect at|log no longer matches/,
  staleRead: /a read .*began after/,
  memberBehind: /has not the state of/,
};

export interface Edit {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** Applies the edits of one file to its text. Throws unless each text that is replaced occurs exactly once. */
export const applyEdits = (source: string, edits: readonly Edit[]): string =>
  edits.reduce((text, { file, find, replace }) => {
    if (text.split(find).length !== 2)
      throw new Error(`${file} must contain this text exactly once: ${find}`);
    return text.replace(find, () => replace);
  }, source);

/** In the simulator itself, where the name of the mutant is asked for. */
export const planted = (breaks: string, expect: RegExp): Mutant => ({ breaks, expect, edits: [] });

/** One or more texts of the source, replaced. */
export const edit = (
  breaks: string,
  expect: RegExp,
  ...edits: readonly (readonly [file: string, find: string, replace: string])[]
): Mutant => ({
  breaks,
  expect,
  edits: edits.map(([file, find, replace]) => ({ file: `src/${file}`, find, replace })),
});

export const ofScene = (scene: Scene, mutant: Mutant): Mutant => ({ ...mutant, scene });
