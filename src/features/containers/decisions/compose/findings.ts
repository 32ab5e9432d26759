// The conversion of a Compose project does not stop at its first problem. It collects errors and warnings as findings,
// so that the user sees all of them at once.

/** Something in a Compose project that the user has to know. The message quotes no value that may be a password. */
export interface Finding {
  /** `missing`: something that the project needs, such as a file, does not exist. The project can be converted without it, but not applied. */
  readonly kind: "error" | "missing" | "warning";
  /** `compose.yaml:12` */
  readonly at: string;
  readonly message: string;
  /** Set for the warnings that `summarizeWarnings` relates to each other, and for what a dry run only warns of. */
  readonly topic?: Topic;
}

export type Topic = "path-in-dataset" | "needless-dataset" | "unimported";

type Report = (place: { readonly at: string }, message: string, topic?: Topic) => undefined;

/** Collects findings, so that all are reported at once. */
export interface Findings {
  readonly refuse: Report;
  readonly miss: Report;
  readonly warn: Report;
  /** Each finding once, in the order of files and lines. */
  list(): Finding[];
}

export function createFindings(): Findings {
  const all = new Map<string, Finding>();

  const report =
    (kind: Finding["kind"]): Report =>
    ({ at }, message, topic) =>
      void all.set(`${at} ${message}`, { kind, at, message, ...(topic && { topic }) });

  return {
    refuse: report("error"),
    miss: report("missing"),
    warn: report("warning"),
    list: () => {
      const { compare } = new Intl.Collator("en", { numeric: true });
      return [...all.values()].sort((a, b) => compare(a.at, b.at));
    },
  };
}
