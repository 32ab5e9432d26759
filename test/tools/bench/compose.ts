// Starts and stops the same three containers with Docker Compose and with Flotilla, in turn on one machine.

import { setTimeout as sleep } from "node:timers/promises";
import { buildProbeImage, writeShared } from "../../e2e/fixtures/probe-image.ts";
import { bootstrapCluster, openCluster } from "../rig/cluster.ts";
import { installPackages } from "../rig/install.ts";
import { hostPodman, openContainerRig, podmanPackages, useOwnPodmanStorage } from "../rig/podman.ts";
import type { Rig } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { timed } from "./figure.ts";

const LIMIT_MS = 120_000;
const ports = { flotilla: 8080, docker: 8081 };

/** The programs start at once, so that only the engines are measured. Compose waits one interval for its first check. */
const composeFile = (machineId: string, port: number): string => `
name: shop
x-flotilla: { machine: "${machineId}" }
x-common: &common
  image: localhost/probe
  restart: always
  command: sh -c 'hostname >/tmp/index.html; httpd -h /tmp; exec idle'
services:
  db:
    <<: *common
    volumes: ["db:/tmp"]
    healthcheck: { test: "wget -qO- 127.0.0.1", interval: 1s }
  app:
    <<: *common
    volumes: ["uploads:/tmp"]
    depends_on: { db: { condition: service_healthy } }
  web:
    <<: *common
    ports: ["${port}:80"]
    depends_on: [app]
volumes: { db: , uploads: }
`;

async function openComposeRig(say: Bed["say"]): Promise<Rig> {
  await installPackages(say, [hostPodman]);
  const packages = [...podmanPackages, "docker.io", "docker-cli", "docker-compose", "busybox-static"];
  const directories = ["/var/lib/containers", "/var/lib/docker"];
  const rig = await openContainerRig({ name: "bench-compose", machines: 1, packages, say }, directories);

  useOwnPodmanStorage(rig);
  await buildProbeImage(rig);

  const [machine] = rig.machines;
  const build = "systemctl start docker; DOCKER_BUILDKIT=0 docker build -t localhost/probe /srv/nas/probe";
  await machine.exec("sh", "-ec", build);

  const id = (await machine.exec("cat", "/etc/machine-id")).trim();
  for (const [engine, port] of Object.entries(ports)) {
    writeShared(rig, { [`${engine}/compose.yaml`]: composeFile(id, port) });
  }

  return rig;
}

async function untilAnswered(url: string): Promise<void> {
  const deadline = performance.now() + LIMIT_MS;
  while (!(await fetch(url, { signal: AbortSignal.timeout(200) }).catch(() => undefined))?.ok) {
    if (performance.now() > deadline) throw new Error(`${url} does not answer`);
    await sleep(25);
  }
}

async function cycle(url: string, start: () => Promise<unknown>, stop: () => Promise<unknown>) {
  const [answer, command] = await Promise.all([timed(() => untilAnswered(url)), timed(start)]);
  return { "first answer": answer, "start command": command, "stop command": await timed(stop) };
}

async function compare(rig: Rig, { runs, report }: Pick<Bed, "runs" | "report">): Promise<void> {
  const [machine] = rig.machines;
  const { expect } = openCluster(rig, LIMIT_MS);

  const docker = (...words: string[]) =>
    machine.exec("docker", "compose", "--project-directory=/srv/nas/docker", ...words);

  const round = async () => ({
    theirs: await cycle(
      `http://${machine.address}:${ports.docker}`,
      () => docker("up", "--wait"),
      () => docker("down"),
    ),
    ours: await cycle(
      `http://${machine.address}:${ports.flotilla}`,
      () => expect("start", "shop"),
      () => expect("stop", "shop"),
    ),
  });

  // The first round creates the volumes, and leaves both projects stopped.
  await round();
  const rounds: Awaited<ReturnType<typeof round>>[] = [];
  while (rounds.length < runs) rounds.push(await round());

  for (const name of ["first answer", "start command", "stop command"] as const) {
    const theirs = rounds.map((one) => one.theirs[name] / 1_000);
    const ours = rounds.map((one) => one.ours[name] / 1_000);
    const ratios = ours.map((seconds, index) => seconds / theirs[index]);
    report(`${name}: Docker Compose`, "s", theirs);
    report(`${name}: Flotilla`, "s", ours);
    report(`${name}: ratio`, "times", ratios, 1);
  }
}

export const compose: Bench = {
  runs: 5,
  needsMachines: true,
  measure: async (bed) => {
    const rig = await openComposeRig(bed.say);
    try {
      await bootstrapCluster(rig);
      await openCluster(rig, LIMIT_MS).expect("apply", `${rig.storage.directory}/flotilla`);
      await compare(rig, bed);
    } finally {
      await rig.down();
    }
  },
};
