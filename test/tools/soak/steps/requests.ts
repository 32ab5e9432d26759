// An operator releases and stops a unit that systemd has started, while a member is killed.
import { claim } from "../judge.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import type { Step } from "./step.ts";

export const wantedUnit: Step = {
  name: "wanted-unit",
  run: async ({ site, serial, choice }) => {
    const { rig, operator } = site;
    const [owner, helper] = [`owner${serial}.service`, `helper${serial}.service`];
    const log = `/run/${helper}.log`;

    const writeHelper = (revision: number) =>
      operator.write(
        helper,
        "[Service]",
        `ExecStart=/bin/sh -c 'echo start ${revision} >>${log}; exec sleep infinity'`,
        `ExecStopPost=/bin/sh -c 'echo end >>${log}'`,
        "[X-Fleet]",
        `MachineOf=${owner}`,
      );

    const claimLog = (command: string, expected: string) =>
      claim(site, command, async () => {
        const logs = await Promise.all(rig.machines.map((one) => one.exec("sh", "-c", `cat ${log} || :`)));
        const found = logs.join(" ").trim().replace(/\s+/g, " ");

        return found === expected ? undefined : `the unit logged "${found}" instead of "${expected}"`;
      });

    await repair(site);
    writeHelper(1);
    operator.write(owner, "[Unit]", `Wants=${helper}`, "[Service]", "ExecStart=/bin/sleep infinity");
    await insist(site, "load", owner, helper);
    await insist(site, "start", owner);
    await claimLog("start", "start 1");

    writeHelper(2);
    await insist(site, "load", "--replace", "--no-block", helper);

    await operator.on(
      choice.among(rig.machines.slice(0, 3)),
      "systemctl",
      "kill",
      "--signal=KILL",
      "flotillad",
    );

    await claimLog("load --replace", "start 1 end start 2");

    await insist(site, "stop", helper);
    await claimLog("stop", "start 1 end start 2 end");
    await insist(site, "destroy", helper, owner);
  },
};
