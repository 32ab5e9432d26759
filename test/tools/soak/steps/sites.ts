// Good and bad releases of two applications behind one proxy.
import { readFileSync, writeFileSync } from "node:fs";
import type { RolloutView } from "../../../../src/features/rollouts/routes/hooks.ts";
import { change, WEB_FILE } from "../directory.ts";
import { askReplicas, judge, Stuck } from "../judge.ts";
import { applicationsOf } from "../setup.ts";
import type { Site } from "../site.ts";
import { judgeSiteReports } from "../site-reports.ts";
import { repair } from "./faults.ts";
import type { Step, Turn } from "./step.ts";

const targets = {
  web: { unit: "web@.service", directory: "units", file: WEB_FILE },
  shop: { unit: "shop@.service", directory: "shop", file: "shop/shop@.service" },
  agent: { unit: "shop-agent.service", directory: "shop", file: "shop/shop-agent.service" },
};

type Target = keyof typeof targets;

/** The edit for sed that adds a line to [Service]. */
const adding = (line: string) => `/^ExecStart=/i ${line}`;
const LOOPBACK = adding("Environment=HOST=127.0.0.1");

/** A routing rule that discards all that a machine sends to others. */
const BLACKHOLE = ["pref", "7", "blackhole"];

/** A release that starts within this time must not be rolled back. */
const TOLERATED_START_S = 20;

/** Applies a new version with these edits, and compares the exit status with the rollout's. `undo` applies the former file. */
async function submit({ site, serial }: Turn, target: Target, edits: readonly string[]) {
  const [{ operator, patienceS }, { unit, directory, file }] = [site, targets[target]];

  const lastRollout = async (): Promise<RolloutView | undefined> =>
    JSON.parse((await operator.ask("rollout", "status", unit, "--json")).stdout || "[]").at(-1);

  const [text, before] = [readFileSync(`${operator.home}/${file}`), await lastRollout()];
  const script = [`s/=VERSION=.*/=VERSION=${serial}/`, ...edits].flatMap((edit) => ["-e", edit]);
  operator.local("sed", "-i", ...script, file);

  const { code, stderr } = await operator.type(["apply", directory, `--timeout=${2 * patienceS}`]);
  const after = await lastRollout();
  if (after && after.id !== before?.id && after.status !== (code === 0 ? "completed" : "failed")) {
    site.report("false_reports", `apply exited with status ${code}, but the rollout is ${after.status}`);
  }

  const undo = async () => {
    operator.note(`# undo the changes to ${file}`);
    writeFileSync(`${operator.home}/${file}`, text);
    if (!(await change(site, "apply", directory))) throw new Stuck(`the former ${unit} cannot be applied`);
  };

  return { isDone: code === 0, stderr, undo };
}

/** Releases one of the applications. No request may fail, and all replicas must have the version that `apply` reports. */
async function release(turn: Turn, outcome: "good" | "bad" | "slow", ...edits: string[]) {
  const { site, choice, serial } = turn;
  const application = choice.among(applicationsOf(site.setup));
  const versions = async () => (await askReplicas(site, application)).map((each) => each?.version ?? "none");
  const before = await versions();

  const failures = await site.traffic!.failuresDuring(async () => {
    const { isDone, stderr, undo } = await submit(turn, application, edits);
    const result = `the ${outcome} release ${serial} of ${application} ${isDone ? "succeeded" : "failed"}`;
    const isExcused = outcome === "slow" && stderr.includes("HealthStartPeriod=");
    if (isDone ? outcome === "bad" : outcome !== "bad" && !isExcused) site.report("false_reports", result);

    const [expected, found] = [before.map((version) => (isDone ? serial : version)), await versions()];
    if (`${found}` !== `${expected}`) {
      site.report("false_reports", `${result}, but its replicas have the versions ${found}`);
    }

    if (!isDone || outcome === "bad") await undo();
  });

  if (failures.length > 0) {
    site.report("false_reports", `${failures.length} requests failed during the release: ${failures[0]}`);
  }
}

