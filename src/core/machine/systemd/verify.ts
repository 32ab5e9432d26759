// systemd ignores a misspelt option, and only logs it on the machine. So that the user hears of it, a submission has a
// machine verify the files. This file also finds units of the machine's own that have the same name.

import { shellScript } from "../../../util/shell-script.ts";
import { hooksOf } from "../../feature.ts";
import type { UnitTexts } from "../../reconcile/hooks.ts";
import { packFiles, runScript, type ScratchFile, withFiles } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";
import { isDropped } from "./dropped-lines.ts";

const LIMIT_MS = 5_000;

/** Something in a file that a machine's systemd ignores or does not understand. */
export interface FileWarning {
  /** Of the file: `app.service`, `app.service.d/x.conf`. */
  readonly name: string;
  readonly line: number;
  readonly message: string;
  /** systemd does not load the unit at all. This concerns the whole unit, and `line` is 1. */
  readonly isFatal?: true;
  /** The line is a mistake, and the unit would run without it. */
  readonly isFault?: true;
}

/** A unit file and its drop-ins, without other attachments: those may be secrets. */
export function filesToVerify(
  name: string,
  given: string,
  attachments: readonly (ScratchFile & { readonly kind: string })[] = [],
): ScratchFile[] {
  const dropIns = attachments.filter(({ kind }) => kind === "drop-in");
  const { text, files } = hooksOf("scripts").reduce<UnitTexts>(
    (unit, hooks) => hooks.prepareVerification?.(unit) ?? unit,
    { text: given, files: dropIns },
  );

  return [
    { name, text },
    ...files.map((dropIn) => ({ name: `${name}.d/${dropIn.name}`, text: dropIn.text })),
  ];
}

export const verifyScript = (): string =>
  withFiles("-t flotilla-verify.XXXXXX", shellScript("core/machine/systemd/verify.sh"));

/** What the machine's systemd reports about unit files and drop-ins, with each line: misspelt options and the like. */
export async function verifyUnits(
  connection: Connection,
  files: readonly ScratchFile[],
): Promise<readonly FileWarning[]> {
  const stdin = packFiles(files);
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: verifyScript(),
    asUser: true,
    stdin,
    limitMs: LIMIT_MS,
  });

  return parseFileWarnings(stdout, files);
}

/**
 * The first line is the directory. Other lines count only if they name a key that systemd knows or a line of one of the
 * files, or reject a unit.
 */
export function parseFileWarnings(
  output: string,
  files: readonly ScratchFile[] = [],
): readonly FileWarning[] {
  const [directory = "", ...lines] = output.split("\n");
  const keys = lines.flatMap((text) => /^(\w+)=[A-Z]/.exec(text)?.[1] ?? []);
  const seen = new Set<string>();
  return lines.flatMap((text): FileWarning[] => {
    const [, unit] = /^Unit (\S+) (?:has a bad unit file setting|failed to load properly)/.exec(text) ?? [];
    if (unit !== undefined) {
      const cause = lines.find((other) => other.startsWith(`${unit}: `) && /refusing|fatal/i.test(other));
      return [{ name: unit, line: 1, message: cause?.slice(unit.length + 2) ?? text, isFatal: true }];
    }

    if (!text.startsWith(`${directory}/`) || seen.has(text)) return [];

    seen.add(text);
    const [, name, line, message] = /^([^:]+):(\d+): (.+)$/.exec(text.slice(directory.length + 1)) ?? [];
    if (!name || !line || !message) return [];

    const file = files.find((one) => one.name === name);
    const assignment = assignmentAt(file?.text ?? "", Number(line));

    // systemd checks a template with the instance "i", which is no port for ListenStream=%i.
    const needsInstance = name.includes("@.") && /^(?!\s*Environment\s*=).*%[iI]/.test(assignment);
    const isFault = file !== undefined && !needsInstance && isDropped(message, assignment, keys);
    return [{ name, line: Number(line), message, ...(isFault && { isFault }) }];
  });
}

/** systemd names the last line of a continued assignment. */
function assignmentAt(text: string, line: number): string {
  const lines = text.split(/\r?\n/, line).filter((one) => !/^\s*[#;]/.test(one));
  return lines.join("\n").replaceAll("\\\n", " ").split("\n").at(-1) ?? "";
}

/** The machine's own file for a unit, which systemd prefers to the cluster's. */
export const overridingPath = (name: string): string => `/etc/systemd/system/${name}`;

/** The units among these that a package of the machine provides and that run there, and each `overridingPath` that exists. */
export async function findPackagedUnits(connection: Connection, names: readonly string[]): Promise<string[]> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("core/machine/systemd/packaged-units.sh"),
    asUser: true,
    stdin: `${names.join("\n")}\n`,
    limitMs: 3_000,
    failure: { code: "survey-failed", message: (stderr) => `systemctl show failed: ${stderr}` },
  });

  const expected = new Set([...names, ...names.map(overridingPath)]);
  return stdout.split("\n").filter((line) => expected.has(line));
}
