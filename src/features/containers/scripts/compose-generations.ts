// Compose containers of earlier generations lack lines that the conversion writes today. They get them on the machines, because a
// new definition would restart them.

import { parseVolumeWord, START_LINE, startWordsOf } from "../decisions/start-line.ts";
import { dataDirectoryOf, recordedGeneration } from "../options/compose.ts";

const RUNTIME = "%t/flotilla-compose/";

/** The text to install for a container. A user's edit of the first generation's script lacks the functions for the new lines. */
export function upgradeComposeUnit(text: string, hasCurrentScript: boolean): string {
  const generation = recordedGeneration(text);
  if (generation === 1 && hasCurrentScript) return withKernelSupport(withUnlimitedWait(text));
  return generation === 2 ? withKernelSupport(text) : text;
}

/** Generation 1 killed a container that was slow to become healthy. */
function withUnlimitedWait(text: string): string {
  if (!text.includes(" await_health ")) return text;

  const unlimited = text.replace("\nTimeoutStartSec=2h\n", "\nTimeoutStartSec=infinity\n");
  if (text.includes("--health-cmd")) return unlimited;

  // The podman.sh that such a unit stores does not restore the HEALTHCHECK of an image that was pulled in OCI format.
  return unlimited.replace(
    /^ExecStartPre=\S+ (\S+)\/podman\.sh load\n/m,
    "$&ExecStartPre=-podman pull --quiet dir:$1\n",
  );
}

/** Adapts a container to kernels with SELinux, or without a memory controller. */
function withKernelSupport(text: string): string {
  const step = /^(ExecStartPre=\S+ \S+\.prepare\.sh) other_volumes /m.exec(text)?.[1];
  if (step === undefined) return text;

  const limits = text.match(/(?<=^PodmanArgs=)--memory(-reservation|-swap)?=\S+$/gm) ?? [];

  const adapt = (line: string): string => {
    const words = startWordsOf(line).map((word, index, all) => withLabel(word, all[index - 1]));

    // The first occurrence is Podman's option. A later one is an argument of the container.
    const positions = limits.map((limit) => words.indexOf(limit)).filter((index) => index >= 0);
    if (positions.length === 0) return words.join(" ");

    const kept = words.filter((_, index) => !positions.includes(index));
    kept.splice(Math.min(...positions), 0, "$MEMORY_OPTIONS");
    return `${step} memory_options ${limits.join(" ")}\nEnvironmentFile=-${RUNTIME}%N/@memory\n${kept.join(" ")}`;
  };

  return text.replace(START_LINE, adapt);
}

/** Lets Podman label a mount of Flotilla's own files for containers. Labeling a path of the user could lock other services out. */
function withLabel(word: string, previous: string | undefined): string {
  const { source = "", options = [], end } = parseVolumeWord(word, previous) ?? {};
  const isOwn = source.startsWith(RUNTIME) || source.startsWith(dataDirectoryOf(""));
  if (!isOwn || end === undefined || options.includes("z") || options.includes("Z")) return word;

  return `${word.slice(0, end)}${options.length > 0 ? "," : ":"}z${word.slice(end)}`;
}
