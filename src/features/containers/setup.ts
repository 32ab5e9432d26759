// The keys of cluster.toml that concern containers.

import { clusterSetting } from "../../bootstrap/setting.ts";
import { DEFAULT_PULL_POLICY } from "./state.ts";

export const pullPolicy = clusterSetting({
  key: "pull_policy",
  initial: DEFAULT_PULL_POLICY,
  read: async (client) => (await client.call("GET /v1/pull-policy")).policy,
  write: (client, policy) => client.call("POST /v1/pull-policy", { body: { policy } }),
  suggest: () => ({
    settings: [
      "",
      "# A container keeps its image until you change the name or run `flotillactl apply --pull`.",
      'pull_policy = "missing"',
    ],
  }),
});

export const defaultStorage = clusterSetting({
  key: "storage",
  initial: "snapshots",
  read: async (client) => (await client.call("GET /v1/default-storage")).storage,
  write: (client, storage) => client.call("POST /v1/default-storage", { body: { storage } }),
});
