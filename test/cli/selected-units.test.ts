import * as assert from "uvu/assert";
import { holdJob } from "./hold-job.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("selections");
const service = "[Service]\nExecStart=/bin/app\n";

test("a check covers the units that it names, or fails", async ({ write, run }) => {
  const escaped = "e@a\\x2db@example.org.service";
  write({ "good.service": service, "e@.service": `${service}[X-Fleet]\nMachineMetadata=disk=none\n` });
  await run(0, "start --no-block good", escaped);

  assert.match(await run(1, "ready --no-look --unit good Good"), "Good.service does not exist");
  assert.match(await run(1, "rollout status --wait new@.service"), /new@.service.* does not exist/);
  await run(0, "rollout status --wait e");
  await run(0, "ready --no-look --unit good");

  assert.match(await run(0, "ready --no-look --unit go* batch*"), /Warning: .*batch\*/);
  assert.match(await run(1, "ready --no-look --unit e@* batch*"), escaped);
  assert.match(await run(1, "ready --no-look --unit nosuch* batch*"), "nosuch*");

  for (const name of [escaped, "e@.service"]) {
    assert.match(await run(1, "ready --no-look --unit", name), escaped);
  }
});

for (const kind of ["", "[X-Fleet]\nGlobal=true\n"]) {
  test(`a destroyed ${kind && "global "}unit can be inspected until it has stopped`, async ({
    cluster,
    write,
    run,
  }) => {
    write({ "hang.service": service + kind });
    await run(0, "start hang");

    const held = holdJob(cluster, "hang.service");
    await run(0, "destroy --no-block hang");
    const finish = await held;

    cluster.machineRequests.logEntries = async function* () {};
    await run(0, "logs hang");
    assert.match(await run(0, "why hang"), /has not been removed from .*m\d/);
    assert.match(await run(0, "ps hang"), "stopping");
    assert.match(await run(1, "stop hang"), "is being destroyed");
    assert.match(await run(6, "destroy hang --timeout=1"), "flotillactl list-units");

    finish();
    await cluster.pass(5_000);
    assert.match(await run(1, "why hang"), "does not exist");
  });
}

test("apply and why say how to start a launched service that has ended", async ({ cluster, write, run }) => {
  write({ "d/side.service": service, "d/job.service": `${service}Type=oneshot\n` });
  await run(0, "apply d");
  assert.not.match(await run(0, "apply d"), "Warning");

  for (const { active, become } of Object.values(cluster.machines)) {
    for (const unit of ["side.service", "job.service"].filter((name) => active.has(name))) {
      become(unit, "inactive");
    }
  }

  await cluster.pass(1_000);
  assert.match(await run(0, "apply d"), "Warning: launched, but not running: side.service;");
  assert.match(await run(0, "why side"), "flotillactl start side.service");

  await run(0, "start side");
  assert.not.match(await run(0, "apply d"), "Warning");
});

test("scale takes a Quadlet template", async ({ cluster, write, run, units }) => {
  cluster.machineRequests.quadlet = async () => ({
    units: [{ name: "qt@.service", source: "qt@.container", text: service }],
    messages: [],
  });

  write({ "dir/qt@.container": "[Container]\nImage=app\n" });
  await run(0, "scale dir/qt@.container 1");
  await run(0, "scale dir/qt@.container 2");
  assert.equal([...units.keys()].sort(), ["qt@.service", "qt@1.service", "qt@2.service"]);
});

test.run();
