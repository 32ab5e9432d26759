import type { MachineLink } from "../../../../src/core/machine/link.ts";
import { withDeadline } from "../../../../src/core/machine/ssh/lifetime.ts";
import { attachUnitName, volumePath } from "../../../../src/features/volumes/options.ts";
import type { DriverAnswer } from "../../../../src/features/volumes/scripts/drivers.ts";
import type { World } from "../whole/world.ts";
import { volumeMountedBy } from "./attaching.ts";
import type { Caller, SimulatedConnection } from "./connection.ts";

/** What sshd takes besides, as in src/features/volumes/scripts.ts. */
const graceMs = 2_000;

const failed = (code: string): DriverAnswer => ({ kind: "failed", code, message: `the driver: ${code}` });

/**
 * A driver called over a connection, for a volume that is placed nowhere. What it has begun goes on when the connection is
 * gone, until it is killed; what comes after the deadline that it brings with it is not begun.
 */
export function driverOver(
  connection: SimulatedConnection,
  { clock }: Caller,
  at: string,
  { random, storage, judge }: World,
): MachineLink["callDriver"] {
  return async ({ driver: { volume }, limitS }, call) => {
    const asked = connection.ask<DriverAnswer>({
      what: call.verb === "owner" ? "read" : `detach ${volume}`,
      by: "files",
      run: ({ id, life, volumes, systemd, nowCs }, answer) => {
        const leftMs = call.verb === "detach" ? 10 * (call.until.atCs - nowCs()) : Number.POSITIVE_INFINITY;
        if (call.verb === "detach" && (call.until.bootId !== id || leftMs <= 0)) {
          return answer(failed("driver-timeout"));
        }

        let isOver = false;

        const end = (said: DriverAnswer): void => {
          isOver = true;
          answer(said);
        };

        const later = (ms: number, run: () => void) => life.clock.after(ms, () => isOver || run());
        later(Math.min(1_000 * limitS, leftMs), () => end(failed("driver-timeout")));

        const { isFailing, hangs, ms } = storage.conduct();
        if (hangs === "before") return;

        later(random() * ms, () => {
          if (isFailing) return end(failed("driver-failed"));

          const output = call.verb === "owner" ? (storage.owner(volume) ?? "") : "";
          if (call.verb === "detach" && call.owner === at) {
            const isMounted = [...systemd.cells()].some(
              ({ copy }) => copy && volumeMountedBy(copy) === volume,
            );
            if (isMounted) return end(failed("volume-busy"));

            if (storage.owner(volume) === at) {
              judge.taken([attachUnitName(volume), volumePath(volume)], at, at);
            }

            volumes.delete(volume);
          }

          if (call.verb === "detach") storage.detach(volume, call.owner, at);
          if (hangs !== "after") later(random() * ms, () => end({ kind: "done", output }));
        });
      },
    });

    try {
      return await withDeadline(asked, { clock, limitMs: 1_000 * limitS + graceMs, what: call.verb, at });
    } catch {
      return { kind: call.verb === "detach" ? "unknown" : "unable" };
    }
  };
}
