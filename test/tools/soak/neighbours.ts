// Two more Compose projects beside the database. They have the same container name and loopback port, and overlapping subnets.
import type { Socket } from "node:net";
import { openRedis } from "../demo/redis.ts";
import type { Machine } from "../rig/rig.ts";
import { IMAGE, REDIS_COMMAND } from "./compose.ts";
import { engines } from "./engines.ts";
import { persisting } from "./persisting.ts";
import { type Ack, judgeLoss, LAG_S } from "./rules.ts";
import { MAX_LOSS_S, recoveryS } from "./setup.ts";
import type { Site } from "./site.ts";

export interface Neighbour {
  readonly name: string;
  readonly port: number;
  /** The machine that acknowledged the latest write. */
  home?: Machine;
  acks: Ack[];
  /** Whether a fault may have caused a failover since the latest write. */
  mayLose: boolean;
}

/** The public ports differ, so that `Port=` does not keep the projects apart. */
const projects = [
  { name: "blog", port: 6380, subnet: "172.28.0.0/16" },
  { name: "wiki", port: 6381, subnet: "172.28.5.0/24" },
];

const REPLY_TIMEOUT_MS = 3_000;

export async function deployNeighbours({ operator, patienceS, neighbours }: Site) {
  for (const { name, port, subnet } of projects) {
    operator.local("mkdir", name);
    operator.write(
      `${name}/compose.yaml`,
      `x-flotilla: { max_data_loss: ${MAX_LOSS_S}s }`,
      "services:",
      "  cache:",
      `    image: ${IMAGE}`,
      `    command: ${REDIS_COMMAND} --dir /data`,
      "    container_name: cache",
      "    restart: always",
      `    ports: [${port}:6379, 127.0.0.1:6390:6379]`,
      "    volumes: [data:/data]",
      "volumes: { data: }",
      `networks: { default: { labels: [home=$HOME], ipam: { config: [{ subnet: ${subnet} }] } } }`,
    );

    await operator.expect("apply", name, `--timeout=${2 * patienceS}`);
    neighbours.push({ name, port, acks: [], mayLose: false });
  }
}

/** Writes a record, and returns all records. */
async function exchange(socket: Socket, id: number) {
  socket.setTimeout(REPLY_TIMEOUT_MS).on("error", () => socket.destroy());
  try {
    await engines.redis.write(socket, id);
    return (await engines.redis.ids(socket)).split(",").map(Number);
  } finally {
    socket.destroy();
  }
}

async function visit({ hosts, operator, report }: Site, neighbour: Neighbour) {
  const { name, port, acks, mayLose } = neighbour;
  const id = Date.now();
  const results = await Promise.allSettled(
    hosts.map(async (host) => ({ host, ids: await exchange(await openRedis(host.address, port), id) })),
  );

  const [answer, second] = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  if (!answer) return `${name} accepts no writes`;

  if (second) report("two_writers", `${name} accepts writes on ${answer.host.name} and ${second.host.name}`);
  const missing = acks.filter((ack) => !answer.ids.includes(ack.id));
  neighbour.home = answer.host;
  neighbour.acks = [...acks.filter((ack) => !missing.includes(ack)), { id, atMs: Date.now() }];
  if (missing.length === 0) return undefined;

  const since = new Date(missing[0]!.atMs).toISOString();
  const problem = await persisting(LAG_S, async () => {
    const { stdout } = await operator.ask("events", "--json", "--since", since, "--unit", `${name}.service`);
    const events = stdout.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
    return judgeLoss(missing, { kind: mayLose ? "failover" : "none" }, events);
  });

  if (problem) report("lost_acks", `${name}: ${problem}`, missing.length);
  return undefined;
}

/** Waits until these neighbours accept a write, and checks their earlier ones. Returns the outage that remains. */
export async function judgeNeighbours(site: Site, neighbours: readonly Neighbour[] = site.neighbours) {
  const outages = neighbours.map((one) => persisting(recoveryS(site), () => visit(site, one)));
  return (await Promise.all(outages)).find(Boolean);
}
