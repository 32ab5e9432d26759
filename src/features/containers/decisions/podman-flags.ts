// The Quadlet generator of an older machine may not know a key, although its Podman has had the corresponding flag for
// long. This file rewrites such keys as `PodmanArgs=`, so that the same file works there.

import { isOlder } from "../../../util/version.ts";
import { type QuadletFile, serviceOf } from "../options.ts";
import { quote } from "./compose/quoting.ts";

/** The flag for each key of [Container], and the first generator that supports the key. */
const flags = new Map<string, readonly [flag: string, since: string]>([
  ["Entrypoint", ["entrypoint", "5.0"]],
  ["StopTimeout", ["stop-timeout", "5.0"]],
  // Earlier generators accept this key, but silently use only its last value.
  ["Ulimit", ["ulimit", "5.0"]],
  ["GroupAdd", ["group-add", "5.1"]],
  ["NetworkAlias", ["network-alias", "5.2"]],
  ["StopSignal", ["stop-signal", "5.2"]],
  ["AddHost", ["add-host", "5.3"]],
  ["Memory", ["memory", "5.5"]],
]);

export interface AdaptedFiles {
  readonly files: readonly QuadletFile[];
  /** The original of each line that was replaced. */
  readonly originals: ReadonlyMap<string, string>;
}

const containerSection = /^\[Container\][ \t]*\n(?:(?!\[).*(?:\n|$))*/gm;

/** An assignment that neither continues a line nor is continued. */
const assignment = /(?<!\\\n)^[ \t]*(\w+)[ \t]*=[ \t]*(?![ \t])(.*[^\s\\])[ \t]*$/gm;

/** The text of a Quadlet file with its drop-ins. */
const wholeText = (files: readonly QuadletFile[], source: string): string =>
  files
    .flatMap(({ name, text }) => (name === source || name.startsWith(`${source}.d/`) ? text : []))
    .join("\n");

function containerNameOf(files: readonly QuadletFile[], source: string): string {
  const given = [...wholeText(files, source).matchAll(assignment)].findLast(
    ([, key]) => key === "ContainerName",
  );
  return (given?.[2] ?? "systemd-%N").replaceAll("%N", source.replace(/\.container$/, ""));
}

/** Replaces what this version of the generator lacks by `PodmanArgs=`. */
export function withPodmanFlags(files: readonly QuadletFile[], version: string | undefined): AdaptedFiles {
  const originals = new Map<string, string>();
  if (version === undefined) return { files, originals };

  const adapt = ({ name, text }: QuadletFile): QuadletFile => {
    const whole = wholeText(files, name.replace(/\.d\/.*/, ""));
    let dependencies = "";

    const flagFor = (key: string, value: string): string | undefined => {
      // An empty value resets a list, which flags cannot express. The generator then reports the key.
      if (new RegExp(`^[ \\t]*(${key}|PodmanArgs)[ \\t]*=[ \\t]*$`, "m").test(whole)) return undefined;

      if (key === "Network" && value.endsWith(".container") && isOlder(version, "5.3")) {
        dependencies += `\n[Unit]\nRequires=${serviceOf(value)}\nAfter=${serviceOf(value)}\n`;
        return `--network=container:${containerNameOf(files, value)}`;
      }

      const [flag, since] = flags.get(key) ?? [];
      return since && isOlder(version, since) ? `--${flag}=${value.replace(/^"(.*)"$/, "$1")}` : undefined;
    };

    const adaptLine = (line: string, key: string, value: string): string => {
      const flag = flagFor(key, value);
      if (flag === undefined) return line;

      const replacement = `PodmanArgs=${quote(flag)}`;
      originals.set(replacement, `${key}=${value}`);
      return replacement;
    };

    const adapted = text.replace(containerSection, (section) => section.replace(assignment, adaptLine));
    return { name, text: adapted + dependencies };
  };

  return { files: files.map(adapt), originals };
}

/** The generator repeats its input in [X-Container], from which the cluster reads settings. This restores the original lines there. */
export const withQuadletKeys = (output: string, { originals }: AdaptedFiles): string =>
  output.replace(/^PodmanArgs=.*/gm, (line) => originals.get(line) ?? line);
