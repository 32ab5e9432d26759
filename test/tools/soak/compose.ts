// Redis as a Compose project, with an image that only the operator's computer has.
import { packRedis } from "../rig/podman.ts";
import { floatingAddress } from "./clients.ts";
import { engines } from "./engines.ts";
import { COPY_INTERVAL_S, dataDirectory, MAX_LOSS_S } from "./setup.ts";
import type { Site } from "./site.ts";

export const IMAGE = "localhost/soak-redis";
export const REDIS_COMMAND = "redis-server --protected-mode no --appendonly yes --appendfsync always";

export async function importImage({ rig, operator }: Site) {
  await packRedis(rig.machines[0]!, `${rig.storage.mountPoint}/redis.tar`);
  operator.local("podman", "import", "--quiet", `${rig.storage.directory}/redis.tar`, IMAGE);
}

export function writeProject({ rig, setup, operator }: Site, version: number) {
  const interval = setup.hasPool ? "" : `interval: ${COPY_INTERVAL_S}s, `;
  operator.write(
    "units/compose.yaml",
    "name: db",
    `x-flotilla: { ${interval}max_data_loss: ${MAX_LOSS_S}s, address: ${floatingAddress(rig)}/24 }`,
    "services:",
    "  redis:",
    `    image: ${IMAGE}`,
    `    command: ${REDIS_COMMAND} ${engines.redis.versionArgument}${version}`,
    "    restart: always",
    "    ports: [6379:6379]",
    // The watch for two writers knows a server by its working directory and its machine's ID.
    `    working_dir: ${dataDirectory(setup)}`,
    `    volumes: [data:${dataDirectory(setup)}, /etc/machine-id:/etc/machine-id:ro]`,
    "volumes:",
    "  data:",
  );
}
