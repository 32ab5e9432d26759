import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leader/leading.ts";

const hello = "hello.service";
const service = "[Service]\nExecStart=/bin/x\n";
const beside = `[X-Fleet]\nMachineOf=${hello}\n[Install]\nWantedBy=${hello}\n`;

test("a loaded sidekick starts with its service, and stops with it if it is bound to it", async () => {
  const { requests, replica, machines, pass } = await leading("m1");
  const units = {
    [hello]: service,
    "bound.service": `[Unit]\nBindsTo=${hello}\n${service}${beside}`,
    "free.service": `${service}${beside}`,
    "only-submitted.service": `${service}${beside}`,
    "elsewhere.service": `${service}[Install]\nWantedBy=${hello}\n`,
  };

  const names = Object.keys(units);
  const given = Object.entries(units).map(([name, text]) => ({ name, text }));
  await requests.submit(given, { desired: "inactive", replace: false }, "submit");

  await requests.desire(
    names.filter((name) => name !== "only-submitted.service"),
    "loaded",
    "load",
  );

  const running = async () => {
    await pass(1_000);
    return names.filter((name) => machines["m1"]?.active.get(name) === "active");
  };

  assert.equal(await running(), []);
  await requests.desire([hello], "launched", "start");
  assert.equal(await running(), [hello, "bound.service", "free.service"]);

  await requests.desire([hello], "loaded", "stop");
  assert.equal(await running(), ["free.service"]);

  await requests.desire(["free.service"], "loaded", "stop it alone");
  assert.is(replica.state.units.get("free.service")?.desired, "loaded");

  // As `flotillactl start` has it, which sends the file again.
  await requests.submit([{ name: hello, text: service }], { desired: "launched", replace: false }, "again");
  assert.equal(await running(), [hello, "bound.service", "free.service"]);

  await requests.desire(["free.service"], "loaded", "stop it while its service runs");
  assert.equal(await running(), [hello, "bound.service"]);
});

test.run();
