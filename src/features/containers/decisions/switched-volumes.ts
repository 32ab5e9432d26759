// Podman creates a volume that does not exist. A container whose definition names another volume than before therefore
// starts without its data, and nothing fails.

import { parseExecLine } from "../../../core/unit/exec-line.ts";
import { parseUnitFile } from "../../../core/unit/file.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type ContainerMount, containerOf } from "../../datasets/options/container-commands.ts";
import { objectOf } from "../options/objects.ts";
import { isContainer, serviceOf } from "../options.ts";

interface Definition {
  readonly name: string;
  readonly text: string;
  readonly isDestroyed?: boolean;
}

/** The mount point `target` has the volume `former`, and would get the volume or directory `next`. */
interface Switch {
  readonly target: string;
  readonly former: string;
  readonly next: string;
}

const valuesOf = ({ name, text }: Definition, ...keys: string[]): string[] =>
  parseUnitFile(text, name).entries.flatMap((entry) =>
    entry.kind === "assignment" && keys.includes(entry.key) ? entry.value : [],
  );

function mountsOf(unit: Definition): ContainerMount[] {
  // `containerOf` leaves out the source of a read-only mount.
  const asWritable = (word: string): string => word.replace(/(?<=[:,])(ro|readonly)\b/, "rw");

  return valuesOf(unit, "ExecStart").flatMap(
    (line) => containerOf(parseExecLine(line, "decode").words.map(asWritable))?.mounts ?? [],
  );
}

function findSwitches(unit: Definition, known: Definition): Switch[] {
  const mounts = mountsOf(unit);

  return mountsOf(known).flatMap(({ source, target }) => {
    const other = mounts.find((mount) => mount.target === target)?.source;
    if (source.kind !== "volume" || !other) return [];

    const next = "name" in other ? other.name : "path" in other ? other.path : "a temporary volume";
    return next === source.name ? [] : { target, former: source.name, next };
  });
}

/** The .volume file that the Quadlet file of a container mounts at `target`. */
const volumeFileAt = (unit: Definition, target: string): string | undefined =>
  valuesOf(unit, "Volume", "Mount")
    .map((value) => value.split(/[=:,]/))
    .find((words) => words.includes(target))
    ?.find((word) => word.endsWith(".volume"));

/**
 * Compares the containers among `units` with their definitions in the cluster. Returns a warning for each volume that the user has
 * exchanged. @throws FlotillaError `volume-changed` for an exchange that follows from no change of a file
 */
export function checkSwitchedVolumes(
  units: readonly Definition[],
  known: ReadonlyMap<string, Definition>,
): string[] {
  const isRenamed = (file: string): boolean => {
    const volume = objectOf("Volume", units.find(({ name }) => name === serviceOf(file))?.text);
    return volume !== undefined && volume.name !== objectOf("Volume", known.get(serviceOf(file))?.text)?.name;
  };

  return units.flatMap((unit) => {
    const before = known.get(unit.name);
    if (!before || before.isDestroyed || before.text === unit.text || !isContainer(before.text)) return [];

    return findSwitches(unit, before).map(({ target, former, next }) => {
      const message = `${unit.name} has the volume ${former} at ${target}, and would get ${next} instead`;
      const file = volumeFileAt(unit, target);

      // Podman 4 assumes the default name if it does not see the .volume file. A deployed container may have run without it.
      const isAssumed = [former, next].some((name) => `${name}.volume` === `systemd-${file}`);
      if (file && isAssumed && file === volumeFileAt(before, target) && !isRenamed(file)) {
        throw new FlotillaError("volume-changed", message, {
          hint: `nothing was changed; in the container's file, replace ${file} by ${former} to keep the data, or by ${next} to switch; if ${file} is in another directory, apply one that contains both files`,
        });
      }

      return `${message}; the data are not copied, and stay in ${former}`;
    });
  });
}