/** Runs `act` while a program that the cluster does not know answers on the ports 8091 to 8094 of every machine. */
async function withSquatters({ operator, rig }: Site, act: () => Promise<unknown>) {
  operator.local("cp", "shop/server.mjs", "shop/token", rig.storage.directory);
  const start = "systemd-run --unit=squatter -E APPLICATION=squatter /usr/local/bin/node /srv/nas/server.mjs";
  const script = `${start} 8091 8092 8093 8094 && until nc -z 127.0.0.1 8094; do sleep 0.1; done`;
  await Promise.all(rig.machines.map((machine) => operator.on(machine, "timeout", "30", "sh", "-c", script)));
  await act();
  await Promise.all(rig.machines.map((machine) => operator.on(machine, "systemctl", "stop", "squatter")));
}

async function cutOffMachines({ rig }: Site) {
  const rules = await Promise.all(rig.machines.map((machine) => machine.exec("ip", "rule")));
  return rig.machines.filter((_, index) => rules[index]!.includes("blackhole"));
}

/** The machines are repaired first, so that nothing but the release can explain a failure. */
const step = (name: string, weight: number, run: Step["run"]): Step => ({
  name,
  weight,
  fits: ({ hasShop }) => hasShop === true,
  run: async (turn) => {
    await repair(turn.site);
    await run(turn);
  },
});

export const siteReleases: readonly Step[] = [
  step("good-release", 4, (turn) => release(turn, "good")),
  step("loopback-release", 2, (turn) => release(turn, "bad", LOOPBACK)),
  // A stopped service has no release to return to, so the reports must show the outage.
  step("loopback-start", 1, async (turn) => {
    const { site } = turn;
    await site.operator.expect("stop", "shop@*");

    const { isDone, undo } = await submit(turn, "shop", [LOOPBACK]);
    if (isDone) site.report("false_reports", "apply exited with status 0, but shop listens on loopback");

    const { stdout } = await site.operator.ask("list-unit-files", "shop@1.service", "--fields=dstate");
    if (stdout.includes("launched") && !(await askReplicas(site, "shop")).some(Boolean)) {
      await judgeSiteReports(site, "shop listens on loopback");
    }

    await undo();
  }),
  step("proxy-port-release", 1, (turn) => release(turn, "bad", "s/808%i/80/")),
  step("used-port-release", 3, (turn) => {
    // The server either crashes, or keeps running without its port.
    const retrying = turn.choice.isTrue(0.5) ? [adding("Environment=RETRY_MS=500")] : [];
    return withSquatters(turn.site, () => release(turn, "bad", "s/808%i/809%i/", ...retrying));
  }),
  step("slow-release", 2, (turn) => {
    const seconds = turn.choice.among([5, 5, 8, 8, TOLERATED_START_S, 40]);

    // With an instant instead of a delay, only the first start is slow, and later steps are not.
    const edit = adding(`Environment=LISTEN_AT_MS=${Date.now() + seconds * 1000}`);
    return release(turn, seconds > TOLERATED_START_S ? "slow" : "good", edit);
  }),
  step("cut-off-release", 2, async (turn) => {
    const { site, choice } = turn;
    const target = choice.among<Target>(["web", "shop", "agent", "agent"]);
    const edit = adding(`ExecStartPre=/bin/ip rule add ${BLACKHOLE.join(" ")}`);
    const { isDone, undo } = await submit(turn, target, [edit]);
    const [absent, ...others] = await cutOffMachines(site);
    if (!absent) throw new Stuck(`the release of ${target} has not started`);

    if (isDone) site.report("false_reports", `apply exited with status 0, but ${absent.name} is cut off`);
    if (others.length > 0) {
      throw new Stuck(`the release of ${target} has cut off ${others.length + 1} machines`);
    }

    await judge(site, { absent });
    await site.operator.on(absent, "ip", "rule", "del", ...BLACKHOLE);
    await judge(site);
    await undo();
  }),
];
