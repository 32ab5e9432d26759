// A large project repeats a few warnings dozens of times, which hides the ones that matter. They are recognized by their text,
// because the conversion, the builds and the leader all produce some.

import type { Topic } from "./findings.ts";

export interface Warning {
  readonly at: string | null;
  readonly message: string;
  readonly topic?: Topic;
}

// The groups of a pattern capture what differs between the warnings of its kind. A kind needs no pattern if only the key that
// begins its message differs, unless it is serious.

const ordinaryKinds: readonly RegExp[] = [
  / makes (.+) part of the project's data:/,
  / makes (.+) part of the project's data;/,
  / mounts (.+) read-only, because it ships/,
  /^(.+) is not shipped, because/,
  / gives the private file (.+) to the image/,
  /^the variable (\S+) is not set/,
  /^(\S+) is followed by a comment/,
  /^(\S+) publishes (\d+), whereas Docker/,
];

/** The project may not work, or may lose or expose data. The most serious kind is last. */
const seriousKinds: readonly RegExp[] = [
  / (?:needs|names) (.+), which does not exist$/,
  / names (.+), which does not exist; create/,
  / names (.+), which does not exist, so an empty/,
  / makes the project stateful, only for (.+?):/,
  / does not show what containers write to (.+?); (.+)/,
  / read the private file (.+), which some programs refuse/,
  /^(\S+) is bound to an address that other machines/,
  /^(\S+) is bound to loopback/,
  /^(\S+) has no-new-privileges/,
  /^services\.(\S+) has .+ no proxy can read here; add (.+)/,
  /^(.+?)(?:, which)? names Docker's DNS server/,
  /^the network (\S+) works only on one machine, .*?: (.+)/,
  /^(\S+) shares (.+), so only one of them/,
  /^(\S+) is external, and starts empty/,
  / starts with .*empty volumes; if it is the project (\S+)/,
  /^no container mounts (.+) any more/,
  / writes to (.+), which is not replicated, so the project/,
  / writes to (.+), which is not replicated, unless/,
  /^(\S+) mounts Docker's socket, which is left out/,
];

interface Classified extends Warning {
  readonly kind: RegExp | string;
  readonly subject: string;
  readonly severity: number;
}

function classify({ at, message }: Warning): Classified {
  for (const kind of [...seriousKinds, ...ordinaryKinds]) {
    const [, name, detail] = kind.exec(message) ?? [];
    if (name === undefined) continue;

    const subject = detail === undefined ? name : `${name} (${detail})`;
    return { at, message, kind, subject, severity: seriousKinds.indexOf(kind) + 1 };
  }

  const [, subject = "", kind = `${at} ${message}`] =
    /^((?:services|networks|volumes|secrets|configs|x-flotilla)\.\S+) (.+)/s.exec(message) ?? [];
  return { at, message, kind, subject, severity: 0 };
}

/** After `services.a.logging`, `services.b.logging` becomes `b`. */
function abbreviate(subject: string, first: string): string {
  const [own, other] = [subject, first].map((path) => /^services\.([^.]+)(.*)/.exec(path));
  return (own?.[2] === other?.[2] ? own?.[1] : undefined) ?? subject;
}

/** The warning about a needless dataset names all paths in the project's data, and has the same remedy as theirs. */
function withoutImplied(warnings: readonly Warning[]): readonly Warning[] {
  const isNeedless = warnings.some(({ topic }) => topic === "needless-dataset");
  return isNeedless ? warnings.filter(({ topic }) => topic !== "path-in-dataset") : warnings;
}

/** The first warning of each kind, with the subjects of the others. The serious kinds come last. */
export function summarizeWarnings(warnings: readonly Warning[]): Warning[] {
  const kinds = new Map<Classified["kind"], { readonly first: Classified; readonly others: Set<string> }>();
  for (const warning of withoutImplied(warnings)
    .map(classify)
    .sort((a, b) => a.severity - b.severity)) {
    const { first, others } = kinds.get(warning.kind) ?? { first: warning, others: new Set<string>() };
    kinds.set(warning.kind, { first, others });
    if (warning.subject !== first.subject) others.add(abbreviate(warning.subject, first.subject));
  }

  return [...kinds.values()].map(({ first: { at, message }, others }) => ({
    at,
    message: others.size === 0 ? message : `${message} (also for ${[...others].join(", ")})`,
  }));
}
