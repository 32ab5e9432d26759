import { createHash } from "node:crypto";
import type { ClusterState, Contents } from "../../../core/cluster/state.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The contents of these revisions, each once, by a key of their own. */
    readonly formerContents: Map<string, SharedContents>;
    /** The length of all `formerContents`. */
    formerCharacters: number;
  }
}

/** Former contents of units. Equal ones are stored once, whichever units had them. */
export interface SharedContents extends Contents {
  /** How many revisions have them. */
  readonly uses: number;
}

/** Of all former contents together, in characters. They are in each snapshot, which is written in one go. */
export const FORMER_CHARACTERS_MAX = 4_000_000;

export const isSame = (one: Contents, other: Contents): boolean =>
  one.text === other.text && JSON.stringify(one.files ?? []) === JSON.stringify(other.files ?? []);

/** The key of contents. It includes secrets, so nothing shows it. */
const keyOf = ({ text, files = [] }: Pick<Contents, "text" | "files">): string =>
  createHash("sha256")
    .update(JSON.stringify([text, files]))
    .digest("base64url");

const lengthOf = ({ text, files = [] }: Contents): number =>
  files.reduce((length, file) => length + file.text.length, text.length);

/** Stores the contents for one more revision, and returns their key. */
export function share(state: ClusterState, { text, hash, files }: Contents): string {
  const contents = { text, hash, ...(files === undefined ? {} : { files }) };
  const key = keyOf(contents);
  const known = state.formerContents.get(key);
  if (!known) state.formerCharacters += lengthOf(contents);
  state.formerContents.set(key, known ? { ...known, uses: known.uses + 1 } : { ...contents, uses: 1 });
  return key;
}

/** One revision has these contents no more. */
export function unshare(state: ClusterState, key: string): void {
  const known = state.formerContents.get(key);
  if (known && known.uses > 1) state.formerContents.set(key, { ...known, uses: known.uses - 1 });
  else if (known) {
    state.formerContents.delete(key);
    state.formerCharacters -= lengthOf(known);
  }
}
