import type { Clock } from "../../util/clock.ts";
import type { WatchMessage } from "../contract/watch.ts";
import { idOf, type Part, parts, type Watched } from "../contract/watched.ts";

/** How many characters of changes are kept for those who read slowly. Whoever needs older ones gets the whole picture again. */
const CHANGES_CHARS_MAX = 4 * 2 ** 20;

/** The cluster as this member knows it, as texts that all viewers share. */
export interface Picture {
  /**
   * Takes over what is new or different. With `isWhole`, whatever the message does not have is gone. An empty picture begins with
   * a whole one.
   */
  take(message: Omit<WatchMessage, "at">, isWhole?: boolean): void;
  has(part: Part, id: string): boolean;
  ids(part: Part): Iterable<string>;
  /** Grows with each change; 0: the picture is empty. */
  revision(): number;
  /** The messages that bring somebody from that revision to the present one. */
  since(revision: number): readonly (string | Buffer)[];
  onChange(listener: () => void): () => void;
  /** Forgets everything, because nobody looks. */
  clear(): void;
}

export function createPicture(clock: Pick<Clock, "wall">): Picture {
  const known = new Map(parts.map((part) => [part, new Map<string, string>()]));
  const textsOf = (part: Part) => known.get(part) ?? new Map<string, string>();
  const listeners = new Set<() => void>();
  let leader: string | null = null;
  let revision = 0;
  let changes: { readonly revision: number; readonly text: string }[] = [];
  let whole: { readonly revision: number; readonly text: Buffer } | undefined;

  const write = (event: string, pieces: readonly string[]): string =>
    `event: ${event}\ndata: {"at":${[clock.wall(), ...pieces].join(",")}}\n\n`;
  const writeWhole = (): Buffer => {
    const lists = parts.map((part) => `"${part}":[${[...textsOf(part).values()].join(",")}]`);
    return Buffer.from(write("whole", [`"leader":${JSON.stringify(leader)}`, ...lists]));
  };
  const keep = (text: string): void => {
    changes.push({ revision: ++revision, text });
    let chars = 0;
    const cut = changes.findLastIndex((change) => (chars += change.text.length) > CHANGES_CHARS_MAX);
    if (cut >= 0) changes = changes.slice(cut + 1);
    for (const listener of listeners) listener();
  };

  return {
    take: (message, isWhole = false) => {
      const isNewLeader = message.leader !== undefined && message.leader !== leader;
      if (message.leader !== undefined) leader = message.leader;
      if (revision === 0 && !isWhole) return;
      const pieces = isNewLeader ? [`"leader":${JSON.stringify(leader)}`] : [];
      const gone: string[] = [];
      for (const part of parts) {
        const texts = textsOf(part);
        const given = new Map(
          (message[part] ?? []).map((thing) => [idIn(part, thing), JSON.stringify(thing)]),
        );
        const news = [...given].filter(([id, text]) => texts.get(id) !== text);
        const left = [...(isWhole ? texts.keys() : (message.gone?.[part] ?? []))].filter(
          (id) => texts.has(id) && !given.has(id),
        );
        for (const [id, text] of news) texts.set(id, text);
        for (const id of left) texts.delete(id);
        if (news.length > 0) pieces.push(`"${part}":[${news.map(([, text]) => text).join(",")}]`);
        if (left.length > 0) gone.push(`"${part}":${JSON.stringify(left)}`);
      }
      if (gone.length > 0) pieces.push(`"gone":{${gone.join(",")}}`);
      // The first picture counts even if there is nothing in it yet: viewers wait for it.
      if (pieces.length > 0 || revision === 0) keep(write("change", pieces));
    },
    has: (part, id) => textsOf(part).has(id),
    ids: (part) => textsOf(part).keys(),
    revision: () => revision,
    since: (from) => {
      const missed = changes.filter((change) => change.revision > from);
      if (from > 0 && missed.length === revision - from) return missed.map(({ text }) => text);
      if (whole?.revision !== revision) whole = { revision, text: writeWhole() };
      return [whole.text];
    },
    onChange: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    clear: () => {
      for (const texts of known.values()) texts.clear();
      changes = [];
      whole = undefined;
      leader = null;
      revision = 0;
    },
  };
}

const idIn = <Name extends Part>(part: Name, thing: Watched[Name]): string => idOf[part](thing);
