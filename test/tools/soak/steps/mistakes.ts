// Mistakes, each followed by the correction that an operator would make.
import { setTimeout as sleep } from "node:timers/promises";
import { apply, change, databaseFile, renderDatabase, replacement, setWebVariable } from "../directory.ts";
import { askReplicas, judge } from "../judge.ts";
import { DB, databaseOf, hasUnitFile, moveVerb } from "../setup.ts";
import { otherHost, type Step } from "./step.ts";

const CRASH_AFTER_MS = 3_000;

/** Edits for sed after which systemd refuses to load a service. */
const rejectedEdits = [
  "s/^ExecStart=/ExecStrat=/",
  "s/^Restart=/ExecStart=true\\n&/",
  "s/^Restart=/Type=dbus\\n&/",
];

export const mistakes: readonly Step[] = [
  {
    name: "rejected-unit",
    fits: hasUnitFile,
    weight: 2,
    run: async ({ site, choice }) => {
      const submit = choice.among([
        () => apply(site),
        () => change(site, "start", "--replace", databaseFile(site)),
      ]);

      site.operator.local("cp", databaseFile(site), "good.service");
      site.operator.local("sed", "-i", choice.among(rejectedEdits), databaseFile(site));

      if (await submit()) {
        site.report("false_reports", "a definition that systemd rejects gave exit status 0");
      }

      site.operator.local("cp", "good.service", databaseFile(site));
      await submit();
    },
  },
  {
    name: "late-crash",
    run: async ({ site }) => {
      setWebVariable(site, "CRASH_AFTER_MS", CRASH_AFTER_MS);
      if (await apply(site)) {
        const before = await askReplicas(site);
        await sleep(CRASH_AFTER_MS + 1_000);

        if (
          (await askReplicas(site)).some((each, index) => !each || each.process !== before[index]?.process)
        ) {
          site.report("false_reports", "apply exited with status 0, but the new replicas keep crashing");
        }
      }

      setWebVariable(site, "CRASH_AFTER_MS", 0);
      await apply(site);
    },
  },
  {
    name: "half-checkout",
    weight: 2,
    run: async ({ site, choice }) => {
      const part = choice.among(["db", "db", "web"]);
      site.operator.local("mv", `units/${part}`, ".");

      // Some operators add the flags that the refusal names, without reading it.
      if (!(await apply(site, "--prune", "--yes")) && choice.isTrue(0.5)) {
        await apply(site, "--prune", "--yes", "--prune-data", "--prune-secrets");
      }

      site.operator.local("mv", part, "units");
      await apply(site);
    },
  },
  {
    name: "ctrl-c",
    weight: 2,
    run: async (turn) => {
      const { site, choice, serial } = turn;
      await renderDatabase(site, serial);
      setWebVariable(site, "VERSION", serial);

      const command = choice.among([
        ["apply", "units"],
        replacement(site),
        ["restart", databaseOf(site.setup)],
        [moveVerb(site.setup), DB, otherHost(turn).name],
      ]);

      await site.operator.interrupt(Math.round(choice.between(300, 2_500)), ...command);
      await judge(site);
      await apply(site);
    },
  },
];
