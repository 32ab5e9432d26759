// A fence must reboot for a process that can still write, and for no other (lease.md, rule 32).

import { bootClockMs, type LeaseMachine, sleep } from "../../e2e/fixtures/lease-machine.ts";
import { withFrozenDisk } from "../rig/freeze-disk.ts";
import { waitUntil } from "../rig/process.ts";
import {
  type Attack,
  claim,
  deaf,
  expireWhile,
  guardPid,
  hang,
  mountSeen,
  runMount,
  wake,
  within,
} from "./attack.ts";

const trace = "/tmp/stop-command";
const stopCommand = `ExecStopPost=-/bin/sh -c 'echo ran >${trace}'\n`;
const writer = "[Service]\nExecStart=/bin/sh -c 'while :; do echo data >/var/tmp/data; sleep 0.01; done'\n";

/** Waits until both guards have finished their fence, or the machine has rebooted. */
async function endsInReboot(m: LeaseMachine, boot: string | undefined): Promise<boolean> {
  const isFinished = () => ["valid", "fence.a", "fence.b"].every((file) => !m.read(`/run/flotilla/${file}`));
  await waitUntil(60_000, "the fence has ended", isFinished);

  // The files also vanish with a reboot, slightly before the boot ID does.
  await sleep(500);
  return m.machine.bootId() !== boot;
}

const slowMachine = (hasMount: boolean): Attack => ({
  name: `a tenth of a core${hasMount ? ", with a mount" : ""}`,
  isShort: false,
  run: async (m) => {
    const boot = m.machine.bootId();
    if (hasMount) {
      await runMount(m);
    }

    await m.run("a.service", `${deaf}${stopCommand}`);
    const deadlineMs = await m.extend(2_000);
    m.machine.limitCpu(0.1);
    await sleep(deadlineMs - bootClockMs());
    await waitUntil(10_000, "the fence has begun", () => m.read("/run/flotilla/fenced") !== "");
    await sleep(4_000);
    m.machine.limitCpu(undefined);

    // A machine this slow may need its reboot, so the outcome is only reported.
    const how = (await endsInReboot(m, boot)) ? "by a reboot" : "without a reboot";
    return [claim(`fenced ${how}`, !m.isPopulated() && !m.isMounted(mountSeen))];
  },
});

export const attacksOnReboots: readonly Attack[] = [
  {
    name: "stop commands after the kill",
    isShort: true,
    run: async (m) => {
      const boot = m.machine.bootId();
      await m.run("a.service", `${deaf}${stopCommand.repeat(15)}`);
      await sleep(m.expire() + 400 - bootClockMs());

      return [
        claim("no reboot", !(await endsInReboot(m, boot))),
        claim("none of them runs", m.read(trace) === ""),
      ];
    },
  },
  {
    name: "stop command after the end of the fence",
    isShort: false,
    run: async (m) => {
      const boot = m.machine.bootId();
      await m.run("a.service", `${deaf}${stopCommand}`);

      const afterMs = await expireWhile(m, () => hang(m), 100);
      await sleep(1_000);
      wake(m);

      return [
        within("killed while PID 1 is stopped", afterMs),
        claim("no reboot when PID 1 goes on", !(await endsInReboot(m, boot))),
        claim("the command does not run", m.read(trace) === ""),
      ];
    },
  },
  {
    name: "killed process blocked in a write",
    isShort: false,
    run: async (m) => {
      const boot = m.machine.bootId();
      await m.run("a.service", writer);

      const deadlineMs = await m.extend(2_000);

      // The blocked process also holds up the end of a container, so the guards' own end shows the reboot.
      const afterMs = await withFrozenDisk(m.machine, "/", async () => {
        await waitUntil(8_000, "the guards are gone", () => guardPid(m, "a") === undefined);
        return bootClockMs() - deadlineMs;
      });

      return [within("the reboot begins", afterMs), claim("by a reboot", await endsInReboot(m, boot))];
    },
  },
  slowMachine(false),
  slowMachine(true),
];
