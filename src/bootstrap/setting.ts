// Some keys of cluster.toml are stored in the cluster's state. Each is a step that `clusterSetting` creates.

import type { Client } from "../api/client/client.ts";
import type { ClusterFile } from "./cluster-file.ts";
import { type ClusterPass, planForCluster, type Step } from "./step.ts";

interface Setting<Key extends keyof ClusterFile> extends Pick<Step, "suggest"> {
  readonly key: Key;
  /** The value in a cluster that has never set it, if cluster.toml can name that. */
  readonly initial?: ClusterFile[Key];
  read(client: Client): Promise<ClusterFile[Key]>;
  write(client: Client, value: NonNullable<ClusterFile[Key]>): Promise<unknown>;
}

/** Without the key in cluster.toml, the cluster keeps its value. */
export const clusterSetting = <Key extends keyof ClusterFile>({
  key,
  initial,
  read,
  write,
  ...rest
}: Setting<Key>): Step<ClusterPass> => ({
  ...rest,

  async *plan(pass) {
    const { client, file } = pass;
    const wanted = file[key];
    if (wanted === undefined) return;

    // The dry run of a restore has no cluster to ask, and the snapshot may have any value.
    const assumed = pass.restore && !pass.isFounded ? undefined : initial;
    const present = pass.isFounded ? await read(client) : assumed;
    if (present === wanted) return;

    const changes = [`set ${key} to ${wanted}`];
    const apply = async (): Promise<string[]> => {
      await write(client, wanted);
      return changes;
    };

    yield planForCluster(pass, { changes, apply });
  },
});
