// Periodic checks discard their output, because their results are stored in events that every token can read.

import { runScript } from "../../../core/machine/script.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import { quote } from "../../../core/machine/ssh/shell.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { maskSecrets } from "../../../core/unit/secrets.ts";
import { FlotillaError, maskUrlCredentials } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { CLEANUP_MS, checkedContainer } from "../../health/scripts.ts";
import type { CheckFailure } from "../routes/contract.ts";

export interface ReportedCheck {
  readonly command: string;
  readonly limitMs: number;
  /** The container's own command contains the value of a variable, which may be a password. */
  readonly hasSecret: boolean;
}

interface Invocation {
  readonly shown: string;
  readonly argv: readonly string[];
  readonly killAfterS: number;
}

const OUTPUT_LINES = 10;

/** `podman healthcheck run` prints nothing, and does not log a program that is missing. So this runs the command itself. */
async function inContainer(
  connection: Connection,
  container: string,
  limitS: number,
  hasSecret: boolean,
): Promise<Invocation> {
  const inspect = ["podman", "container", "inspect", "--format={{json .Config.Healthcheck.Test}}", container];
  const { exitCode, stdout, stderr } = await runAsRoot(connection, inspect);
  if (exitCode !== 0) throw new FlotillaError("check-unreadable", stderr, { at: connection.at });

  const test: string[] = JSON.parse(stdout);
  const words = test[0] === "CMD" || test[0] === "CMD-SHELL" ? test.slice(1) : test;
  const text = words.join(" ");
  const command = test[0] === "CMD-SHELL" ? ["/bin/sh", "-c", text] : words;

  return {
    shown: hasSecret ? `${/^[\w./-]+ /.exec(text)?.[0] ?? ""}...` : text,
    argv: ["run_check", String(limitS), "exec", container, ...command],
    killAfterS: limitS + CLEANUP_MS / 1000,
  };
}

/** Runs an `exec:` check once, and keeps its output. Null: it passed. */
export async function reportCheck(
  connection: Connection,
  check: ReportedCheck,
): Promise<CheckFailure | null> {
  const container = checkedContainer(check.command);
  const limitS = Math.ceil(check.limitMs / 1000);
  const { shown, argv, killAfterS } = container
    ? await inContainer(connection, container, limitS, check.hasSecret)
    : { shown: check.command, argv: ["sh", "-c", check.command], killAfterS: limitS };

  const { exitCode, stdout, stderr } = await runScript(connection, {
    shell: "sh",
    text: [
      shellScript("features/health/scripts/container-check.sh", {
        TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
      }),
      shellScript("features/diagnosis/scripts/check-report.sh"),
      `report_check ${argv.map(quote).join(" ")}\n`,
    ].join("\n"),
    // sudo would log a password in the command.
    isPiped: true,
    killAfterS,
  });

  const lines = maskUrlCredentials(exitCode === 0 ? stdout : stderr).split(/[\r\n]/);
  const status = exitCode === 0 ? Number.parseInt(lines.pop() ?? "", 10) : exitCode;
  if (status === 0) return null;

  return {
    command: maskSecrets(shown),
    reason: status === undefined || status === 137 ? `no result within ${limitS} s` : `exit status ${status}`,
    output: lines.filter((line) => line.trim() !== "").slice(-OUTPUT_LINES),
  };
}
