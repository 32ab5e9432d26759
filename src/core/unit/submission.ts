import { FlotillaError } from "../../util/error.ts";
import { type Attachment, checkAttachments, dropInMode, sorted } from "./attachment.ts";
import type { Entry } from "./file.ts";
import { contextOf } from "./parse-context.ts";
import { parseUnit, type Unit } from "./unit.ts";

/** A file as it is submitted. The unit file says what it is for. */
export type GivenFile = Pick<Attachment, "kind" | "name" | "text">;

/**
 * Parses a unit with the files that were submitted with it. File= and Secret= in the unit say which files it has, with which
 * mode, and which are secret.
 * @throws FlotillaError as parseUnit, `attachment-invalid`, `attachment-too-large`, `attachment-missing`,
 *   `attachment-unnamed`
 */
export function parseUnitWith(name: string, text: string, given: readonly GivenFile[], source = name): Unit {
  const plain = given.map((file) => ({ ...file, mode: dropInMode, isSecret: false }));
  if (given.length === 0) return withoutMissing(parseUnit(name, text, source));
  checkAttachments(name, plain);
  const wanted = new Map(
    parseUnit(name, text, source, plain).flotilla.files.map((file) => [file.name, file]),
  );
  const attachments = plain.map((file): Attachment => {
    if (file.kind === "drop-in") return file;
    const { mode, isSecret } = wanted.get(file.name) ?? refuseUnnamed(name, file.name);
    return { ...file, mode, isSecret };
  });
  return withoutMissing(parseUnit(name, text, source, sorted(attachments)));
}

function withoutMissing(unit: Unit): Unit {
  for (const { name, isSecret } of unit.flotilla.files)
    if (!unit.attachments.some((file) => file.kind === "file" && file.name === name))
      throw new FlotillaError(
        "attachment-missing",
        `${unit.name} has ${isSecret ? "Secret" : "File"}=${name}, but that file was not submitted`,
        { at: unit.name, hint: "put the file in the unit file's directory; flotillactl submits both" },
      );
  return unit;
}

function refuseUnnamed(unit: string, name: string): never {
  throw new FlotillaError("attachment-unnamed", `${unit} does not list the file ${name}`, {
    at: unit,
    hint: `add File=${name} or Secret=${name} to its [X-Flotilla] section`,
  });
}

/** For each type that has one: the options of which systemd requires at least one, and an example for the message. */
const required: Partial<Record<Unit["type"], readonly [section: string, keys: RegExp, example: string]>> = {
  service: ["Service", /^(ExecStart|ExecStop)$/, "ExecStart"],
  socket: ["Socket", /^Listen/, "ListenStream"],
  timer: ["Timer", /^On/, "OnCalendar"],
  path: ["Path", /^(Path|DirectoryNotEmpty$)/, "PathExists"],
  mount: ["Mount", /^What$/, "What"],
};

const unloadable = (at: string, reason: string, hint: string): FlotillaError =>
  new FlotillaError("unit-file-invalid", `${reason}; nothing was changed`, { at, hint });

/** Call it for new definitions only: a stored unit may be empty. @throws FlotillaError `unit-file-invalid` */
export function refuseEmpty({ name, text }: Unit, source = name): void {
  if (text === "")
    throw unloadable(
      source,
      "the unit file is empty, which systemd treats as masked",
      "restore the file; to stop the unit, run flotillactl stop, or list it under submit in flotilla.toml",
    );
}

/** Refuses a definition that no version of systemd loads. @throws FlotillaError `unit-file-invalid` */
export function refuseIncomplete(unit: Unit, source: string): void {
  refuseEmpty(unit, source);
  const [section, keys, example] = required[unit.type] ?? [];
  const isEnough = (one: Entry): boolean =>
    one.kind === "assignment" &&
    one.value !== "" &&
    ((one.section === section && !!keys?.test(one.key)) || one.key === "SuccessAction");
  if (section !== undefined && !contextOf(unit).file.entries.some(isEnough))
    throw unloadable(
      source,
      `systemd would reject the unit, because it has no option such as ${example}= in [${section}]`,
      "check that the file is complete, and that its section and option names are spelt correctly",
    );
}
