import { commandsIn } from "./outsider.ts";
import { isSet, lastOf, listOf, type ParseContext } from "./parse-context.ts";

/** What a service sets up outside its processes and mounts, such as an address, and undoes with its own commands. */
export interface Setup {
  /** The first command that undoes it. */
  readonly line: number;
  /**
   * What undoes it after a failed start, when systemd does not run ExecStop=. `post`: ExecStopPost= · `one`: nothing to undo,
   * because the start is one command, which sets nothing up when it fails · `many`: nobody knows how far the start came.
   */
  readonly after: "post" | "one" | "many";
}

/** Commands that end processes or containers, or tidy up files. Without them nothing is harmed elsewhere. */
const harmless = new Set(
  (
    "docker podman nerdctl kill pkill killall start-stop-daemon redis-cli valkey-cli nginx apachectl apache2ctl httpd " +
    "pg_ctl pg_ctlcluster mysqladmin mariadb-admin rabbitmqctl rm rmdir mkdir install touch chown chmod find sleep " +
    "sync true test [ echo printf logger"
  ).split(" "),
);

/**
 * A service sets something up if it has no processes, or has commands before or after its main process, and if it has stop
 * commands that are not known to be harmless.
 */
export function readSetup(ctx: ParseContext): Setup | undefined {
  if (ctx.name.type !== "service") return undefined;
  const commands = (key: string) => listOf(ctx, "Service", key).filter(({ value }) => value !== "");
  // With its own root directory nothing could record how the commands end.
  if (["RootDirectory", "RootImage"].some((key) => lastOf(ctx, "Service", key))) return undefined;
  const staysUp = isSet(ctx, "Service", "RemainAfterExit");
  const around = [...commands("ExecStartPre"), ...commands("ExecStartPost")];
  if (!staysUp && around.length === 0) return undefined;
  const stops = commands("ExecStop").filter(({ value }) => !isHarmless(value));
  const posts = commands("ExecStopPost").filter(({ value }) => !isHarmless(value));
  const [first] = [...stops, ...posts];
  if (!first) return undefined;
  const starts = around.length + commands("ExecStart").length;
  return { line: first.line, after: stops.length === 0 ? "post" : starts === 1 ? "one" : "many" };
}

function isHarmless(line: string): boolean {
  if (/\$\{?MAINPID\b/.test(line)) return true;
  const [words = [], ...scripts] = commandsIn(line.replace(/^[-@:+!|]*/, ""));
  const all = scripts.length > 0 ? scripts : [words];
  return all.every(([program = "true"]) => harmless.has(program.slice(program.lastIndexOf("/") + 1)));
}
