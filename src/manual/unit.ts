import { enableFeatures, loadRoles } from "../core/feature.ts";
import { fleetOptionTable } from "../core/unit/fleet.ts";
import { flotillaOptions } from "../core/unit/flotilla.ts";
import type { DocumentedOption, FlotillaOption } from "../core/unit/option.ts";
import { features } from "../features/list.ts";
import { entry, heading, literal, type Page, paragraph, text } from "./roff.ts";

const describe = (table: readonly DocumentedOption[]): string[] =>
  table.flatMap(({ name, value, meaning, formerly = [] }) => {
    const old = formerly.length === 0 ? "" : ` Formerly ${formerly.map((one) => `${one}=`).join(", ")}.`;
    return entry(`${name}=${value}`, `${meaning}${old}`);
  });

function describeRepeat({ repeat }: FlotillaOption): string {
  if (repeat === undefined) return "Takes one value.";
  return repeat === "adds" ? "May be repeated." : `May be repeated, once for each ${repeat.per}.`;
}

export async function unitPage(): Promise<Page> {
  enableFeatures(features);
  await loadRoles("options");
  return {
    name: "flotilla.unit",
    section: 5,
    summary: "options of units on a Flotilla cluster",
    body: [
      heading("description"),
      text(
        "Flotilla runs ordinary systemd units, so systemd.unit(5) and the related pages apply. Two additional sections, [X-Fleet] and [X-Flotilla], control scheduling and failover. systemd ignores them.",
      ),
      ...literal([
        "[Unit]",
        "Requires=mnt-data.mount",
        "After=mnt-data.mount",
        "[Service]",
        "ExecStart=/usr/bin/redis-server /etc/redis.conf",
        "[X-Fleet]",
        "MachineMetadata=disk=ssd",
        "[X-Flotilla]",
        "Exclusive=yes",
      ]),
      ...paragraph(
        "In values, %n expands to the unit name, %N to the name without its type suffix, %p to the prefix before the @, and %i to the instance name. Units that are linked by Requires=, BindsTo=, Requisite=, RequiresMountsFor= or MachineOf=, or by socket, timer or path activation, form a group. A group runs on one machine and moves as a whole.",
      ),
      ...paragraph(
        "In [X-Flotilla], a TIME is a time span as in systemd.time(7), such as 90, 500ms or 1 hour 30min. A boolean is yes, true, on or 1, or else no, false, off or 0.",
      ),
      heading("[X-Fleet]"),
      text("These options have the same meaning as in fleet. An unknown option causes a warning."),
      ...describe(fleetOptionTable),
      heading("[X-Flotilla]"),
      text(
        "An unknown option in this section is an error. The values of an option that may be repeated add up. Otherwise the last value counts, and causes a warning if it replaces one in the same file. A drop-in may override a value, and an empty value resets the option. A comment must be on its own line: after a value, it becomes part of the value, and causes a warning or an error.",
      ),
      ...describe(
        [...flotillaOptions().values()].map((one) => ({
          ...one,
          meaning: `${one.meaning} ${describeRepeat(one)}`,
        })),
      ),
      heading("see also"),
      text("flotillactl(1), systemd.unit(5), systemd.mount(5)"),
    ],
  };
}
