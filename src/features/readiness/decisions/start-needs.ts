import { ownFileSystem } from "../../../core/unit/mount.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { contextOf, isSet, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { artifactOf, artifactPath, withArtifactPath } from "../../artifacts/options/artifact.ts";
import { readCommands } from "../../datasets/options/state-directories.ts";

/** Something that must exist on a machine before a service can start there. */
export interface StartNeed {
  /** `postgresql`: the version of PostgreSQL that the database in the directory `name` needs. */
  readonly kind: "program" | "file" | "user" | "group" | "pool" | "postgresql";
  readonly name: string;
  /** Why its absence before the start would prove nothing. */
  readonly uncheckable: string | undefined;
}

export interface StartNeeds {
  readonly needs: readonly StartNeed[];
  /** Whether the start changes the owner of files, so that another user id may do no harm. */
  readonly setsOwner: boolean;
}

/** Reads the needs of a service from its definition. `required` are the units that start before it. */
export function startNeedsOf(unit: Unit, required: readonly Unit[]): StartNeeds {
  const artifact = artifactOf(unit);
  const { text, files } = artifact
    ? withArtifactPath(artifactPath(artifact), unit.text, unit.attachments)
    : { text: unit.text, files: unit.attachments };
  const ctx = contextOf({ name: unit.name, text, attachments: files });
  const values = (key: string): string[] => listOf(ctx, "Service", key).map(({ value }) => value);
  const commands = ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"]
    .flatMap(values)
    .map(splitCommand);
  const jobs = required.filter(({ type }) => type === "service").map(({ text }) => text);
  // The shipped templates feed their scripts to the shell on standard input.
  const preparation = [...jobs, ...values("ExecStartPre"), ...values("StandardInputText")].join("\n");

  const whyUncheckable = (kind: StartNeed["kind"], name: string, earlier: string): string | undefined => {
    const root = ownFileSystem.find((key) => values(key).length > 0);
    if (root !== undefined) return `the unit sets ${root}=`;
    if (kind === "user" || kind === "group")
      return /\b(useradd|adduser|groupadd|addgroup|sysusers)\b/.test(earlier)
        ? "the unit may create it when it starts"
        : undefined;
    const volume = required.find(({ mount }) => mount && isBelow(name, mount.where));
    if (volume) return `the path is on ${volume.name}`;
    const isCreated = isBelow(name, "/run") || earlier.split(/[\s"'>;]+/).includes(name);
    return isCreated ? "the unit may create it when it starts" : undefined;
  };
  const need = (kind: StartNeed["kind"], written: string, earlier = preparation): StartNeed => {
    const name = expandSpecifiers(written, ctx.name);
    if (name === undefined || /[\\*?$\n]/.test(name))
      return { kind, name: written, uncheckable: "only systemd can expand the name" };
    return {
      kind,
      name,
      uncheckable: whyUncheckable(kind, name, expandSpecifiers(earlier, ctx.name) ?? earlier),
    };
  };
  const programs = commands.flatMap(({ isOptional, program }, index) => {
    const earlier = [...jobs, ...commands.slice(0, index).map(({ rest }) => rest)].join("\n");
    return isOptional ? [] : [need("program", program, earlier)];
  });
  // Without its programs parameter, postgresql.service looks for the server when it starts.
  const servers = readCommands(ctx, "ExecStart").flatMap(({ words: [, , call, name] }): StartNeed[] =>
    call === "exec_postgres" && name ? [{ kind: "postgresql", name, uncheckable: undefined }] : [],
  );
  // Numeric ids need no account, and systemd creates the accounts of DynamicUser=.
  const accounts = (key: string): string[] =>
    isSet(ctx, "Service", "DynamicUser")
      ? []
      : values(key)
          .slice(-1)
          .filter((name) => !/^\d+$/.test(name));
  return {
    needs: [
      ...programs,
      ...servers,
      ...values("EnvironmentFile").flatMap((path) => (path.startsWith("-") ? [] : [need("file", path)])),
      ...accounts("User").map((name) => need("user", name)),
      ...accounts("Group").map((name) => need("group", name)),
    ],
    setsOwner: values("StateDirectory").length > 0 || /\bchown\b/.test(preparation),
  };
}

function splitCommand(line: string): { isOptional: boolean; program: string; rest: string } {
  const [, double, single, bare, rest = ""] =
    /^(?:([-@:+!|]*"[^"]*")|([-@:+!|]*'[^']*')|(\S*))(.*)$/s.exec(line) ?? [];
  const word = (double ?? single ?? bare ?? "").replace(/["']/g, "");
  return { isOptional: /^[@:+!|]*-/.test(word), program: word.replace(/^[-@:+!|]+/, ""), rest };
}
