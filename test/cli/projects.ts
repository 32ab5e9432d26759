import { FakeCluster, machines } from "./fake-cluster.ts";

export const [m1, m2, m3] = machines.map(({ id, address }, index) => ({
  id,
  address,
  name: `m${index + 1}`,
}));

export const runningOn = (machine, active = "active", sub = "running") => ({
  machine,
  observed: [{ machine, load: "loaded", active, sub }],
});

/** A cluster with a plain service and two Compose projects, of which one's name begins with the other's. */
export async function startProjects(): Promise<FakeCluster> {
  const cluster = await FakeCluster.start();

  const add = (name, compose, more = {}) => {
    cluster.add(name, "[Service]\nExecStart=/bin/app\n");
    const launched = { desired: "launched", current: "launched", ...runningOn(m1) };
    Object.assign(cluster.units.get(name)!, { compose }, name.includes("@.") ? {} : launched, more);
  };

  const project = "shop";
  add("shop.service", { project });
  add("shop-default-network.service", { project });
  add("shop-db.service", { project, service: "db" });

  const done = { rests: "done", runsOnce: true, ...runningOn(m1, "inactive", "dead") };
  add("shop-migrate.service", { project, service: "migrate" }, done);
  add("shop-web@.service", { project, service: "web" });
  add("shop-web@1.service", { project, service: "web" }, runningOn(m2));
  add("shop-two.service", { project: "shop-two" });
  add("shop-two-app.service", { project: "shop-two", service: "app" });
  add("plain.service", undefined);

  const names = [...cluster.units.keys()];
  const { routes } = cluster;
  routes.set("GET /v1/version", () => ({ formats: { min: 1, max: 12, inForce: 12 } }));
  routes.set("GET /v1/events", () => ({ events: names.map((unit) => ({ at: 1, unit, message: unit })) }));
  routes.set("GET /v1/rollouts", () => ({ rollouts: names.map((name) => ({ name, units: [name] })) }));

  const failing = names.map((unit) => ({ units: [unit] }));
  const nothing = { machines: [], waiting: [], lateBackups: [], badBackups: [], problems: [] };
  routes.set("GET /v1/ready", () => ({ ...nothing, failing }));
  routes.set("GET /v1/usage", () => ({ services: [], unreached: [] }));

  routes.set("GET /v1/logs", ({ unit }) =>
    asLines(unit.split(",").map((name) => ({ unit: name, timeUs: 1, message: `output of ${name}` }))),
  );

  for (const name of names) {
    const path = `GET /v1/units/${encodeURIComponent(name)}`;
    const unit = cluster.units.get(name);
    routes.set(`${path}/why`, () => ({ unit, group: [name], stays: [], others: [], events: [] }));
    routes.set(`${path}/history`, () => ({ unit: name, stays: [] }));
  }

  return cluster;
}

export const asLines = (entries) => entries.map((entry) => `${JSON.stringify(entry)}\n`).join("");

/** The unit is in a crash loop, and active at this moment. */
export function crash(cluster: FakeCluster, name: string): void {
  cluster.units.get(name)!.health = {
    status: "unhealthy",
    code: "crash-loop",
    reason: "exit 1",
    since: null,
  };
}
