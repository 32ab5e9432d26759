import * as assert from "uvu/assert";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("starts that wait for other units");
const service = "[Service]\nExecStart=/bin/x\n";
const units = { "app.service": `${service}[X-Flotilla]\nAfter=db.service\n`, "db.service": service };

test("start names the unit that nobody has started, once", async ({ write, run }) => {
  write(units);
  await run(0, "submit db.service");

  const { length } = (await run(6, "start --timeout 5 app.service")).match(/Warning: .*start db.service/g);
  assert.is(length, 1);
});

test("start does not warn of a unit that it starts too", async ({ write, run }) => {
  write(units);
  assert.not.match(await run(0, "start app.service db.service"), "Warning");
});

test.run();
