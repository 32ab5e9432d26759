import { shellScript } from "../../../util/shell-script.ts";
import type { MachineFile } from "../../lease/machine-files.ts";
import { leaseTarget, runDirectory, unitDirectory } from "../../lease/paths.ts";

export const shutdownUnit = "flotilla-shutdown.service";

/** The longest time that logind waits for units to leave the machine. The leader ends the wait as soon as it can. */
const DELAY_S = 600;

const scriptPath = `${unitDirectory}/flotilla-shutdown.sh`;

/**
 * systemd stops units in reverse order, so everything that renews the lease keeps running until ExecStop= has ended. The unit
 * waits for exclusive services by polling: ordering it before them would form a cycle with their mounts and local-fs.target.
 */
const service = `[Unit]
Description=Keeps the lease during a shutdown until exclusive services have stopped
After=network.target network-online.target ssh.service sshd.service systemd-user-sessions.service flotillad.service
After=${leaseTarget}
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-/bin/bash ${scriptPath} start
ExecStop=/bin/bash ${scriptPath} stop
TimeoutStopSec=infinity
`;

/** The files that give services their TimeoutStopSec= in an orderly shutdown. */
export const shutdownFiles = (): readonly MachineFile[] => [
  {
    path: scriptPath,
    text: shellScript("core/machine/systemd/shutdown-unit.sh", {
      DELAY_S,
      RUN_DIRECTORY: runDirectory,
      UNIT: shutdownUnit,
    }),
  },
  { path: `${unitDirectory}/${shutdownUnit}`, text: service },
  // With pam_systemd, the leader's connection runs in a login session. It also ends when any lease target stops.
  ...["session-.scope", "flotilla-lease-.target"].map((units) => ({
    path: `${unitDirectory}/${units}.d/flotilla-shutdown.conf`,
    text: `[Unit]\nBefore=${shutdownUnit}\n`,
  })),
];
