// Some keys of cluster.toml are stored in the cluster's state. Each is a step that `clusterSetting` creates.

import type { Client } from "../api/client/client.ts";
import { readFormat } from "../api/client/format.ts";
import { type introducedIn, supports } from "../core/format.ts";
import { sleep } from "../util/clock.ts";
import type { ClusterFile } from "./cluster-file.ts";
import { type ClusterPass, planForCluster, type Step } from "./step.ts";

interface Setting<Key extends keyof ClusterFile> extends Pick<Step, "suggest"> {
  readonly key: Key;
  /** The feature of the storage format that stores it. */
  readonly since: keyof typeof introducedIn;
  /** The value in a cluster that has never set it, if cluster.toml can name that. */
  readonly initial?: ClusterFile[Key];
  read(client: Client): Promise<ClusterFile[Key]>;
  write(client: Client, value: NonNullable<ClusterFile[Key]>): Promise<unknown>;
}

const FORMAT_LIMIT_MS = 60_000;
const POLL_MS = 250;

/** Without the key in cluster.toml, the cluster keeps its value. */
export const clusterSetting = <Key extends keyof ClusterFile>({
  key,
  since,
  initial,
  read,
  write,
  ...rest
}: Setting<Key>): Step<ClusterPass> => ({
  ...rest,

  async *plan(pass) {
    const { client, clock, file, report, signal } = pass;
    const wanted = file[key];
    if (wanted === undefined) return;

    const isSupported = async (): Promise<boolean> =>
      pass.isFounded && supports(await readFormat(client), since);
    const present = (await isSupported()) ? await read(client) : initial;
    if (present === wanted) return;

    const changes = [`set ${key} to ${wanted}`];
    const apply = async (): Promise<string[]> => {
      // The members raise the storage format shortly after the last one has started.
      const giveUpAtMs = clock.now() + FORMAT_LIMIT_MS;
      while (!(await isSupported())) {
        if (clock.now() >= giveUpAtMs) {
          const hint = "run bootstrap again when every member has been upgraded";
          report.warn("cluster", { message: `${key} is not set yet`, hint });
          return [];
        }

        signal.throwIfAborted();
        await sleep(clock, POLL_MS);
      }

      await write(client, wanted);
      return changes;
    };

    yield planForCluster(pass, { changes, apply });
  },
});
