// Sets the wall clock of one machine, and never the host's. The times of files and the clock of restic, which is linked
// statically, stay true.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Machine, Rig } from "./rig.ts";

const LIBRARY = "/usr/lib/wall-clock.so";

/** The library maps this file, so it is overwritten in place. */
export async function setClockError(machine: Machine, seconds: number): Promise<void> {
  const script = "printf '%-31s\\n' $0 | dd of=/etc/clock-error conv=notrunc,fsync status=none";
  await machine.exec("sh", "-ec", script, String(seconds));
}

/** Makes systemd, flotillad and all later processes of a machine obey `setClockError`, also after a reboot. */
export async function makeClockSettable({ directory }: Rig, machine: Machine): Promise<void> {
  if ((await machine.exec("sh", "-c", "cat /etc/ld.so.preload || true")).includes(LIBRARY)) return;

  const [source, built] = [
    fileURLToPath(new URL("wall-clock.c", import.meta.url)),
    `${directory}/wall-clock.so`,
  ];
  execFileSync("gcc", ["-shared", "-fPIC", "-O2", "-o", built, source]);
  await setClockError(machine, 0);

  const script = `echo $0 | base64 -d >${LIBRARY}; chmod 644 ${LIBRARY} /etc/clock-error
    echo ${LIBRARY} >/etc/ld.so.preload; chmod 644 /etc/ld.so.preload; sync -f /etc
    systemctl daemon-reexec; ! systemctl is-active -q flotillad || systemctl restart flotillad`;
  await machine.exec("sh", "-ec", script, readFileSync(built, "base64"));
}
