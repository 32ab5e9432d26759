import { commandPrefix, filesDirectory, leaseTarget } from "../../../src/core/lease/paths.ts";
import { startBarrier, unitCommandLine } from "../../../src/features/repairs/scripts/command.ts";
import type { LeaseMachine } from "../../e2e/fixtures/lease-machine.ts";
import { waitUntil } from "../rig/process.ts";
import { type Attack, claim, mount, mountName, mountSeen, simple, where, within } from "./attack.ts";

const unit = "repaired.service";
const permit = `${filesDirectory}/${unit}/${commandPrefix}1`;

/** Resolves with whether the command has succeeded. */
const run = (m: LeaseMachine, id: string, ...words: string[]): Promise<boolean> =>
  m.machine.exec(...unitCommandLine({ mode: "run", unit, id, hasTerminal: false, words })).then(
    () => true,
    () => false,
  );

/** Starts a command on the mount of a stopped service. It ignores signals, and its watcher hangs. */
async function startRepair(m: LeaseMachine): Promise<void> {
  await m.extend(120_000);
  const text = `[Unit]\nRequires=${mountName}\nAfter=${mountName}\n${simple}`;
  await m.push(
    { name: mountName, text: mount },
    { name: unit, text, additions: [`AssertPathExists=${startBarrier}`] },
  );

  await m.link.writeFiles([{ path: permit, text: "\n" }]);
  await m.link.gate(mountName, 1, where);
  await m.link.gate(unit, 1);
  void run(m, "1", "sh", "-ec", `trap '' TERM HUP; cd "${where}"; echo yes >began; sleep infinity`);
  await waitUntil(30_000, "the command runs", () => m.read(`${where}/began`) !== "");
  await m.machine.exec("systemctl", "kill", "--signal=STOP", `${commandPrefix}1-watch.service`);
}

export const attacksOnRepairs: readonly Attack[] = [
  {
    name: "a repair that outlasts the lease",
    isShort: false,
    run: async (m) => {
      await startRepair(m);
      const afterMs = await m.gone(await m.extend(2_500), mountSeen);
      await m.link.writeFiles([{ path: permit.replace(/1$/, "2"), text: "\n" }]);

      return [
        within("the command and its mount are gone", afterMs),
        claim("a permit without a lease starts nothing", !(await run(m, "2", "true"))),
        claim("the lease stays down", (await m.link.states([leaseTarget]))[0]?.active !== "active"),
      ];
    },
  },
  {
    name: "a start during a repair",
    isShort: false,
    run: async (m) => {
      await startRepair(m);
      return [
        claim("the service is refused", (await m.link.start(unit)) === "assert"),
        claim("another command is refused", !(await run(m, "2", "true"))),
        claim("the command continues", m.isPopulated()),
        claim("a stop of the service ends it", (await m.link.stop(unit)) === "done" && !m.isPopulated()),
      ];
    },
  },
];
