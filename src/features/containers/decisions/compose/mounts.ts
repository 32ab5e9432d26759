// Compose has a short and a long syntax for the `volumes` of a service, and `volumes_from` adds those of other
// services. This file reads all of them into one list of mounts. layout.ts decides where each one's source lies, and
// storage.ts writes it into the unit.

import { posix } from "node:path";
import { isBelow } from "../../../../core/unit/values.ts";
import type { Location } from "../../../datasets/options/location.ts";
import { attempt, type Entry, type Project } from "./load.ts";
import { modeOf } from "./scalars.ts";
import { type Form, forms, type Value } from "./values.ts";

/** An item of a service's `volumes`, in either syntax. */
export interface Mount {
  readonly value: Value;
  /** `machine`: an absolute path, or one below `~`; `project`: a path relative to the project's directory. */
  readonly kind: "volume" | "anonymous" | "machine" | "project" | "tmpfs";
  /** For an anonymous volume, the service that declares it. */
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
  /** An empty volume gets the image's files. */
  readonly isCopied: boolean;
  /** A missing directory is created. */
  readonly isCreated: boolean;
  /** Further options for Podman. */
  readonly options: readonly string[];
  /** What the project has at a relative source. */
  readonly entry: Entry | undefined;
  /** A VOLUME of the image, for which the file has no item. */
  readonly isImplied?: true;
  /** A volume that is bound to a relative directory. Unlike a bind mount, it gets the image's files. */
  readonly isBoundVolume?: true;
  /** The directory of a named volume that is mounted in place of the whole. */
  readonly subpath?: string | undefined;
  /** See layout.ts. */
  readonly location?: Location | undefined;
  /** For a read-only mount, the one whose writes it shows. See shared-files.ts. */
  readonly writer?: Mount | undefined;
}

export const containerPath: Form = [/^\/[^:\p{Cc}]+$/u, "an absolute path without a colon"];
const propagations = ["shared", "slave", "private", "rshared", "rslave", "rprivate"];
const shortOptions = ["ro", "rw", "z", "Z", "nocopy", "cached", "delegated", "consistent", ...propagations];

type Parsed = Omit<Mount, "value" | "kind" | "entry"> & { readonly type: string };

function parseShort(item: Value): Parsed | undefined {
  const parts = item.required(forms.line)?.split(":");
  if (!parts) return undefined;

  const [source = "", target = "", flags, extra] = parts.length === 1 ? ["", ...parts] : parts;
  const options = flags?.split(",") ?? [];

  if (!containerPath[0].test(target) || extra !== undefined || (parts.length > 1 && source === "")) {
    return item.refuse("must be [SOURCE:]TARGET[:OPTIONS], with an absolute target");
  }

  const unknown = options.find((option) => !shortOptions.includes(option));
  if (unknown !== undefined) item.warn(`has the unknown option ${unknown}, which is ignored as in Compose`);

  return {
    type: /^[./~]/.test(source) ? "bind" : "volume",
    source,
    target,
    isReadOnly: options.includes("ro"),
    isCopied: !options.includes("nocopy"),
    isCreated: true,
    options: options.filter((option) => ["z", "Z", ...propagations].includes(option)),
  };
}

function parseLong(item: Value): Parsed | undefined {
  const type = item.check("service.volumes").get("type");
  const target = item.get("target").required(containerPath);
  const kind = type.isSet ? type.oneOf("volume", "bind", "tmpfs") : type.required();
  const bind = item.get("bind").check("service.volumes.bind");
  const tmpfs = item.get("tmpfs").check("service.volumes.tmpfs");
  const [size, mode] = [tmpfs.get("size").text(forms.size), modeOf(tmpfs.get("mode"))];
  const path: Form = [/^[^:\p{Cc}]+$/u, "a name or path without a colon"];
  const source = kind === "bind" ? item.get("source").required(path) : (item.get("source").text(path) ?? "");
  if (kind === undefined || target === undefined || source === undefined) return undefined;

  return {
    type: kind,
    source,
    target,
    isReadOnly: item.get("read_only").boolean() ?? false,
    isCopied: !item.get("volume").check("service.volumes.volume").get("nocopy").boolean(),
    subpath: item
      .get("volume")
      .get("subpath")
      .text([/^(?!(.*\/)?\.\.(\/|$))[^:\p{Cc}]+$/u, "a path inside the volume"]),
    isCreated: bind.get("create_host_path").boolean() ?? false,
    options: (kind === "tmpfs"
      ? [size && `size=${size.replace(/i?b$| /gi, "")}`, mode && `mode=${mode}`]
      : [bind.get("propagation").oneOf(...propagations), bind.get("selinux").oneOf("z", "Z")]
    ).filter((option) => option !== undefined),
  };
}

export const normalizePath = (path: string): string => posix.normalize(path).replace(/(?<=.)\/$/, "");

