import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { command, tryCommand } from "../rig/command.ts";
import type { Rig } from "../rig/rig.ts";

const IMAGE = ".chaos.img";

/** How much of what e2fsck says is kept. */
const LINES_MAX = 12;

/** The ext4 image that the unit on it shares: whoever mounts it twice corrupts it, really. */
export interface ExclusiveDisk {
  /** What e2fsck complains of, or undefined; nobody may have it mounted. */
  fault(): string | undefined;
  /** The lines that were synced to its file `acks`. */
  lines(): readonly string[];
}

const memberMountName = "var-lib-flotilla.mount";

/** The member's disk is small, so that it can be filled. */
const memberMount = `[Mount]
What=/dev/member-disk
Where=/var/lib/flotilla
Type=ext4
[Unit]
DefaultDependencies=no
After=systemd-tmpfiles-setup.service
`;

function createImage(path: string): string {
  command("truncate", "-s", "32M", path);
  command("mke2fs", "-q", "-t", "ext4", "-m", "0", "-F", path);
  return path;
}

/** A loop device of its own; it belongs to the host, and outlives the machines. */
function attach(image: string): string {
  const device = command("losetup", "-f", "--show", image).trim();
  process.on("exit", () => void tryCommand("losetup", ["-d", device]));
  return device.slice("/dev/loop".length);
}

/** Makes the images and puts their devices into the machines, which are off. */
export function attachDisks(rig: Rig): ExclusiveDisk {
  const image = createImage(`${rig.directory}/hold${IMAGE}`);
  for (const { name, directory } of rig.machines) {
    const member = createImage(`${rig.directory}/${name}${IMAGE}`);

    const put = (path: string, text: string) => {
      mkdirSync(dirname(`${directory}/upper/${path}`), { recursive: true, mode: 0o755 });
      writeFileSync(`${directory}/upper/${path}`, text);
    };

    const nodes = `b /dev/chaos-disk 0600 root root - 7:${attach(image)}
b /dev/member-disk 0600 root root - 7:${attach(member)}
`;
    put("etc/tmpfiles.d/chaos.conf", nodes);
    put(`etc/systemd/system/${memberMountName}`, memberMount);

    const wants = `${directory}/upper/etc/systemd/system/multi-user.target.wants`;
    mkdirSync(wants, { recursive: true, mode: 0o755 });
    symlinkSync(`../${memberMountName}`, `${wants}/${memberMountName}`);
  }

  return {
    fault: () => {
      const { status, stdout, stderr } = tryCommand("e2fsck", ["-fn", image]);

      // What the kernel stumbled over may have been written over since.
      const seen = /^(FS Error count|Last error.*):.*$/gm;
      const errors = command("dumpe2fs", "-h", image).match(seen) ?? [];
      if (status === 0 && errors.length === 0) return undefined;

      tryCommand("e2fsck", ["-fy", image]); // The next round is judged by what it breaks itself.
      return [...`${stdout}${stderr}`.split("\n").slice(0, LINES_MAX), ...errors].join("\n");
    },
    lines: () => command("debugfs", "-R", "cat /acks", image).split("\n").filter(Boolean),
  };
}

/** Detaches what a run that was killed left: its images are gone with its rig. */
export function detachLeftDisks(rigHome: string): void {
  for (const row of command("losetup", "-n", "-O", "NAME,BACK-FILE").split("\n")) {
    const [device = "", file = ""] = row.trim().split(/\s+/);
    const isOurs = file.startsWith(rigHome) && file.endsWith(IMAGE);
    if (isOurs && row.includes("(deleted)")) tryCommand("losetup", ["-d", device]);
  }
}
