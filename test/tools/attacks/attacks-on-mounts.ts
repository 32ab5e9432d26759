import type { LeaseMachine } from "../../e2e/fixtures/lease-machine.ts";
import { keepBusy } from "../rig/keep-busy.ts";
import { type Attack, type Finding, within } from "./attack.ts";

const directory = "/mnt/many";

/** Bind mounts, as a group of many has them: all of them exclusive, and up. */
async function runMounts(m: LeaseMachine, count: number): Promise<void> {
  const places = Array.from({ length: count }, (_, i) => ({
    name: `mnt-many-${i}.mount`,
    where: `${directory}/${i}`,
  }));

  await m.machine.exec("mkdir", "-p", "/srv/source");
  await m.push(
    ...places.map(({ name, where }) => ({
      name,
      text: `[Mount]\nWhat=/srv/source\nWhere=${where}\nType=none\nOptions=bind\n`,
    })),
  );

  for (const { name, where } of places) {
    await m.link.gate(name, 1, where);
    const result = await m.link.start(name);
    if (result !== "done") throw new Error(`start of ${name}: ${result}`);
  }
}

const attackWith = (count: number, isBusy: boolean): Attack => ({
  name: `${count} mounts${isBusy ? ", two busy loops" : ""}`,
  isShort: count === 50 && !isBusy,
  run: async (m) => {
    const boot = m.machine.bootId();

    // So many starts take the machine longer than its lease.
    await m.extend(120_000);
    await runMounts(m, count);
    if (isBusy) await keepBusy(m.machine, "busy", 600);

    const afterMs = await m.gone(await m.extend(2_500), directory);
    const how = m.machine.bootId() === boot ? "unmounted" : "gone by a reboot";
    const findings: Finding[] = [within(`all ${how}`, afterMs)];
    if (m.machine.bootId() !== boot) await m.machine.waitUp();

    return findings;
  },
});

/** Many mounts have to go in the same time as one. */
export const attacksOnMounts: readonly Attack[] = [1, 10, 50, 200].flatMap((count) => [
  attackWith(count, false),
  attackWith(count, true),
]);