/** The mounts of a service, including those of `volumes_from` and the image's other VOLUMEs, which Compose keeps too. */
export function readMounts(project: Project, name: string, service: Value): Mount[] {
  const inherited = service
    .get("volumes_from")
    .items()
    .flatMap((item) => {
      const [other = "", mode] = item.required([/^[\w.-]+(:r[ow])?$/, "SERVICE[:ro]"])?.split(":") ?? [];
      const owner = project.services.get(other);
      if (!owner || owner.get("volumes_from").isSet) {
        return item.refuse("must name a service that has no volumes_from itself") ?? [];
      }

      return readMounts(project, other, owner).map((one) => ({
        ...one,
        isReadOnly: one.isReadOnly || mode === "ro",
      }));
    });

  const all = [...inherited, ...ownMounts(project, name, service)];
  const mounts = [...new Map(all.map((one) => [one.target, one])).values()];
  const targets = targetsOf(service, mounts);

  const implied = (project.files.imageVolumes?.get(`${project.name}-${name}`) ?? [])
    .filter((target) => !targets.includes(target))
    .flatMap((target): Mount | [] => {
      if (!containerPath[0].test(target)) {
        return service.refuse(`has an image whose VOLUME ${JSON.stringify(target)} cannot be mounted`) ?? [];
      }

      const how = { isReadOnly: false, isCopied: true, isCreated: true, options: [], entry: undefined };
      return { ...how, value: service, kind: "anonymous", source: name, target, isImplied: true };
    });

  return [...mounts, ...implied];
}

/** The paths in a container at which something is mounted. */
export const targetsOf = (service: Value, mounts: readonly Mount[]): string[] => [
  ...mounts.map(({ target }) => target),
  ...service
    .get("tmpfs")
    .texts()
    .map((one) => normalizePath(one.replace(/:.*/s, ""))),
];

/** The directory to which the `driver_opts` of a volume bind it. */
export function boundDirectoryOf(root: Value, volume: string): string | undefined {
  const options = root.get("volumes").get(volume).get("driver_opts");
  const [type, flags, device] = ["type", "o", "device"].map((key) => options.get(key).text(forms.word));
  return /bind/.test(`${type} ${flags}`) ? device && normalizePath(device) : undefined;
}

function ownMounts({ files, findings, root }: Project, name: string, service: Value): Mount[] {
  return service
    .get("volumes")
    .items()
    .flatMap((value): Mount | [] => {
      const given = value.node?.kind === "map" ? parseLong(value) : parseShort(value);
      if (!given) return [];

      const device = given.type === "volume" ? boundDirectoryOf(root, given.source) : undefined;
      const isRelative = device !== undefined && !device.startsWith("/");
      const parsed = isRelative
        ? { ...given, type: "bind", source: device, isBoundVolume: true as const }
        : given;

      const mount = { ...parsed, value, target: normalizePath(parsed.target), entry: undefined };
      if (parsed.type === "tmpfs") return { ...mount, kind: "tmpfs" };
      if (parsed.type === "volume") {
        return parsed.source === ""
          ? { ...mount, kind: "anonymous", source: name }
          : { ...mount, kind: "volume" };
      }

      const source = normalizePath(parsed.source.replace(/^~(?=[^/])/, "~/"));
      if (parsed.source.startsWith("~") && !source.startsWith("~")) {
        return value.refuse("leaves the home directory; write the absolute path") ?? [];
      }

      if (/^[/~]/.test(parsed.source)) return { ...mount, source, kind: "machine" };

      return {
        ...mount,
        source,
        kind: "project",
        entry: attempt(findings, value, () => files.inspect(source)),
      };
    });
}

/** Both names may be those of a file. Directories are often named after a domain, though. */
export const mayBeFile = ({ source, target }: Mount): boolean =>
  [source, target].every((path) => /[^/]\.(?!d$)[a-z]\w*$|[A-Z][a-z]+file$/.test(path));

const fileName =
  /file$|\.(co?nf|config|cfg|ini|env|properties|json\w?|ya?ml|toml|xml|hcl|vcl|txt|csv|log|list|template|tm?pl|pem|crt|cer|key|pub|p12|pfx|jks|ovpn|db|sqlite3?|sql|sock|socket|sh|py|rb|php|lua|exs|[cm]?js|ts|css|html?|png|jpg|svg|ico|jar|gz|zip)$/;

/** Of a source that does not exist, only the names can tell whether a file was meant. */
export const isFile = (mount: Mount): boolean =>
  mount.writer?.source === mount.source
    ? isFile(mount.writer)
    : mount.entry
      ? mount.entry.kind === "file"
      : mayBeFile(mount) && [mount.source, mount.target].some((path) => fileName.test(path));

export const isWithin = (path: string, directory: string): boolean =>
  directory === "." ? !path.startsWith("..") : isBelow(path, directory);
