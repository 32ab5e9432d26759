import { expectFormat, type Formats, formats, releasedFormat } from "../format.ts";
import { defaultLease } from "../lease/bound.ts";
import { type ClusterState, emptyState } from "./state.ts";

/** Maps that are saved as a list of their records, with the field that is the key; all others as pairs. */
const keyFields: Readonly<Record<string, string>> = {
  units: "name",
  machines: "id",
  placements: "unit",
  tokens: "name",
};

/** The whole state as text; it begins with the format that is in force. */
export function saveState({ format, ...state }: ClusterState): string {
  const fields = Object.entries(state);
  const maps = fields.flatMap(([name, value]) =>
    value instanceof Map ? [[name, [...(name in keyFields ? value.values() : value)]] as const] : [],
  );
  const plain = fields.filter(([, value]) => !(value instanceof Map));
  return JSON.stringify({ format, ...Object.fromEntries([...plain, ...maps]) });
}

/**
 * The state that `saveState` wrote. Its bytes are ours and have a checksum, so its shape is trusted once the format fits.
 * Throws "format-unknown".
 */
export function loadState(text: string, { max }: Formats = formats): ClusterState {
  const saved = JSON.parse(text);
  expectFormat(saved.format, "the snapshot", { min: releasedFormat, max });
  const fields = Object.entries(emptyState(defaultLease)).map(([name, empty]) => {
    const value = saved[name] ?? [];
    if (!(empty instanceof Map)) return [name, saved[name] ?? empty];
    const key = keyFields[name];
    return [name, new Map(key ? value.map((row: Record<string, unknown>) => [row[key], row]) : value)];
  });
  return Object.fromEntries(fields);
}
