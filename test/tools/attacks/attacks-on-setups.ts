import { bootClockMs, type LeaseMachine, sleep } from "../../e2e/fixtures/lease-machine.ts";
import { waitUntil } from "../rig/process.ts";
import { type Attack, claim, deaf, expireWhile, type Finding, within } from "./attack.ts";

const address = "192.0.2.77";
const add = `/sbin/ip addr add ${address}/32 dev lo`;
const remove = `/sbin/ip addr del ${address}/32 dev lo`;
const lasting = "[Service]\nType=oneshot\nRemainAfterExit=yes\n";
const name = "vip.service";
const simple = `${lasting}ExecStart=${add}\nExecStop=${remove}\n`;

/** Lets the lease end with this unit up; the machine reboots where that is the only way. */
async function expireWith(m: LeaseMachine, what: string, text: string, reboots: boolean): Promise<Finding[]> {
  const boot = m.machine.bootId();
  await m.run(name, text);

  const afterMs = await expireWhile(m, () => {}, 0, address);
  const hasRebooted = m.machine.bootId() !== boot;
  return [
    within(what, afterMs),
    claim(`${what}: ${reboots ? "by a reboot" : "without a reboot"}`, hasRebooted === reboots),
  ];
}

/** What a unit has set up outside its processes: an address that another machine is about to have. */
export const attacksOnSetups: readonly Attack[] = [
  {
    name: "address taken back",
    isShort: true,
    run: async (m) => {
      const findings = await expireWith(m, "ExecStop=", simple, false);
      await m.hold();

      // It is stopped only after what needs it, which has to be killed first.
      await m.run(name, simple);
      await m.run("a.service", `[Unit]\nRequires=${name}\nAfter=${name}\n${deaf}`);

      findings.push(
        within("ExecStop= after a service that ignores SIGTERM", await expireWhile(m, () => {}, 0, address)),
      );

      await m.hold();
      const around = `${deaf}ExecStartPre=${add}\nExecStopPost=${remove}\n`;
      findings.push(
        ...(await expireWith(m, "ExecStopPost= of a service that ignores SIGTERM", around, false)),
      );

      return findings;
    },
  },
  ...(
    [
      ["ExecStop= hangs", `${lasting}ExecStart=${add}\nExecStop=/bin/sleep 60\nExecStop=${remove}\n`],
      ["ExecStop= fails", `${lasting}ExecStart=${add}\nExecStop=/sbin/ip addr del ${address}/32 dev none\n`],
    ] as const
  ).map(([what, text]) => ({
    name: `address stays: ${what}`,
    isShort: true,
    run: (m: LeaseMachine) => expireWith(m, what, text, true),
  })),
  {
    name: "postponed reboot",
    isShort: true,
    run: async (m) => {
      const boot = m.machine.bootId();

      const renewDuringFence = async (stopS: number, forMs: number): Promise<number> => {
        await m.run(name, `${lasting}ExecStart=${add}\nExecStop=/bin/sleep ${stopS}\nExecStop=${remove}\n`);
        m.expire();
        await waitUntil(5_000, "the fence has begun", () => m.read("/run/flotilla/valid") === "");
        return m.extend(forMs);
      };

      await renewDuringFence(3, 10_000);
      const afterMs = await m.gone(bootClockMs(), address);
      const slow = claim("a slow stop causes no reboot", afterMs < Infinity && m.machine.bootId() === boot);
      await m.hold();

      const deadlineMs = await renewDuringFence(60, 5_000);
      return [slow, within("a stop that hangs, after the last renewal", await m.gone(deadlineMs, address))];
    },
  },
  {
    name: "address after a freeze",
    isShort: false,
    run: async (m) => {
      await m.run(name, `${lasting}ExecStart=${add}\nExecStop=/bin/sleep 60\nExecStop=${remove}\n`);
      m.expire();
      m.machine.freeze();
      await sleep(6_000);
      m.machine.thaw();

      return [within("ms after the thaw", await m.gone(bootClockMs(), address), 600)];
    },
  },
  {
    name: "address stays after an orderly stop",
    isShort: true,
    run: async (m) => {
      const proves = async (text: string) => {
        await m.push({ name, text });
        await m.link.gate(name, 1);
        await m.link.start(name);
        await m.link.ungate(name);
        await m.link.stop(name);

        return m.link.isGone(name);
      };

      const other = `/sbin/ip addr add ${address}/32 dev none`;
      return [
        claim("a stop that ended well is a proof", (await proves(simple)) && !m.hasAddress(address)),
        claim(
          "a start of one command that failed has set nothing up",
          await proves(`${lasting}ExecStart=${other}\nExecStop=${remove}\n`),
        ),
        claim(
          "ExecStop= that failed proves nothing",
          !(await proves(`${lasting}ExecStart=${add}\nExecStop=/bin/false\n`)) && m.hasAddress(address),
        ),
        claim(
          "nor does a start that failed half way",
          !(await proves(`${lasting}ExecStart=${add}\nExecStart=${other}\nExecStop=${remove}\n`)),
        ),
      ];
    },
  },
];
