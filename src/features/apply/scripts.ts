// Reads from a machine which files its units really have, and what systemd has loaded of them. decisions/drift.ts
// compares that with what the cluster installed.

import { sudoFiles } from "../../core/machine/files/files.ts";
import { runCommand } from "../../core/machine/ssh/exec.ts";
import { asRoot } from "../../core/machine/ssh/shell.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../util/error.ts";

/** A unit to inspect, with the files that the cluster installed for it. */
export interface SurveyedUnit {
  readonly name: string;
  readonly paths: readonly string[];
}

/** What systemd has loaded of a unit. */
export interface ShownUnit {
  /** "loaded", "masked", "not-found", "bad-setting", "error" */
  readonly load: string;
  readonly active: string;
  readonly sub: string;
  readonly fragmentPath: string;
  readonly dropInPaths: readonly string[];
  readonly needDaemonReload: boolean;
}

/** The actual state of units on a machine. */
export interface UnitSurvey {
  /** Templates are missing: systemd loads only their instances. */
  readonly shown: ReadonlyMap<string, ShownUnit>;
  /** Texts by path, of the pushed files and of all that systemd has read for these units. */
  readonly files: ReadonlyMap<string, string>;
}

const outputBytesMax = 32 * 2 ** 20;
const properties = "LoadState,ActiveState,SubState,FragmentPath,DropInPaths,NeedDaemonReload";

export async function surveyUnits(
  connection: Connection,
  units: readonly SurveyedUnit[],
): Promise<UnitSurvey> {
  const names = units.map(({ name }) => name).filter((name) => !name.includes("@."));
  const shown = names.length === 0 ? new Map() : await showUnits(connection, names);
  const read = [...shown.values()].flatMap(({ fragmentPath, dropInPaths }) => [fragmentPath, ...dropInPaths]);
  const paths = new Set([...units.flatMap((unit) => unit.paths), ...read]);

  return { shown, files: await sudoFiles(connection).read([...paths].filter((path) => path !== "")) };
}

async function showUnits(
  connection: Connection,
  names: readonly string[],
): Promise<ReadonlyMap<string, ShownUnit>> {
  const command = ["systemctl", "show", `--property=${properties}`, "--", ...names];
  const argv = asRoot(connection.user, command);
  const { stdout, stderr, exitCode } = await runCommand(connection, argv, { outputBytesMax });
  if (exitCode !== 0) {
    throw new FlotillaError("survey-failed", `systemctl show failed: ${stderr}`, { at: connection.at });
  }

  return parseShown(names, stdout);
}

/** systemctl prints a paragraph for each unit, in their order. */
export function parseShown(names: readonly string[], output: string): ReadonlyMap<string, ShownUnit> {
  const paragraphs = output.trimEnd().split("\n\n");
  return new Map(
    names.map((name, index) => {
      const of = new Map(
        (paragraphs[index] ?? "").split("\n").map((line) => {
          const at = line.indexOf("=");
          return [line.slice(0, at), line.slice(at + 1)] as const;
        }),
      );

      const value = (property: string) => of.get(property) ?? "";
      return [
        name,
        {
          load: value("LoadState"),
          active: value("ActiveState"),
          sub: value("SubState"),
          fragmentPath: value("FragmentPath"),
          dropInPaths: value("DropInPaths").split(" ").filter(Boolean),
          needDaemonReload: value("NeedDaemonReload") === "yes",
        },
      ];
    }),
  );
}
