import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { composeScript } from "./compose.ts";

/** Not in the unit's RuntimeDirectory=, which systemd deletes recursively. The scripts of `run` and `cp` also know this path. */
const PINS = "/run/flotilla-mounts/%N";
const START = /^ExecStart=[^\n]*/m;
/** Other spaces, such as the ideographic one, are letters to systemd and Quadlet. */
const WORD = /"(?:\\.|[^"\\])*"|[^ \t]+/g;

interface DataBind {
  /** The position of its word in ExecStart=. */
  readonly index: number;
  /** With the escapes of a command line. */
  readonly source: string;
  readonly isWritable: boolean;
}

const startWordsOf = (text: string): string[] => START.exec(text)?.[0].match(WORD) ?? [];

function dataBindsIn(words: readonly string[]): DataBind[] {
  return words.flatMap((word, index) => {
    const [, flag, source = "", options = ""] = /^"?(--volume=)?([^:]+):[^:]+(?::([\w,]+))?/.exec(word) ?? [];
    if (!source.startsWith(dataDirectoryOf("")) || (!flag && words[index - 1] !== "-v")) return [];
    // Only some versions of Quadlet escape spaces.
    return { index, source: source.replaceAll("\\x20", " "), isWritable: !options.split(",").includes("ro") };
  });
}

/**
 * A container that writes to a directory could replace the source of a mount below it with a link, which Podman would follow as root.
 * Such a source is therefore mounted through `pin_mount`. The result is not stored, so it restarts nothing.
 */
export function withPinnedMounts({ state, catalog }: View, record: UnitRecord): UnitRecord {
  const script = /^ExecStartPre=(\S+ \S+\.prepare\.sh) /m.exec(record.text)?.[1];
  // A script that the user has edited may lack the functions.
  if (script === undefined || !record.files?.some(({ text }) => text === composeScript())) return record;
  const words = startWordsOf(record.text);
  const binds = dataBindsIn(words);
  if (binds.length === 0) return record;

  const writable = catalog
    .group(record.name)
    .flatMap((unit) => dataBindsIn(startWordsOf(state.units.get(unit)?.text ?? "")))
    .flatMap(({ source, isWritable }) => (isWritable ? source : []));
  // Also without pins, because the last writer may have been removed since this container started.
  const lines = [`ExecStopPost=-${script} unpin_mounts ${PINS}`];
  for (const [number, { index, source }] of binds.entries()) {
    const parents = [...new Set(writable)].filter((one) => source.startsWith(`${one}/`)).sort();
    if (parents.length === 0) continue;
    const pin = `${PINS}/${number}`;
    lines.push(`ExecStartPre=${script} pin_mount ${pin} "${[...parents, source].join('" "')}"`);
    words[index] = words[index]?.replace(/\/[^:]+/, pin) ?? "";
  }
  return { ...record, text: record.text.replace(START, () => [...lines, words.join(" ")].join("\n")) };
}
