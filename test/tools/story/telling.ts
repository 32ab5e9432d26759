import { formatLease } from "../../../src/bootstrap/lease.ts";
import { bootstrapCluster, type Cluster } from "../rig/cluster.ts";
import { waitUntil } from "../rig/process.ts";
import type { Rig } from "../rig/rig.ts";

const WAIT_MS_MAX = 120_000;

/** flotillactl's exit status without a majority, after it has asked for six seconds. */
const NO_LEADER = 5;

export const say = (line = ""): void => console.log(line);

export const headline = (line: string): void =>
  say(`\n\x1b[1m== ${line}\x1b[0m`.replace(process.stdout.isTTY ? "" : /\x1b\[\d+m/g, ""));

/** Bootstraps a cluster with the lease that `init` writes, and shows the output. */
export const showBootstrap = (rig: Rig, settings = ""): Promise<Cluster> =>
  bootstrapCluster(
    rig,
    (line, { stdout, stderr }) => say(`$ ${line}\n${stderr}${stdout}`),
    {},
    formatLease() + settings,
  );

/** Runs flotillactl and shows it as on a terminal; `directory` is where it seems to be run. */
export async function show(cluster: Cluster, directory: string, ...args: string[]): Promise<string> {
  const shorten = (text: string) => text.replaceAll(`${directory}/`, "").replaceAll(directory, ".");

  const run = async () => {
    say(`$ flotillactl ${shorten(args.join(" "))}`);
    const result = await cluster.ctl(args);
    process.stdout.write(shorten(result.stdout + result.stderr));
    return result;
  };

  let { code, stdout } = await run();

  // Members that a busy host keeps from each other's word elect anew: a person would try again too.
  for (let left = 3; code === NO_LEADER && left > 0; left--) ({ code, stdout } = await run());
  if (code !== 0) throw new Error(`flotillactl ${args[0]} exited with ${code}`);
  return stdout;
}

export const until = (
  what: string,
  isSo: () => boolean | Promise<boolean>,
  limitMs = WAIT_MS_MAX,
): Promise<void> => waitUntil(limitMs, `waiting until ${what}`, isSo);

/**
 * The figure of an outage, beside its aim. How long it was is no matter of right and wrong: the host may be busy with something
 * else. That there was one and that it ended is.
 */
export function outageFigure(outageMs: number, aimS: number): string {
  if (outageMs <= 0) throw new Error("it never answered from two machines: no outage was seen");

  const outageS = outageMs / 1000;
  if (outageS > aimS) say(`The outage of ${outageS.toFixed(1)} s misses its aim of ${aimS} s`);
  return `outage=${outageS.toFixed(1)} aim=${aimS}`;
}
