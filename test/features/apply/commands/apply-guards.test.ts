import * as assert from "uvu/assert";
import { parseDirectorySettings } from "../../../../src/features/apply/commands/settings.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("apply guards");
const service = (options = "") => `[Service]\nExecStart=/bin/sleep 9\n[X-Flotilla]\n${options}\n`;

test("an incomplete checkout prunes nothing until each kind of loss is permitted", async ({
  write,
  remove,
  run,
  units,
}) => {
  write({
    "d/flotilla.toml": "",
    "d/db/db.service": service("Exclusive=yes\nSecret=key"),
    "d/db/key": "one",
  });

  await run(0, "apply d");
  remove("d/db");

  assert.match(
    await run(7, "apply d --prune --dry-run"),
    /requires --prune-all.*--prune-data.*--prune-secrets/s,
  );

  const flags = ["--prune-all", "--prune-data", "--prune-secrets"];
  for (const flag of flags) {
    assert.match(
      await run(1, "apply d --prune --yes", ...flags.filter((one) => one !== flag)),
      `add ${flag}\n`,
    );
  }

  assert.is(units.get("db.service").desired, "launched");
  await run(0, "apply d --prune --yes", ...flags);
  assert.is(units.size, 0);
});

test("a secret needs no flag if the directory or a remaining template has it", async ({
  write,
  remove,
  run,
  units,
}) => {
  const unit = service("Secret=key");
  write({
    "d/a/a.service": unit,
    "d/a/key": "one",
    "d/b/b@.service": unit,
    "d/b/key": "two",
    "d/flotilla.toml": 'start = ["b@{1..2}"]',
  });

  await run(0, "apply d");
  remove("d/a");
  assert.match(await run(1, "apply d --prune --yes"), "a.service has the secret key");

  remove("d/b/key");
  write({ "d/a/key": "one", "d/flotilla.toml": 'start = ["b@1"]' });
  await run(0, "apply d --prune --yes");
  assert.equal([...units.keys()].sort(), ["b@.service", "b@1.service"]);
});

test("a link to a directory is followed or refused, never skipped", async ({ write, link, run }) => {
  write({ "d/.store/web.service": service(), "other/db.service": service(), README: "" });
  link("d/web", ".store");
  link("d/loop", ".");
  link("d/README", "../README");
  link("d/db", "../other");
  assert.match(await run(1, "apply d --prune --dry-run"), /d\/db resolves to .*--allow-path/s);
  assert.match(await run(7, "apply d --dry-run --allow-path other"), "2 new");
});

test("no file from outside the directory is read", async ({ write, link, remove, run }) => {
  const expectRefusal = async () => {
    const output = await run(1, "apply d --dry-run --json");
    assert.match(output, "outside the directory");
    assert.not.match(output, "hunter2");
    remove("d");
  };

  write({ "d-private.njk": "hunter2" });
  for (const [path, target = "../d-private.njk"] of [
    ["conf"],
    ["conf", ".git/config"],
    ["b.service"],
    ["flotilla.toml"],
    ["a.service.d/x.conf", "../../d-private.njk"],
  ]) {
    write({ "d/a.service": service("File=conf"), "d/.git/config": "hunter2" });
    link(`d/${path}`, target);
    await expectRefusal();
  }

  for (const block of [
    'template = "../d-private"',
    'template = "redis.service"\nvalues = "../d-private.njk"',
  ]) {
    write({ "d/flotilla.toml": `[[render]]\n${block}` });
    await expectRefusal();
  }
});

test("a change between File= and Secret= prints neither side", async ({ write, run }) => {
  for (const option of ["File", "Secret", "File"]) {
    write({ "d/a.service": service(`${option}=conf`), "d/conf": "hunter2" });
    assert.not.match(await run(0, "apply d"), "hunter2");
  }
});

test("[[render]] passes empty lists on", async ({ write, run, units }) => {
  write({
    "d/flotilla.toml":
      'submit = ["*"]\n[[render]]\ntemplate = "redis.service"\nset = { name = 5, local = true, clients = [], password = "none" }',
  });

  await run(0, "apply d");
  assert.match(units.get("5.service").text, /^IPAddressAllow=localhost *$/m);

  const toml = '[[render]]\ntemplate = "x"\nset = { keep = [], a = ["-n 5"], b = ["/opt/my app/run"] }';
  assert.equal(parseDirectorySettings(toml, "f").rendered[0].set, {
    keep: [],
    a: "-n 5",
    b: ["/opt/my app/run"],
  });
});

test("a range is expanded or refused, never taken for a name", () => {
  const start = (...names) => parseDirectorySettings(`start = ${JSON.stringify(names)}`, "f").states;
  assert.is(start("p@{1..10}-{1..1000}").length, 10_000);
  assert.throws(() => start("p@{1..1001}"), /limit of 1000 names/);
  assert.throws(() => start("p@{1..999}-{1..999}-{1..999}"), /limit of 10000 names/);
  assert.throws(() => start("p@{1..10}-{1..1000}", "q"), /limit of 10000 names/);

  for (const range of ["3..1", "a..c", "1..9..2", "1..3,7"]) {
    assert.throws(() => start(`p@{${range}}`), /not a valid range/);
  }
});

test("the hint for an unchanged unit that has failed helps", async ({ write, run, cluster }) => {
  write({ "d/a.service": "[Service]\nExecStart=/bin/a\n" });
  await run(0, "apply d");
  cluster.machines[cluster.home("a.service")].become("a.service", "failed");

  const [, command] = /to try again, run flotillactl (.*)/.exec(await run(1, "apply d"));
  await run(0, command);
  await run(0, "apply d");
});

test.run();
