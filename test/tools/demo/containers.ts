import { mkdirSync, readFileSync } from "node:fs";
import type { Endpoint } from "../../../src/api/client/endpoint.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { areAllReady, bootstrapCluster, type Cluster, flotillactl, setLeading } from "../rig/cluster.ts";
import { ownConfig } from "../rig/own-config.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import { observe, type Visit } from "./observing.ts";
import type { Result, Site } from "./site.ts";
import { announcePowerCut, announceReturn, headline, say, show, until } from "./telling.ts";

export const bootContainers = (): Promise<Rig> => openRig({ name: "demo", machines: 3, say });

/** Bootstraps a cluster on booted containers. */
export async function openContainerSite(rig: Rig): Promise<Site> {
  headline("Three containers that run only systemd and sshd");
  for (const { name, address } of rig.machines) say(`${name}  ${address}`);
  mkdirSync(`${rig.storage.directory}/data`, { recursive: true });

  headline("Creating a cluster in which every machine is a member");

  const cluster = await bootstrapCluster(rig, (command, { stdout, stderr }) =>
    say(`$ ${command}\n${stderr}${stdout}`),
  );

  const [endpoint, ...others] = endpointsOf(rig);
  const site: Site = {
    machines: rig.machines.map(({ name }) => name),
    // Bootstrap has saved the connection settings there.
    client: [...rig.workstation, "env", `XDG_CONFIG_HOME=${ownConfig()}`, process.execPath, flotillactl],
    connection: { endpoint: endpoint!, others, clock: systemClock },
    power: async (name, isOn) => {
      const machine = rig.machines.find((each) => each.name === name)!;
      if (machine.isRunning() !== isOn) await (isOn ? machine.boot() : machine.vanish());
    },
    failOver: (isLeaderLost) => failOver(site, cluster, isLeaderLost),
  };

  return site;
}

function endpointsOf(rig: Rig): Endpoint[] {
  const state = `${rig.directory}/operator/rig.flotilla`;
  const [ca = "", cert = "", key = ""] = ["ca.crt", "operator.crt", "operator.key"].map((name) =>
    readFileSync(`${state}/${name}`, "utf8"),
  );

  return rig.machines.map(({ address }) => ({
    kind: "https",
    host: address,
    port: 7401,
    tls: { ca, cert, key },
  }));
}

async function failOver(site: Site, cluster: Cluster, isLeaderLost: boolean): Promise<Result> {
  const { rig } = cluster;
  headline("A client counts visits in Redis");

  const narrator = narrate(rig);
  let counted = 0;
  let host = "";
  const dataDirectory = `${rig.storage.directory}/data/app-redis-data`;

  const observer = observe(
    { find: { by: "asking", endpoints: endpointsOf(rig) }, dataDirectory },
    (visit) => {
      counted++;
      host = visit.host;
      narrator(visit);
    },
  );

  await until("visits are counted", () => counted > 100);
  const victim = await chooseVictim(cluster, isLeaderLost);

  announcePowerCut(victim.name, isLeaderLost);
  await victim.vanish();
  await until("Redis answers elsewhere", () => host !== victim.address);
  await sleep(systemClock, 2_000);
  await show(site, "list-units");
  await returnOf(victim, site, cluster);

  const { outageMs, lost, overlaps, visits, writers } = await observer.stop();
  if (writers < 2) throw new Error(`Redis ran on two machines, but ${writers} of its processes were seen`);

  return {
    isOk: outageMs > 0 && visits > 0 && lost === 0 && overlaps === 0,
    figures: `outage_s=${(outageMs / 1000).toFixed(1)} counter_lost=${lost} two_writers=${overlaps}`,
  };
}

/** Prints a visit a second, and everything around a change of hosts. */
function narrate(rig: Rig): (visit: Visit) => void {
  let last: Visit | undefined;
  let printedAtMs = 0;

  const print = ({ value, host }: Visit) => {
    const name = rig.machines.find(({ address }) => address === host)?.name ?? host;
    say(`Hello World! I have been seen ${value} times.   (Redis on ${name})`);
  };

  return (visit) => {
    const gapMs = last ? visit.atMs - last.atMs : 0;
    if (last && gapMs > 500) {
      print(last);
      say(`... no answer for ${(gapMs / 1000).toFixed(2)} s ...`);
    }

    if (gapMs > 500 || visit.atMs - printedAtMs > 1_000) {
      print(visit);
      printedAtMs = visit.atMs;
    }

    last = visit;
  };
}

/** Redis's machine, after leadership has moved to it or away from it. */
async function chooseVictim(cluster: Cluster, isLeading: boolean): Promise<Machine> {
  const victim = await cluster.home("app-redis.service");
  if (await setLeading(cluster, victim, isLeading)) {
    // A handover extends the leases until the new leader has renewed them, and a failover would wait for that extension.
    await until("the new leader has reached every machine", () => areAllReady(cluster));
    await sleep(systemClock, 1_000);
  }

  return victim;
}

async function returnOf(victim: Machine, site: Site, cluster: Cluster): Promise<void> {
  announceReturn(victim.name);
  await victim.boot();
  await until(`${victim.name} is ready again`, () => areAllReady(cluster));

  await until(`${victim.name}'s member has a leader`, async () => {
    const { code, stdout } = await cluster.ctl(["version", "--json"], victim);
    return code === 0 && stdout.includes("leader");
  });

  await show(site, "list-units");
  await show(site, "list-machines");

  const running = await victim.exec(
    ..."systemctl list-units --plain --no-legend --state=active app-*".split(" "),
  );
  if (running.includes("app-redis")) throw new Error(`Redis runs on ${victim.name} again`);
}
