import type { MachineLink } from "../../../../src/core/machine/link.ts";
import { withDeadline } from "../../../../src/core/machine/ssh/lifetime.ts";
import type { CheckResult } from "../../../../src/features/health/scripts.ts";
import type { World } from "../whole/world.ts";
import type { Caller, SimulatedConnection } from "./connection.ts";

/** What sshd takes besides, as in src/features/health/scripts.ts. */
const graceMs = 1_000;

/**
 * Checks of health over a connection. The command of one is the name of its unit: it fails while that does not run or is
 * sick there, and at times for no reason; what takes too long is killed. By the journal every run that has ended failed.
 */
export function checksOver(
  connection: SimulatedConnection,
  { clock }: Caller,
  at: string,
  { random, sick, isCalm, isScripted }: World,
): MachineLink["checkHealth"] {
  return async (check, limitMs) => {
    const command = check.kind === "exec" ? check.command : "";
    const unit = /([^/]+)\/address\.sh check/.exec(command)?.[1] ?? command;
    const isPast = unit.includes("journalctl");

    const asked = connection.ask<CheckResult>({
      what: "read",
      by: "files",
      run: ({ life, systemd }, answer) => {
        const isSlow = !isCalm() && !isScripted && random() < 0.02;
        life.clock.after(isSlow ? limitMs : random() * 50, () => {
          const isUp = systemd.state(unit).active === "active";
          const isBad = isSlow || !(isUp || isPast) || sick.has(unit) || sick.has(`${unit} ${at}`);
          answer(isBad ? { kind: "bad", reason: `${unit} does not answer` } : { kind: "good" });
        });
      },
    });

    try {
      return await withDeadline(asked, { clock, limitMs: limitMs + graceMs, what: unit, at });
    } catch {
      const reason = "no answer to the check";
      return connection.life.reason ? { kind: "unable", reason } : { kind: "bad", reason, isSilent: true };
    }
  };
}
