import { parseUnitFile, serializeUnitFile, type UnitFile } from "../../core/unit/file.ts";
import { FlotillaError } from "../../util/error.ts";

/** A Quadlet file (podman-systemd.unit(5)), or a drop-in of one as `web.container.d/10-x.conf`. */
export interface QuadletFile {
  readonly name: string;
  readonly text: string;
}

/** The supported types. Podman's generator creates one service for each file. */
const quadletTypes = ["container", "volume", "network", "image"] as const;

const typed = new RegExp(`\\.(${quadletTypes.join("|")})$`);
export const isQuadlet = (name: string): boolean => typed.test(name);

/** The service that the generator makes of a file (podman-systemd.unit(5)): `data.volume` is `data-volume.service`. */
export function serviceOf(name: string): string {
  const dot = name.lastIndexOf(".");
  const [stem, type] = [name.slice(0, dot), name.slice(dot + 1)];
  const at = stem.indexOf("@");
  const suffix = type === "container" ? "" : `-${type}`;
  return at < 0 ? `${stem}${suffix}.service` : `${stem.slice(0, at)}${suffix}${stem.slice(at)}.service`;
}

/** Quadlet files that a text refers to by name. */
export const quadletsNamedIn = (text: string): string[] => [
  ...new Set(
    text.match(new RegExp(`(?<![\\w./@-])[\\w@-][\\w.@-]*\\.(?:${quadletTypes.join("|")})\\b`, "g")),
  ),
];

/** Reads the output of `podman-system-generator --dryrun`: a line with the name before each service. */
export function parseGenerated(output: string): QuadletFile[] {
  const parts = output.split(/^---(.+)---\r?\n/m).slice(1);
  return parts.flatMap((name, i) =>
    i % 2 === 0 ? [{ name: name.slice(name.lastIndexOf("/") + 1), text: parts[i + 1] ?? "" }] : [],
  );
}

/**
 * A generated service for the cluster. It has no [Install], because a machine that reboots must not start a unit that has moved.
 * Its source is attached as a file, and SourcePath= names that.
 * @throws FlotillaError `quadlet-relative` if it depends on `directory`, where it was generated
 */
export function unitOfGenerated(source: string, { name, text }: QuadletFile, directory: string): QuadletFile {
  const file = parseUnitFile(text, name);
  let section = "";
  const entries = file.entries.flatMap((entry) => {
    if (entry.kind === "section") section = entry.text.trim();
    if (section === "[Install]") return [];
    if (entry.kind !== "assignment" || entry.key !== "SourcePath" || section !== "[Unit]") return [entry];
    return [{ ...entry, text: `SourcePath=%t/flotilla-files/%n/${source}\n` }];
  });
  const kept = serializeUnitFile({ ...file, entries } as UnitFile).trimEnd();
  const relative = kept.split("\n").find((line) => line.includes(directory));
  if (relative !== undefined)
    throw new FlotillaError("quadlet-relative", `the Quadlet file uses a relative path: ${relative}`, {
      at: source,
      hint: "use absolute paths, which are the same on every machine",
    });
  return { name, text: `${kept}\n\n[X-Flotilla]\nFile=${source}\n` };
}
