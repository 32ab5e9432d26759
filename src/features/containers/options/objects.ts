// The networks and volumes that generated services create in Podman. Quadlet keeps one that exists, whatever its settings
// are, so a changed definition has no effect by itself.

import { parseUnitFile } from "../../../core/unit/file.ts";

export interface PodmanObject {
  readonly name: string;
  /** The options of its Quadlet file, as `Key=value`. */
  readonly settings: readonly string[];
}

/** The network or volume that the service with this text creates, if any. */
export function objectOf(kind: "Network" | "Volume", text = ""): PodmanObject | undefined {
  const name = /^ExecStart=(?=.* create --ignore ).* ([\w.%-]+)$/m.exec(text)?.[1];
  if (name === undefined || !text.includes(`[X-${kind}]`)) return undefined;

  const settings = parseUnitFile(text, name).entries.flatMap((entry) =>
    entry.kind === "assignment" && entry.section === `X-${kind}` ? `${entry.key}=${entry.value}` : [],
  );
  return { name, settings };
}

export const settingOf = ({ settings }: PodmanObject, key: string): string | undefined =>
  settings.findLast((setting) => setting.startsWith(`${key}=`))?.slice(key.length + 1);

/** Whether `former` is the same object with other settings. */
export const isRedefined = (former: PodmanObject | undefined, { name, settings }: PodmanObject): boolean =>
  former?.name === name && former.settings.join("\n") !== settings.join("\n");
