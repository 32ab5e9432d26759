// `flotillactl ready` predicts whether a unit could start on another machine. Some of that only the machine knows, such
// as whether a program or a device exists. This file asks it, without starting anything.

import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { shellScript } from "../../util/shell-script.ts";
import { composeScript } from "../containers/scripts/compose.ts";
import { callDriver } from "../volumes/scripts/drivers.ts";
import {
  type MountCheck,
  type MountCheckResult,
  mountCheckScript,
  parseMountCheck,
} from "../volumes/scripts/mount-check.ts";

/** The time limit of an inspection on the machine, and how much longer the leader waits. */
const INSPECTION_S_MAX = 4;
const GRACE_MS = 1_000;

export interface Inspection extends MountCheckResult {
  /** The answers of start-check.sh, by question. */
  readonly answers?: ReadonlyMap<string, string>;
}

export const parseAnswers = (output: string): ReadonlyMap<string, string> =>
  new Map([...output.matchAll(/^(\S+) (.+)$/gm)].map(([, answer = "", question = ""]) => [question, answer]));

/**
 * Asks a machine the `questions` of start-check.sh, whether these mounts are possible, and how long these units took to
 * start there. Never rejects; returns undefined if the inspection fails.
 */
export async function lookAhead(
  connection: Connection,
  mounts: readonly MountCheck[],
  units: readonly string[],
  questions: readonly string[],
  limitS: number = INSPECTION_S_MAX,
): Promise<Inspection | undefined> {
  const words = mounts.flatMap(({ where, isShared, source, helper, server, port }) => [
    where,
    isShared ? "yes" : "no",
    ...[source, helper, server, port],
  ]);

  const limited = {
    shell: "bash",
    killAfterS: limitS,
    limitMs: limitS * 1_000 + GRACE_MS,
  } as const;

  const endsMs = connection.clock.now() + limited.limitMs;
  try {
    const hasOnlyQuestions = mounts.length + units.length === 0 && questions.length > 0;
    const { exitCode, stdout } = hasOnlyQuestions
      ? { exitCode: 0, stdout: "" }
      : await runScript(connection, {
          ...limited,
          text: mountCheckScript,
          name: "flotilla-look-ahead",
          args: [...words, "--", ...units],
        });
    if (exitCode !== 0) return undefined;

    const { problems, startMs } = parseMountCheck(stdout, mounts);
    const all = new Map(problems);

    // One after the other: sshd allows few sessions at once.
    for (const { unit, driver } of mounts) {
      if (driver === undefined) continue;
      if (connection.clock.now() > endsMs) return undefined;

      const question = { mount: unit, driver, limitS };
      const answer = await callDriver(connection, question, { verb: "owner" });
      if (answer.kind === "failed") all.set(unit, answer.message);
    }

    if (questions.length === 0) return { problems: all, startMs };

    const text = shellScript("features/readiness/scripts/start-check.sh");
    const links = questions.filter((question) => question.startsWith("link "));
    const stdin = `${questions.filter((question) => !links.includes(question)).join("\n")}\n`;
    const results = [await runScript(connection, { ...limited, text, stdin })];

    if (links.length > 0) {
      const args = ["check_links", ...links];
      results.push(await runScript(connection, { ...limited, text: composeScript(), isPiped: true, args }));
    }

    if (results.some((result) => result.exitCode !== 0)) return undefined;

    return {
      problems: all,
      startMs,
      answers: parseAnswers(results.map((result) => result.stdout).join("\n")),
    };
  } catch {
    return undefined; // The connection may be gone, which the answer then says.
  }
}

const operations = (bind: BindOperation) => ({ lookAhead: bind(lookAhead, 1) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
