import { FlotillaError } from "../../error.ts";
import { bash } from "../../lease/bash.ts";
import { openCommand } from "../ssh/channel.ts";
import { readLines } from "../ssh/lines.ts";
import { asRoot } from "../ssh/shell.ts";
import type { Connection } from "../ssh/ssh.ts";

/** An orderly shutdown or reboot of the machine, as logind announces it. */
export interface Shutdown {
  /** Whether a shutdown is under way. It may have been announced before we connected. */
  isLeaving(): Promise<boolean>;
  /** Reports that a shutdown is coming, or was cancelled. */
  onShutdown(listener: (isComing: boolean) => void): void;
  /** Stops delaying the shutdown. logind waits at most 5 s (InhibitDelayMaxSec=). */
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
const script = bash`
exec 3> >(exec 4<&0
  pause=1
  until systemd-inhibit --what=shutdown --mode=delay --who=Flotilla --why='moving units to other machines' \
    sh -c 'read -r go || sleep ${LINGER_S}' <&4; do
    read -r -t $pause -u 4
    (($? > 128)) || break
    ((pause < ${PAUSE_S_MAX})) && ((pause *= 2))
  done >/dev/null 2>&1 &)
exec 6>&1
listen() {
  exec 5< <(exec busctl --match="type='signal',sender='${logind}',member='PrepareForShutdown'" monitor 2>&1 >&6)
  monitor=$!
  read -r -u 5
  busctl --timeout=2 get-property ${logind} /org/freedesktop/login1 ${logind}.Manager PreparingForShutdown
}
listen || echo 'b false'
pause=1 left=1
until read -r -t 1 go; do
  (($? > 128)) || break
  kill -0 $monitor 2>/dev/null || ((--left > 0)) && continue
  if listen; then pause=1; elif ((pause < ${PAUSE_S_MAX})); then ((pause *= 2)); fi
  left=$pause
done
[ "$go" ] && echo >&3
kill $monitor
`;

/** Asks logind to wait for us at a shutdown. A machine without logind shuts down unannounced, which is no error. */
export async function delayShutdown(connection: Connection): Promise<Shutdown> {
  const channel = await openCommand(connection, asRoot(connection.user, ["bash", "-c", script]));
  channel.stderr.resume();
  let listener: (isComing: boolean) => void = () => {};
  let isComing: boolean | undefined;
  const malformed = () =>
    connection.life.end(
      new FlotillaError("shutdown-malformed", "busctl wrote a line without end", { at: connection.at }),
    );
  const known = new Promise<void>((resolve) => {
    channel.on("close", () => resolve());
    readLines(
      channel,
      (line) => {
        const [, word] = /^(?:b | *BOOLEAN )(true|false);?$/.exec(line) ?? [];
        if (word === undefined) return;
        const before = isComing;
        isComing = word === "true";
        if (before === undefined) resolve();
        else if (before !== isComing) listener(isComing);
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
