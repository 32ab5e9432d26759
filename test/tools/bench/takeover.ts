import { writeFileSync } from "node:fs";
import type { Cluster } from "../rig/cluster.ts";
import { openPowerDesk } from "../rig/power-desk.ts";
import type { Machine } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { timed } from "./figure.ts";
import { type Loss, type Outage, outagesOf, REDIS } from "./redis-outage.ts";
import { allReady, destroy, until, writeUnit } from "./site.ts";

const restart = async (victim: Machine) => {
  await until(`${victim.name} is off`, () => !victim.isRunning());
  await victim.boot();
};

const powerCut = { begin: (victim: Machine) => victim.vanish(), end: restart };

/** From the last visit that the old redis acknowledged to the first that the new one did. */
function redisSilent(what: string, loss: Loss, aimMs: number | undefined): Bench {
  const measure = async (bed: Bed): Promise<void> => {
    const parts = new Map<string, number[]>();

    const note = async (outage: Outage, cluster: Cluster) => {
      if (!bed.isInParts) return;

      for (const [part, ms] of await partsOf(outage, cluster)) {
        parts.set(part, [...(parts.get(part) ?? []), ms]);
      }
    };

    const { outages, overlaps } = await outagesOf(bed, what, loss, note);
    const silentMs = outages.map(({ lastAt, firstAt }) => firstAt - lastAt);
    bed.report(what, "ms", silentMs, aimMs);
    for (const [part, ms] of parts) bed.report(`- ${part}`, "ms", ms);
    bed.report("- two writers at once", "", [overlaps], 0);
  };

  return { runs: 5, needsMachines: true, measure };
}

/** Every machine gets a device that switches it off in truth, and no longer has it afterwards. */
async function installDevices(cluster: Cluster): Promise<() => Promise<unknown>> {
  const { rig } = cluster;
  const desk = await openPowerDesk(rig);
  const password = `${rig.directory}/desk-password`;
  writeFileSync(password, "tide\n", { mode: 0o600 });

  const onAll = (...options: string[]) =>
    Promise.all(
      rig.machines.map(({ name, address }) =>
        cluster.expect(
          "machine",
          "set-fence",
          address,
          ...options.map((option) => option.replace("{}", name)),
        ),
      ),
    );

  await onAll("--agent=fence_rig", "--set=plug={}", `--secret=password=@${password}`);
  return async () => {
    await onAll("--none");
    desk.close();
  };
}

/** What the leader wrote down of a takeover divides it. */
async function partsOf({ victim, lastAt, firstAt }: Outage, cluster: Cluster): Promise<[string, number][]> {
  const via = cluster.rig.machines.find((machine) => machine !== victim);
  const { events } = await cluster.client(via).call("GET /v1/events");

  const after = (...kinds: string[]) =>
    // A machine that shuts down says so while redis still answers.
    events.find(({ kind, at }) => kinds.includes(kind) && at >= lastAt - 1_000)?.at;

  const marks: [string, number | undefined][] = [
    ["until suspect or draining", after("suspect", "draining")],
    ["until the proof", after("released")],
    ["until it answers", firstAt],
  ];

  let beforeAt = lastAt;
  return marks.flatMap(([part, at]) => {
    if (at === undefined) return [];

    const ms = at - beforeAt;
    beforeAt = at;
    return [[part, ms]];
  });
}

/** SIGKILL for the leading flotillad; another member is asked for a change at once. */
const leaderKilled: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async ({ runs, report, cluster: open }) => {
    const cluster = await open();
    const name = "bench-command.service";
    const text = "[Service]\nExecStart=/bin/sleep infinity\n";
    await cluster.expect("submit", writeUnit(cluster, name, text));

    const durations: number[] = [];
    for (let run = 0; run < runs; run++) {
      await allReady(cluster);
      const leader = await cluster.leader();
      const client = cluster.client(cluster.rig.machines.find((machine) => machine !== leader));
      const desired = run % 2 === 0 ? "loaded" : "inactive";

      durations.push(
        await timed(async () => {
          await leader.exec("systemctl", "kill", "--signal=KILL", "flotillad");
          await client.desire({ names: [name], desired });
        }),
      );
    }

    await allReady(cluster);
    await destroy(cluster, [name]);
    report("leader killed: next command acknowledged", "ms", durations, 1_000);
  },
};

// The shell that says it may be gone before it can tell how it went.
const systemctl = (verb: string) => (victim: Machine) =>
  victim.exec("systemctl", "--no-block", verb).catch(() => {});

/** Every way to lose a machine or the leader, each with the time that is aimed at. */
export const takeovers: Readonly<Record<string, Bench>> = {
  "power-cut": redisSilent("power cut", { ...powerCut, isLeader: false }, 5_000),
  "power-cut-leader": redisSilent("power cut of the leader", { ...powerCut, isLeader: true }, undefined),
  "power-cut-fenced": redisSilent(
    "power cut, with a fencing device",
    { ...powerCut, isLeader: false, prepare: installDevices },
    2_500,
  ),
  "power-off": redisSilent(
    "orderly power-off",
    { begin: systemctl("poweroff"), end: restart, isLeader: false },
    800,
  ),
  reboot: redisSilent("orderly reboot", { ...rebooting(), isLeader: false }, 800),
  partition: redisSilent(
    "network partition",
    { begin: async (victim) => victim.partition(), end: async (victim) => victim.heal(), isLeader: false },
    5_000,
  ),
  move: redisSilent(
    "planned move",
    { begin: (_, cluster) => cluster.expect("move", REDIS), end: async () => {}, isLeader: false },
    500,
  ),
  "leader-killed": leaderKilled,
};

function rebooting(): Pick<Loss, "begin" | "end"> {
  const boots = new Map<Machine, string | undefined>();
  return {
    begin: (victim) => {
      boots.set(victim, victim.bootId());
      return systemctl("reboot")(victim);
    },
    end: async (victim) => {
      const isNew = () => victim.bootId() !== undefined && victim.bootId() !== boots.get(victim);
      await until(`${victim.name} boots again`, isNew);
      await victim.waitUp();
    },
  };
}

/** All of them in one table. */
export const takeover: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async (bed) => {
    for (const bench of Object.values(takeovers)) await bench.measure(bed);
  },
};
