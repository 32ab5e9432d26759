import * as assert from "uvu/assert";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("renames of services with local state");

async function rename({ write, remove, run }, directory, { settings = 'owns = ["*"]', edit = "" } = {}) {
  const text = `[Service]\nExecStart=/bin/x\nStateDirectory=${directory}\n`;
  write({ "d/former.service": text, "d/flotilla.toml": settings });
  await run(0, "apply d");

  remove("d/former.service");
  write({ "d/latter.service": text + edit });
}

for (const [kind, options] of Object.entries({
  "": {},
  " and other lines": { edit: "Restart=always\n" },
  " without owns": { settings: "" },
})) {
  test(`a new name that changes the directory${kind} is refused`, async (context) => {
    const { run } = context;
    await rename(context, "%N", options);
    assert.match(await run(1, "apply d"), "latter.service would start without the data of former.service");
    assert.match(await run(1, "apply d --prune --yes"), /without \/var\/lib\/former.*it starts empty/);
    assert.match(await run(0, "apply d --prune --prune-data --yes"), "starts without its /var/lib/former");
  });
}

test("another program, or a similar service of another directory, is no rename", async (context) => {
  const { write, run } = context;
  const text = (program) => `[Service]\nExecStart=${program}\nStateDirectory=%N\n`;
  write({ "a/cache-6379.service": text("/bin/x 6379"), "b/cache-6380.service": text("/bin/x 6380") });
  await run(0, "apply a");
  await run(0, "apply b");

  write({ "c/twin.service": text("/bin/x 6379") });
  assert.match(await run(1, "apply c"), "under owns");
  write({ "c/flotilla.toml": 'owns = ["twin.service"]' });
  await run(0, "apply c");

  write({ "d/wiki.service": text("/bin/y"), "d/flotilla.toml": 'owns = ["*"]' });
  await run(0, "apply d");
});

test("such a name is refused without --prune too, also if a template writes it out", async ({
  write,
  run,
}) => {
  const settings = (name) =>
    `owns = ["*"]\n[[render]]\ntemplate = "redis.service"\nset = { name = "${name}", mount = "/var/lib", local = true, bind = "127.0.0.1" }\n`;

  write({ "d/flotilla.toml": settings("redis") });
  await run(0, "apply d");

  write({ "d/flotilla.toml": settings("cache") });
  assert.match(
    await run(1, "apply d"),
    /cache.service would start without the data of redis.service.*keep the former name/s,
  );
});

test("a new name with the same directory starts where the files are", async (context) => {
  const { cluster, run } = context;
  await rename(context, "app");

  const home = cluster.home("former.service");
  cluster.machines[home].link.lookAhead = async (_mounts, _units, questions) => ({
    answers: new Map(questions.map((one) => [one, one === "files /var/lib/app" ? "present" : "found"])),
  });

  assert.match(
    await run(1, "apply d"),
    /beside former.service, on the same files in \/var\/lib\/app.*--prune/s,
  );
  assert.not(context.units.has("latter.service"));

  await run(0, "apply d --prune --yes");
  assert.is(cluster.home("latter.service"), home);
});

test.run();
