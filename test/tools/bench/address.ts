import { defaultLease } from "../../../src/core/lease/bound.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { answersAt, hasAddress, watchAddress } from "../../e2e/fixtures/address-watch.ts";
import type { Bench } from "./bench.ts";
import { fencingMs } from "./lease-watch.ts";
import { allReady, destroy, writeUnit } from "./site.ts";

const name = "bench-address.service";
const port = 6400;
const KNOCK_MS = 5;
const PATIENCE_MS = 50;

/** When a server takes the first connection at one of these addresses, in milliseconds. */
async function firstAnswer(hosts: readonly string[]): Promise<number> {
  for (;;) {
    const answers = await Promise.all(hosts.map((host) => answersAt(host, port, PATIENCE_MS)));
    if (answers.includes(true)) return performance.now();
    await sleep(systemClock, KNOCK_MS);
  }
}

/** The machine that has a floating address is cut off: when it answers elsewhere, beside the service itself. */
export const address: Bench = {
  runs: 10,
  needsMachines: true,
  measure: async ({ runs, report, say, cluster: open }) => {
    const cluster = await open();
    const { machines } = cluster.rig;
    const floating = `${machines[0]?.address.replace(/\d+$/, "")}200`;
    const server = `/usr/bin/redis-server --port ${port} --protected-mode no --save "" --dir /tmp`;
    const text = `[Service]\nExecStart=${server}\n[X-Flotilla]\nAddress=${floating}/24\n`;

    await cluster.expect("start", writeUnit(cluster, name, text));
    const watch = watchAddress(machines, floating);
    const [silentMs, laterMs, removedMs]: [number[], number[], number[]] = [[], [], []];

    for (let run = 1; run <= runs; run++) {
      await allReady(cluster);
      const victim = await cluster.home(name);
      const others = machines.filter((machine) => machine !== victim).map((machine) => machine.address);

      // At any moment between two renewals.
      await sleep(systemClock, Math.random() * (defaultLease.ttlMs / defaultLease.renewalsPerTtl));
      victim.partition();

      const cutAt = performance.now();
      const [serviceAt, addressAt, removalMs] = await Promise.all([
        firstAnswer(others),
        firstAnswer([floating]),
        fencingMs(victim, () => !hasAddress(victim, floating)),
      ]);

      removedMs.push(removalMs);
      silentMs.push(addressAt - cutAt);
      laterMs.push(addressAt - serviceAt);
      say(`${run}/${runs}: the address answers after ${Math.round(addressAt - cutAt)} ms`);
      victim.heal();
    }

    watch.stop();
    await allReady(cluster);
    await destroy(cluster, [name]);
    report("until the address answers on another machine", "ms", silentMs, 5_000);
    report("- later than the service itself", "ms", laterMs);
    report("- removed after the lease expired", "ms", removedMs, defaultLease.graceMs);
    report("- samples with it on two machines", "", [watch.counts.overlaps], 0);
    report("- samples with it on one machine", "", [watch.counts.seen]);
  },
};
