import type { Leading } from "../core/leader/leading.ts";
import { createRandom } from "../tools/sim/clock.ts";

const service = "[Service]\nExecStart=/bin/x\n";

const texts: Readonly<Record<string, string>> = {
  "plain.service": service,
  "redis.service": "[Unit]\nRequiresMountsFor=/srv/d\n[Service]\nExecStart=/bin/redis\n",
  "srv-d.mount": "[Mount]\nWhat=/dev/d\nWhere=/srv/d\nType=ext4\n",
  "everywhere.service": `${service}[X-Fleet]\nGlobal=true\n`,
  "nowhere.service": `${service}[X-Fleet]\nMachineMetadata=disk=none\n`,
  "with.service": `${service}[X-Fleet]\nMachineOf=plain.service\n`,
  "after.service": `${service}[X-Flotilla]\nAfter=redis.service\n`,
  "flaky.service": `${service}[X-Flotilla]\nOnFailure=move\n`,
  "job.timer": "[Timer]\nOnCalendar=daily\n",
  "job.service": `${service}[X-Fleet]\nMachineMetadata=disk=none\n`,
  "only-m1.service": `${service}[X-Fleet]\nMachineID=m1\n`,
};

/** What people and machines may do to a cluster of m1, m2 and m3, in an order that the seed decides. */
export interface RandomCourse {
  /** Every unit that there may be. */
  readonly units: readonly string[];
  /** Does the next thing, and says what. */
  next(): string;
  /** A whole number from 0, less than `below`. */
  random(below: number): number;
}

export function createRandomCourse({ requests, machines }: Leading, seed: number): RandomCourse {
  const units = Object.keys(texts);
  const chance = createRandom(seed);
  const random = (below: number) => Math.floor(chance() * below);
  const pick = <T>(from: readonly T[]): T => from[random(from.length)] as T;
  let key = 0;

  const steps: Record<string, () => unknown> = {
    submit: () => {
      const name = pick(units);
      const how = { desired: pick(["launched", "launched", "loaded"] as const), replace: true };
      const text = `${texts[name]}# ${random(3)}\n`;
      return requests.submit([{ name, text }], how, `k${++key}`);
    },
    desire: () =>
      requests.desire([pick(units)], pick(["launched", "loaded", "inactive"] as const), `k${++key}`),
    restart: () => requests.restart([pick(units)], `k${++key}`),
    destroy: () => requests.destroy([pick(units)], `k${++key}`),
    fail: () => pick(Object.values(machines)).become(pick(units), "failed"),
    end: () => pick(Object.values(machines)).become(pick(units), "inactive"),
    refuse: () => pick(Object.values(machines)).results.set(`start ${pick(units)}`, "failed"),
    move: () => requests.move(pick(units), undefined, `k${++key}`),
    drain: () => requests.setDrained(pick(["m1", "m2"]), random(2) === 0, `k${++key}`),
    lose: () => (key > 30 && random(6) === 0 ? machines["m3"]?.link.close() : undefined),
  };

  return {
    units,
    random,
    next: () => {
      const what = pick(Object.keys(steps));

      // Much of it is refused, as it should be: what a person asks for is not always possible.
      void Promise.resolve(steps[what]?.()).catch(() => {});
      return what;
    },
  };
}
