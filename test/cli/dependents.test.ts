import * as assert from "uvu/assert";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("releases that restart other units");

const app = "[Unit]\nRequires=base.service\nAfter=base.service\n[Service]\nExecStart=/bin/app\n";
const base = (type: string, version: number) => ({
  "d/base.service": `[Service]\nType=${type}\nExecStart=/bin/base ${version}\n`,
});

/** Makes every further start of the application fail. Returns the function that ends this. */
function breakApp(cluster): () => void {
  const { link, become } = cluster.machines[cluster.home("app.service")];
  const working = { start: link.start, restart: link.restart };

  for (const verb of ["start", "restart"]) {
    link[verb] = async (unit: string) => {
      if (unit !== "app.service") return working[verb](unit);

      become(unit, "inactive");
      return "dependency";
    };
  }

  return () => void Object.assign(link, working);
}

for (const [type, command] of [
  ["oneshot", "apply d"],
  ["oneshot", "load --replace d/base.service"],
  ["simple", "start --replace d/base.service"],
  ["simple", "rollback base"],
]) {
  test(`${command} fails unless the dependent comes back`, async ({ write, run, cluster }) => {
    write({ "d/app.service": app, ...base(type, 1) });
    await run(0, "apply d");
    write(base(type, 2));
    await run(0, "apply d");

    const repair = breakApp(cluster);
    write(base(type, 3));
    assert.match(await run(1, command), /release of base.service[\s\S]*unit app.service failed/);

    repair();
    write(base(type, 4));
    await run(0, command);
    assert.is(cluster.machines[cluster.home("app.service")].active.get("app.service"), "active");
  });
}

for (const command of ["apply d", "start --replace d/base.service", "rollback base"]) {
  test(`${command} warns of a dependent that had failed before`, async ({ write, run, cluster }) => {
    write({ "app.service": app, ...base("simple", 1) });
    await run(0, "apply d");
    await run(0, "start app.service");
    write(base("simple", 2));
    await run(0, "apply d");

    breakApp(cluster);
    await run(1, "restart app");

    write(base("simple", 3));
    assert.match(await run(0, command), "Warning: app.service is down, as it was before the release");
  });
}

test("apply does not wait for a dependent that it stops", async ({ write, run }) => {
  write({ "d/app.service": app, ...base("oneshot", 1) });
  await run(0, "apply d");

  write({ "d/flotilla.toml": 'load = ["app.service"]\n', ...base("oneshot", 2) });
  await run(0, "apply d");
});

test.run();
