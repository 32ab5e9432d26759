// A container may mount a directory that lies inside one to which another container writes. That one could replace it
// with a link to any path of the machine. This file finds such mounts, and rewrites the unit so that each is checked
// and then mounted from a path that no container can change, its pin.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { parseVolumeWord, START_LINE, startWordsOf } from "../decisions/start-line.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { composeScript, isShippedScript } from "./compose.ts";

/** Not in the unit's RuntimeDirectory=, which systemd deletes recursively. The scripts of `run` and `cp` also know this path. */
const PINS = "/run/flotilla-mounts/%N";

const PREPARATION =
  /(?<=^ExecStartPre=\S+ \S+ )(?:empty_volume|as_reader .+ shared_directory) (?:"(.+?)"|([^ \n]+))/gm;

interface Bind {
  /** The position of its word in ExecStart=. */
  readonly index: number;
  /** With the escapes of a command line. */
  readonly source: string;
  readonly isWritable: boolean;
}

function bindsIn(words: readonly string[]): Bind[] {
  return words.flatMap((word, index) => {
    const { source = "", options = [] } = parseVolumeWord(word, words[index - 1]) ?? {};
    if (!source.startsWith("/")) return [];

    // Only some versions of Quadlet escape spaces.
    return { index, source: source.replaceAll("\\x20", " "), isWritable: !options.includes("ro") };
  });
}

const isInDataset = ({ source }: Bind): boolean => source.startsWith(dataDirectoryOf(""));
const contains = (outer: Bind, { source }: Bind): boolean => `${source}/`.startsWith(`${outer.source}/`);

const sourcesOf = (binds: readonly Bind[]): string[] =>
  [...new Set(binds.map(({ source }) => source))].sort();

/** The writable directories above a mount, and the other paths to which all their writers have at least the mount's access. */
function surroundingsOf(bind: Bind, containers: readonly Bind[][]): { parents: string[]; allowed: string[] } {
  const isParent = (one: Bind): boolean =>
    one.isWritable && isInDataset(one) && one.source !== bind.source && contains(one, bind);

  const writers = containers.filter((binds) => binds.some(isParent));
  const parents = writers.flat().filter(isParent);

  const isReachable = (path: Bind): boolean =>
    writers.every((binds) =>
      binds.some((one) => contains(one, path) && (one.isWritable || !bind.isWritable)),
    );

  const others = writers.flat().filter((one) => !parents.every((parent) => contains(parent, one)));
  return { parents: sourcesOf(parents), allowed: sourcesOf(others.filter(isReachable)) };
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
  const binds = bindsIn(words).filter(isInDataset);
  if (binds.length === 0) return record;

  const containers = catalog
    .group(record.name)
    .map((unit) => bindsIn(startWordsOf(state.units.get(unit)?.text ?? "")));

  const pinned = new Set<string>();

  // Also without pins, because the last writer may have been removed since this container started.
  const lines = [`ExecStopPost=-${script} unpin_mounts ${PINS}`];
  for (const [number, bind] of binds.entries()) {
    const { parents, allowed } = surroundingsOf(bind, containers);
    if (parents.length === 0) continue;

    const pin = `${PINS}/${number}`;
    const call = allowed.length > 0 ? `allowing "${allowed.join(":")}" pin_mount` : "pin_mount";
    lines.push(`ExecStartPre=${script} ${call} ${pin} "${[...parents, bind.source].join('" "')}"`);
    words[bind.index] = words[bind.index]?.replace(/\/[^:]+/, pin) ?? "";
    pinned.add(bind.source);
  }

  const text = record.text
    .replace(PREPARATION, (call, quoted, plain) =>
      pinned.has(quoted ?? plain) ? `before_pin ${call}` : call,
    )
    .replace(START_LINE, () => [...lines, words.join(" ")].join("\n"));

  return { ...record, text };
}

const unescaped = (text: string): string =>
  (splitWords(`"${text}"`, "drop")?.[0] ?? text).replace(/([%$])\1/g, "$1");

/** The mounts whose links a start of this unit would judge. `paths` is for `check_links` in compose-paths.sh. */
export function nestedMountsOf({ catalog }: View, name: string): { source: string; paths: string }[] {
  const script = catalog.get(name)?.attachments.find((file) => file.name.endsWith(".prepare.sh"));
  if (!script || !isShippedScript(script.text)) return [];

  const bindsOf = (unit: string): Bind[] => bindsIn(startWordsOf(catalog.get(unit)?.text ?? ""));
  const containers = catalog.group(name).map(bindsOf);
  return bindsOf(name).flatMap((bind) => {
    const { parents, allowed } = surroundingsOf(bind, containers);
    const paths = `${[...parents, bind.source].join(":")}::${allowed.join(":")}`;
    return parents.length > 0 ? { source: unescaped(bind.source), paths: unescaped(paths) } : [];
  });
}
