import { FlotillaError } from "../../util/error.ts";
import type { Entry } from "./file.ts";
import { contextOf } from "./parse-context.ts";
import type { Unit } from "./unit.ts";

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
