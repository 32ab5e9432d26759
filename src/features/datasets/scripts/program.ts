import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** The scripts that hold the hooks of each kind of data. */
const hooks: Readonly<Record<string, readonly string[]>> = {
  files: [],
  redis: ["ownership", "kinds/redis"],
  "redis-rdb": ["ownership", "kinds/redis"],
  postgresql: ["ownership", "kinds/postgresql"],
  "postgresql-replicated": ["ownership", "kinds/postgresql", "kinds/postgresql-replicated"],
  mariadb: ["ownership", "kinds/mariadb"],
  freeze: ["kinds/freeze"],
};

const save = ["restic", "layout", "pause", "snapshot", "mirror", "save"];
const store = ["restic", "layout", "sqlite", "store", ...new Set(Object.values(hooks).flat())];
const restore = ["restic", "layout", "mount", "restore"];

/** The scripts of each program, besides common.sh and the hooks. */
const programs: Readonly<Record<string, readonly string[]>> = {
  save,
  restore,
  archive: [...save, "archive"],
  "restore-archive": [...restore, "restore-archive"],
  mount: ["layout", "mount"],
  "restore-dump": ["restic", "ownership", "restore-dump"],
  "postgresql-start": ["ownership", "postgresql-start"],
  request: ["request"],
  store,
  into: [...store, "request", "into"],
};

function lookUp(table: typeof hooks, key: string, noun: string): readonly string[] {
  const found = Object.hasOwn(table, key) ? table[key] : undefined;
  if (found) return found;
  throw new FlotillaError(
    "template-parameter-invalid",
    `${noun} ${JSON.stringify(key)} is not one of ${Object.keys(table).join(", ")}`,
  );
}

/** The files of an earlier release, by path: `src/backup/save.sh`. */
type Release = Readonly<Record<string, string>>;

/** The first releases had no such scripts. A script that a later release lacks was added after that release. */
const scriptOf = (name: string, release: Release): string =>
  "src/backup/common.sh" in release
    ? (release[`src/backup/${name}.sh`] ?? "")
    : shellScript(`features/datasets/scripts/${name}.sh`);

/** The scripts that define the functions of a program. */
export const programScripts = (program: string, kind = "files", release: Release = {}): string[] =>
  ["common", ...lookUp(programs, program, "program"), ...lookUp(hooks, kind, "kind")].map((name) =>
    scriptOf(name, release),
  );

/** A program for `sh -e`, without comments. Its first argument names the function to call. */
export function programText(program: string, kind = "files", release: Release = {}): string {
  const lines = programScripts(program, kind, release)
    .flatMap((script) => script.split("\n"))
    .filter((line) => !/^\s*(#|$)/.test(line));
  return [...lines, '"$@" </dev/null'].join("\n");
}

/**
 * Lines for [Service] that feed a program to each `/bin/sh -es FUNCTION` of the unit. The unit then needs no other file, so it
 * also works with plain systemctl.
 */
export function programLines(program: string, kind?: string, release?: Release): string {
  const escaped = programText(program, kind, release).replaceAll("\\", "\\\\").replaceAll("%", "%%");
  const head =
    "# The functions that the commands above call, from Flotilla's src/backup.\nStandardInput=data";
  return `${head}\n${escaped.replace(/^/gm, "StandardInputText=")}`;
}

/** The script of btrfs units. templates/btrfs-copy.sh is a copy of it. */
export const btrfsScript = (): string =>
  shellScript("features/datasets/scripts/btrfs-copy.sh", {
    FUNCTIONS: ["layout", "pause"]
      .map((name) => shellScript(`features/datasets/scripts/${name}.sh`))
      .join("\n"),
  });
