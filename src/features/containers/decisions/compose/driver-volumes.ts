import { createHash } from "node:crypto";
import type { Project } from "./load.ts";
import { literal } from "./quoting.ts";
import { type OutputFile, UnitWriter } from "./unit.ts";
import { forms } from "./values.ts";

interface DriverVolume {
  /** Its name in Podman. */
  readonly name: string;
  readonly options: Readonly<Record<"type" | "device" | "o", string | undefined>>;
}

export function readDriverVolume({ name: project, root }: Project, key: string): DriverVolume {
  const volume = root.get("volumes").get(key);
  const options = volume.get("driver_opts").check("volume.driver_opts");
  const [type, flags] = [options.get("type").text(forms.word) ?? "none", options.get("o").text(forms.word)];
  const device = options.get("device").required(forms.word);

  if (/(^|,)pass(word)?=/.test(flags ?? "")) {
    options.get("o").refuse("has a password, which every user of a machine could read; use credentials=FILE");
  }

  // Podman keeps a volume that exists, so other options need another name, or machines would mount different devices.
  const version = createHash("sha256").update(`${type} ${device} ${flags}`).digest("hex").slice(0, 8);
  const name = `${volume.get("name").text(forms.name) ?? `${project}-${key}`}-${version}`;
  return { name, options: { type, device, o: flags } };
}

/** A volume with driver options, such as an NFS export. It is not part of the dataset. */
export function convertVolume(project: Project, key: string): OutputFile[] {
  const { name, options } = readDriverVolume(project, key);
  const unit = new UnitWriter(project, `${project.name}-${key}`, "-volume");
  unit.identify("Volume", key);

  const settings = { VolumeName: name, Type: options.type, Device: options.device, Options: options.o };
  for (const [setting, value] of Object.entries(settings)) {
    unit.add("Volume", setting, value && literal(value));
  }

  unit.add("X-Fleet", "MachineOf", `${project.name}.service`);
  return unit.finish(`${unit.stem}.volume`);
}
