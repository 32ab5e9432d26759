import { shellScript } from "../../util/shell-script.ts";

/**
 * The words before a command that kill its whole process group after a time. The command then has no exit status, or 137.
 * `timeout --signal=KILL` does that only in GNU coreutils: uutils leaves the command's children running, and exits with 124.
 * So timeout sends SIGTERM to a shell, which kills the group.
 */
export const killedAfter = (seconds: number): string[] => [
  ...["timeout", String(seconds)],
  ...["sh", "-c", shellScript("core/machine/time-limit.sh"), "flotilla-time-limit"],
];
