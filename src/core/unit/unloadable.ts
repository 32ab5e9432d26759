import { FlotillaError } from "../../util/error.ts";
import type { Assignment } from "./file.ts";
import type { Unit } from "./unit.ts";
import { parseWithDropIns } from "./with-drop-ins.ts";

/** For each type that has one: the options of which systemd requires at least one, and an example for the message. */
const required: Partial<Record<Unit["type"], readonly [section: string, keys: RegExp, example: string]>> = {
  service: ["Service", /^(ExecStart|ExecStop)$/, "ExecStart"],
  socket: ["Socket", /^Listen/, "ListenStream"],
  timer: ["Timer", /^On/, "OnCalendar"],
  path: ["Path", /^(Path|DirectoryNotEmpty$)/, "PathExists"],
  mount: ["Mount", /^What$/, "What"],
};

const assignmentsOf = ({ name, text, attachments }: Unit): Assignment[] =>
  parseWithDropIns(name, text, name, attachments).entries.filter((entry) => entry.kind === "assignment");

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
  const isEnough = (one: Assignment): boolean =>
    one.value !== "" && ((one.section === section && !!keys?.test(one.key)) || one.key === "SuccessAction");
  if (section !== undefined && !assignmentsOf(unit).some(isEnough))
    throw unloadable(
      source,
      `systemd would reject the unit, because it has no option such as ${example}= in [${section}]`,
      "check that the file is complete, and that its section and option names are spelt correctly",
    );
}
