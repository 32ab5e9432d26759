import { openRig, type Rig, type RigOptions } from "../rig/rig.ts";
import { say } from "./telling.ts";

/** Boots three Debian 13 machines. Their only package source is a directory, because they have no network. */
export async function openBareRig(
  repository: string,
  open: (options: RigOptions) => Promise<Rig> = openRig,
): Promise<Rig> {
  const rig = await open({
    ...{ name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, releases: ["trixie"], say },
    binds: [{ from: repository, to: "/srv/packages", isReadOnly: true }],
  });

  const script = `cd /etc/apt; rm -f sources.list.d/*; echo 'deb [trusted=yes] file:/srv/packages ./' >sources.list
    echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/rig`;
  await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-ec", script)));
  return rig;
}
