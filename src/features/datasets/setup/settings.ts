// The keys of cluster.toml that concern the copies of datasets.

import { clusterSetting } from "../../../bootstrap/setting.ts";

const BYTES_PER_MEGABIT = 125_000;

export const poolInterval = clusterSetting({
  key: "pool_interval",

  async read(client) {
    const { intervalMs } = await client.call("GET /v1/pool-interval");
    return intervalMs === null ? undefined : `${intervalMs / 1000}s`;
  },

  write: (client, seconds) =>
    client.call("POST /v1/pool-interval", { body: { intervalMs: Number.parseInt(seconds, 10) * 1000 } }),
});

export const transferRate = clusterSetting({
  key: "transfer_rate",
  initial: "unlimited",

  async read(client) {
    const { bytesPerSecond } = await client.call("GET /v1/transfer-rate");
    return bytesPerSecond === null ? "unlimited" : `${bytesPerSecond / BYTES_PER_MEGABIT}Mbit`;
  },

  write(client, rate) {
    const bytesPerSecond = rate === "unlimited" ? null : Number.parseInt(rate, 10) * BYTES_PER_MEGABIT;
    return client.call("POST /v1/transfer-rate", { body: { bytesPerSecond } });
  },
});
