import * as assert from "uvu/assert";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("renames of services with local state");

async function rename({ write, remove, run }, directory) {
  const text = `[Service]\nExecStart=/bin/x\nStateDirectory=${directory}\n`;
  write({ "d/former.service": text, "d/flotilla.toml": 'owns = ["*"]' });
  await run(0, "apply d");

  remove("d/former.service");
  write({ "d/latter.service": text });
}

test("a new name that changes the directory is refused", async (context) => {
  await rename(context, "%N");
  assert.match(await context.run(1, "apply d --prune --yes"), "would start without /var/lib/former");
  await context.run(0, "apply d --prune --prune-data --yes");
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
