// A machine that is rebooted by hand should give up its units in order, instead of looking like a failure. This file
// has logind announce a shutdown to the leader and delay it until the units have left. It also has the files that keep
// the lease's connection alive meanwhile.

import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { MachineFile } from "../../lease/machine-files.ts";
import { leaseTarget, runDirectory, unitDirectory } from "../../lease/paths.ts";
import { openCommand, readLines } from "../ssh/channel.ts";
import { asRoot } from "../ssh/shell.ts";
import type { Connection } from "../ssh/ssh.ts";
import type { SystemState } from "./systemd.ts";

/** An orderly shutdown or reboot of the machine, as logind announces it. */
export interface Shutdown {
  /** Whether a shutdown is under way. It may have been announced before we connected. */
  isLeaving(): Promise<boolean>;
  /** Reports that a shutdown is coming, or was cancelled. */
  onShutdown(listener: (isComing: boolean) => void): void;
  /** Stops delaying the shutdown. logind waits at most InhibitDelayMaxSec=: see `shutdownFiles`. */
  allowShutdown(): void;
}

const logind = "org.freedesktop.login1";

/** How long the machine waits for the next leader when the connection ends during a shutdown, in seconds. */
const LINGER_S = 2;

/** The longest pause between two tries, in seconds. */
const PAUSE_S_MAX = 64;

/**
 * Prints `PreparingForShutdown`, then each PrepareForShutdown, and holds a lock until a line arrives. The lock's holder is no
 * child of sshd, because a registration kills those (lease.md, rule 8), and logind grants no new lock during a shutdown. The
 * property is read only after busctl has said that it listens, so that no signal is lost; newer versions do not say so when
 * they write JSON. busctl ends with the bus, and without a bus there is no lock, so both are tried again.
 */
const script = shellScript("core/machine/systemd/shutdown.sh", { LINGER_S, PAUSE_S_MAX, LOGIND: logind });

/** Asks logind to wait for us at a shutdown. A machine without logind shuts down unannounced, which is no error. */
export async function delayShutdown(connection: Connection): Promise<Shutdown> {
  const channel = await openCommand(connection, asRoot(connection.user, ["bash", "-c", script]));
  channel.stderr.resume();

  let listener: (isComing: boolean) => void = () => {};
  let isComing: boolean | undefined;
  let hasSignal = false;

  const malformed = () =>
    connection.life.end(
      new FlotillaError("shutdown-malformed", "busctl printed a line that is too long", {
        at: connection.at,
      }),
    );

  const known = new Promise<void>((resolve) => {
    channel.on("close", () => resolve());
    readLines(
      channel,
      (line) => {
        if (line === "subscribing") hasSignal = false;
        const [, type, word] = /^ *(b|BOOLEAN) (true|false);?$/.exec(line) ?? [];

        // Separate processes print the property ("b") and the signals, so an outdated property can follow a signal.
        if (word === undefined || (type === "b" && hasSignal)) return;

        hasSignal = type === "BOOLEAN";
        const before = isComing;
        isComing = word === "true";

        if (before === undefined) resolve();
        else if (before !== isComing && !connection.life.reason) listener(isComing);
      },
      malformed,
    );
  });

  return {
    isLeaving: async () => {
      await known;
      return isComing === true;
    },
    onShutdown: (listen) => {
      listener = listen;
    },
    allowShutdown: () => void channel.end("go\n"),
  };
}

/** Adds the shutdowns that bypass logind, such as Ctrl-Alt-Del, and those that logind has forgotten. */
export function withSystemState(announced: Shutdown, system: SystemState): Shutdown {
  let hasBeenLeaving = false;

  const isLeaving = async (): Promise<boolean> => {
    const answer = (await announced.isLeaving()) || (await system.isStopping());
    hasBeenLeaving ||= answer;
    return answer;
  };

  return {
    ...announced,
    isLeaving,
    onShutdown: (listener) => {
      let latest = 0;

      const check = async (): Promise<void> => {
        const own = ++latest;

        // If the connection fails, the next one asks again.
        const isComing = await isLeaving().catch(() => undefined);
        if (isComing !== undefined && own === latest && hasBeenLeaving) listener(isComing);
      };

      announced.onShutdown(check);
      system.onShutdownJob(check);
    },
  };
}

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
