import type { UnitRecord } from "../../../core/cluster/state.ts";
import { dataDirectoryOf } from "../options/compose.ts";

const RUNTIME = "%t/flotilla-compose/";
const WORD = /"(?:\\.|[^"\\])*"|\S+/g;

/**
 * Adapts a Compose container to kernels with SELinux, or without a memory controller. The result is not stored, so a Compose file
 * converts as it did before. A unit with the script of release 0.6.0 stays as it is.
 */
export function withKernelSupport(record: UnitRecord): UnitRecord {
  const { text, files = [] } = record;
  const step = /^(ExecStartPre=\S+ \S+\.prepare\.sh) other_volumes /m.exec(text)?.[1];
  if (step === undefined || !files.some((file) => file.text.includes("\nmemory_options() {"))) return record;
  const limits = text.match(/(?<=^PodmanArgs=)--memory(-reservation|-swap)?=\S+$/gm) ?? [];
  const adapt = (line: string): string => {
    const words = (line.match(WORD) ?? []).map((word, index, all) => withLabel(word, all[index - 1]));
    // The first occurrence is Podman's option. A later one is an argument of the container.
    const positions = limits.map((limit) => words.indexOf(limit)).filter((index) => index >= 0);
    if (positions.length === 0) return words.join(" ");
    const kept = words.filter((_, index) => !positions.includes(index));
    kept.splice(Math.min(...positions), 0, "$MEMORY_OPTIONS");
    return `${step} memory_options ${limits.join(" ")}\nEnvironmentFile=-${RUNTIME}%N/@memory\n${kept.join(" ")}`;
  };
  return { ...record, text: text.replace(/^ExecStart=.*/m, adapt) };
}

/** Lets Podman label a mount of Flotilla's own files for containers. Labeling a path of the user could lock other services out. */
function withLabel(word: string, previous: string | undefined): string {
  const [, quote, flag = "", source = "", target, list] =
    /^("?)(--volume=)?([^:]+):([^:]+?)(?::([\w,]+))?\1$/.exec(word) ?? [];
  const options = list?.split(",") ?? [];
  const isOwn = source.startsWith(RUNTIME) || source.startsWith(dataDirectoryOf(""));
  if (!isOwn || (!flag && previous !== "-v") || options.includes("z") || options.includes("Z")) return word;
  return `${quote}${flag}${source}:${target}:${[...options, "z"].join(",")}${quote}`;
}
