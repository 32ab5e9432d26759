import { createClient } from "../../../src/api/client/client.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { flotillactl } from "../rig/cluster.ts";
import { ownConfig } from "../rig/own-config.ts";
import { isLeading } from "../sim/whole/stage.ts";
import { type Host, type SimulatedCluster, startSimulatedCluster } from "./simulated-cluster.ts";
import type { Result, Site } from "./site.ts";
import { announcePowerCut, announceReturn, headline, say, show, until } from "./telling.ts";

const REDIS = "app-redis.service";

export async function openSimulatedSite(): Promise<Site> {
  headline("A cluster of three simulated machines, each of them a member");
  say("Raft, the scheduler, the leases and flotillactl are the real code. The machines run no programs.");

  const socket = `${ownConfig()}/api.sock`;
  const cluster = await startSimulatedCluster(socket);
  const site: Site = {
    machines: cluster.hosts.map(({ name }) => name),
    client: [
      ...["env", `XDG_CONFIG_HOME=${ownConfig()}`, `FLOTILLACTL_ENDPOINT=unix://${socket}`],
      ...[process.execPath, flotillactl],
    ],
    connection: { endpoint: { kind: "unix", path: socket }, clock: systemClock },
    power: (name, isOn) => cluster.power(cluster.hosts.find((host) => host.name === name)!, isOn),
    failOver: (isLeaderLost) => failOver(site, cluster, isLeaderLost),
  };

  await untilAllReady(site);
  for (const { name, address } of cluster.hosts) say(`${name}  ${address}`);
  return site;
}

const untilAllReady = ({ connection }: Site): Promise<void> =>
  until("every machine is ready", async () => {
    const { machines } = await createClient(connection).machines();
    return machines.every(({ status }) => status === "ready");
  });

/** Asks the machine's systemd, not the cluster. */
const runsRedis = ({ machine }: Host): boolean => machine.boot?.systemd.state(REDIS).active === "active";

async function failOver(site: Site, cluster: SimulatedCluster, isLeaderLost: boolean): Promise<Result> {
  const { hosts, world } = cluster;
  await until("Redis runs", () => hosts.some(runsRedis));

  const victim = hosts.find(runsRedis)!;
  if (isLeading(victim.member) !== isLeaderLost) {
    await transferLeadership(site, isLeaderLost ? victim : hosts.find((host) => host !== victim)!);
  }

  announcePowerCut(victim.name, isLeaderLost);
  const cutAtMs = world.clock.now();
  await cluster.power(victim, false);
  say(`The cluster waits for the lease of ${victim.name} to expire, so that Redis cannot run twice.`);
  await until("Redis runs elsewhere", () => hosts.some(runsRedis));

  const outageS = ((world.clock.now() - cutAtMs) / 1000).toFixed(1);
  say(`Redis runs on ${hosts.find(runsRedis)?.name}, ${outageS} s after the power cut.`);
  await sleep(systemClock, 1_000);
  await show(site, "list-units");

  announceReturn(victim.name);
  await cluster.power(victim, true);
  await untilAllReady(site);
  await sleep(systemClock, 1_000);
  await show(site, "list-units");
  await show(site, "list-machines");
  if (runsRedis(victim)) throw new Error(`Redis runs on ${victim.name} again`);

  const { violations } = world.judge;
  for (const violation of violations) say(`Violation: ${violation}`);

  const overlaps = violations.filter((violation) => violation.includes("two_writers")).length;
  return { isOk: violations.length === 0, figures: `outage_s=${outageS} two_writers=${overlaps}` };
}

async function transferLeadership(site: Site, { member }: Host): Promise<void> {
  await createClient(site.connection).call("POST /v1/members/:id/lead", { path: { id: member.id } });
  await until("leadership has moved", () => isLeading(member));

  // A handover extends the leases until the new leader has renewed them, and a failover would wait for that extension.
  await untilAllReady(site);
  await sleep(systemClock, 1_000);
}
