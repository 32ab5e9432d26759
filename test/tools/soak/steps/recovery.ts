// Persistent timers, shutdowns that logind does not announce, and members with full disks.
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { memberDisk } from "../../../e2e/fixtures/member-disks.ts";
import { apply, change, setWebVariable } from "../directory.ts";
import { judge, Stuck } from "../judge.ts";
import { persisting } from "../persisting.ts";
import { DB, moveVerb } from "../setup.ts";
import { otherHost, type Step, victim } from "./step.ts";

export const recovery: readonly Step[] = [
  {
    name: "persistent-timer",
    run: async ({ site, serial, choice }) => {
      const { operator, rig } = site;
      const [timer, service] = [`once-${serial}.timer`, `once-${serial}.service`];
      const runs = `${rig.storage.directory}/${timer}`;
      const count = () => (existsSync(runs) ? readFileSync(runs, "utf8").split("\n").length - 1 : 0);
      const dateMs = Date.now() + choice.between(8_000, 14_000);
      const date = new Date(dateMs).toISOString().slice(0, 19).replace("T", " ");
      const job = `ExecStart=/bin/sh -c 'echo %H >>/srv/nas/${timer}'`;

      operator.write(service, "[Service]", "Type=oneshot", job, "[X-Fleet]", "MachineMetadata=kernel=host");
      operator.write(timer, "[Timer]", `OnCalendar=${date} UTC`, "AccuracySec=100ms", "Persistent=true");
      await operator.expect("submit", service, timer);

      // A move would interrupt the job, so the timer stands still around its date.
      if ((await change(site, "start", timer)) && Date.now() < dateMs - 2_000) {
        if (choice.isTrue(0.5)) await change(site, "unload", timer);
        await sleep(Math.max(0, dateMs + 1_000 - Date.now()));
        await change(site, "start", timer);
        await persisting(site.patienceS, async () => (count() === 0 ? "no run" : undefined));
        for (let moves = 0; moves < 3; moves++) await change(site, "move", timer);
        if (count() !== 1) site.report("false_reports", `${timer} ran ${count()} times for one date`);
      }

      await operator.expect("destroy", timer, service);
    },
  },
  {
    name: "reboot-without-logind",
    // systemd starts no final backup once the shutdown has begun.
    expectation: ({ data }) => ({ consent: { kind: data === "copied" ? "failover" : "none" } }),
    run: async (turn) => {
      const machine = victim(turn);
      turn.site.operator.note(`just rig exec ${machine.name} kill -s RTMIN+5 1`);
      await machine.reboot();
    },
  },
  {
    name: "full-member-disks",
    // The judge of the two sites expects `ready` to succeed, which it rightly does not with full disks.
    fits: ({ hasShop }) => !hasShop,
    run: async (turn) => {
      const { site, serial } = turn;

      const onMembers = async (script: string) => {
        for (const member of site.rig.machines.filter(({ kernel }) => kernel === "host")) {
          await site.operator.on(member, "sh", "-ec", script);

          const problem = await persisting(site.patienceS, async () => {
            const { code, stderr } = await site.operator.ask("list-units");
            return code === 0 ? undefined : stderr;
          });
          if (problem) throw new Stuck(problem);
        }
      };

      // A member cannot start while its /run is full.
      if (site.defect) return;

      await onMembers(memberDisk.shrink);
      await onMembers(memberDisk.fill);
      setWebVariable(site, "VERSION", serial);
      await apply(site);
      await change(site, moveVerb(site.setup), DB, otherHost(turn).name);
      await judge(site);
      await onMembers(memberDisk.free);
      await onMembers(memberDisk.restore);
      await apply(site);
    },
  },
];
