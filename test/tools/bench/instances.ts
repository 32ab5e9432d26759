import type { Cluster } from "../rig/cluster.ts";
import { destroy, writeUnit } from "./site.ts";

const TEMPLATE = "bench@.service";
const TEXT = "[Service]\nExecStart=/bin/sleep infinity\n";

/** Instances of one template, as many as a measurement wants. */
export const instanceNames = (count: number): readonly string[] =>
  Array.from({ length: count }, (_, n) => `bench@${n + 1}.service`);

/** The template is known, and none of its instances. */
export async function submitTemplate(cluster: Cluster): Promise<void> {
  await cluster.expect("submit", writeUnit(cluster, TEMPLATE, TEXT));
}

export const destroyInstances = (cluster: Cluster, count: number) => destroy(cluster, instanceNames(count));
export const destroyTemplate = (cluster: Cluster) => destroy(cluster, [TEMPLATE]);

// Units of their own, as Flotilla makes them of instances: nothing is shared but the contents.
const ALONE = `cd /run/systemd/system; units=$(seq -f alone-%g.service "$1" "$2")
printf '${TEXT.replaceAll("\n", "\\n")}' | tee $units >/dev/null && systemctl daemon-reload && systemctl start $units`;

const ALONE_END = "cd /run/systemd/system; systemctl stop 'alone-*'; rm -f alone-*; systemctl daemon-reload";

/** How long systemd takes for as many units on the same machines, without Flotilla, in milliseconds. */
export async function startAlone({ rig }: Cluster, count: number): Promise<number> {
  const share = Math.ceil(count / rig.machines.length);
  const startMs = performance.now();

  await Promise.all(
    rig.machines.map((machine, n) =>
      machine.exec("sh", "-ec", ALONE, "alone", `${n * share + 1}`, `${Math.min(count, (n + 1) * share)}`),
    ),
  );

  const tookMs = performance.now() - startMs;
  await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-ec", ALONE_END)));
  return tookMs;
}

/** How many of them are active, as list-units would show it. */
export async function activeCount(cluster: Cluster): Promise<number> {
  const { units } = await cluster.client().units();
  const isInstance = (name: string) => name.startsWith("bench@");
  return units.filter(
    ({ name, observed }) => isInstance(name) && observed.some(({ active }) => active === "active"),
  ).length;
}
