import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../../src/api/client/client.ts";
import { describePlan } from "../../../../src/features/apply/commands/describe.ts";
import { execute } from "../../../../src/features/apply/commands/execute.ts";
import { expandBraces, parseDirectorySettings } from "../../../../src/features/apply/commands/settings.ts";
import { stagesOf } from "../../../../src/features/apply/commands/stages.ts";
import { survey } from "../../../../src/features/apply/commands/survey.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { describeError } from "../../../../src/util/error.ts";
import { served } from "../../../api/served.ts";
import { DAY_MS, pemFor } from "../../proxy/pem.ts";

// A directory against a real leader, whose machines do what they are told.

const service = (command: string, more = "") => `[Service]\nExecStart=/bin/${command}\n${more}`;

async function scene(...machines: readonly string[]) {
  const cluster = await served(machines);
  const directory = mkdtempSync(join(tmpdir(), "flotilla-apply-"));
  const client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });
  const session = { client, connection: {}, clock: systemClock, signal: new AbortController().signal };

  /** What runs /bin/broken fails at once. */
  const breakDown = () => {
    for (const { files, active, become } of Object.values(cluster.machines)) {
      for (const [path, text] of files) {
        const unit = path.slice(path.lastIndexOf("/") + 1);
        if (text.includes("/bin/broken") && active.get(unit) === "active") become(unit, "failed");
      }
    }
  };

  const ticking = setInterval(() => void cluster.pass(200).then(breakDown), 20);
  const files = new Set<string>();

  /** The directory has exactly these files from now on. */
  const write = (texts: Readonly<Record<string, string>>) => {
    for (const file of files) rmSync(join(directory, file));
    files.clear();

    for (const [file, text] of Object.entries(texts)) {
      mkdirSync(dirname(join(directory, file)), { recursive: true });
      writeFileSync(join(directory, file), text);
      files.add(file);
    }
  };

  const look = (isPruning = false, isRetrying = true) =>
    survey(session, directory, { isPruning, isRetrying });

  const plan = async (isPruning = false, isRetrying = true) => {
    try {
      const lines = describePlan((await look(isPruning, isRetrying)).plan, ({ id }) => id);
      return `${lines.join("\n")}\n`.replaceAll(directory, "DIR");
    } catch (error) {
      return describeError(error).replaceAll(directory, "DIR");
    }
  };

  const apply = async (isPruning = false, isRetrying = true) => {
    const { plan, units } = await look(isPruning, isRetrying);
    const stages = stagesOf(
      [...plan.prerequisites, ...plan.changes],
      units.map(({ unit }) => unit),
      false,
    );

    await execute(session, plan, stages, 10_000);
    return stages.map((stage) => stage.map(({ changes }) => changes.map(({ name }) => name).join(" ")));
  };

  const states = () =>
    Object.fromEntries([...cluster.replica.state.units.values()].map(({ name, desired }) => [name, desired]));

  const end = async () => {
    clearInterval(ticking);
    rmSync(directory, { recursive: true });
    await cluster.end();
  };

  return { ...cluster, directory, write, plan, apply, states, end };
}

const test = suite("apply", { m: await scene("m1", "m2") });
test.after(({ m }) => m.end());

test("a directory becomes what the cluster runs, and then nothing is left to do", async ({ m }) => {
  m.write({
    "web/web.service": service("web"),
    "web/web.service.d/10-more.conf": "[Service]\nRestart=always\n",
    "jobs/clean.service": service("clean", "Type=oneshot\n"),
    "jobs/clean.timer": "[Timer]\nOnCalendar=daily\n",
    "app@.service": service("app %i"),
    "README.md": "about",
    ".hidden/web.service": service("other"),
    "flotilla.toml": 'start = ["app@{1..2}"]\n',
  });

  assert.is(
    await m.plan(),
    `new      app@.service: inactive
new      app@1.service: launched
new      app@2.service: launched
new      clean.service: loaded
    only loaded, because systemd starts it for clean.timer
new      clean.timer: launched
new      web.service: launched
6 new, 0 unchanged
`,
  );

  await m.apply();
  assert.equal(m.states(), {
    "app@.service": "inactive",
    "app@1.service": "launched",
    "app@2.service": "launched",
    "clean.service": "loaded",
    "clean.timer": "launched",
    "web.service": "launched",
  });
  assert.is(await m.plan(), "6 unchanged\n");
});

test("new contents are shown, and those that do not start are taken back", async ({ m }) => {
  const files = {
    "app@.service": service("app %i"),
    "cache.service": service("cache"),
    "web.service": service("web", "[Unit]\nRequires=cache.service\n"),
    "flotilla.toml": 'start = ["app@{1..2}"]\nowns = ["app@*", "web", "cache", "extra*"]\n',
  };

  m.write(files);
  await m.apply();

  m.write({
    ...files,
    "app@.service": service("broken %i"),
    "web.service": `# why\n${files["web.service"]}`,
  });

  const home = m.home("app@1.service");
  assert.is(
    await m.plan(),
    `changed  app@.service: definition changed
    --- cluster/app@.service
    +++ DIR/app@.service
    @@ -1,2 +1,2 @@
     [Service]
    -ExecStart=/bin/app %i
    +ExecStart=/bin/broken %i
changed  app@1.service: will restart on ${home}
    same changes as app@.service
changed  app@2.service: will restart on ${m.home("app@2.service")}
    same changes as app@.service
changed  web.service: only comments differ
    --- cluster/web.service
    +++ DIR/web.service
    @@ -1,3 +1,4 @@
    +# why
     [Service]
     ExecStart=/bin/web
     [Unit]
4 changed, 1 unchanged
`,
  );

  const problem = await m.apply().catch(describeError);
  assert.match(String(problem), "the new revision was not kept: app@1.service failed on");

  const textOf = (name: string) => m.replica.state.units.get(name)?.text ?? "";
  assert.match(textOf("app@1.service"), "/bin/app");
  assert.match(textOf("app@2.service"), "/bin/app");

  // The first has shown that these contents do not start.
  assert.not(m.replica.state.units.get("app@2.service")?.undone);
  assert.match(
    await m.plan(false, false),
    /^stuck {4}app@1.*was not kept.*\nstuck {4}app@2.*\n2 stuck, 3 unchanged/,
  );
});

test("only what the directory owns is removed, and only what nothing needs", async ({ m }) => {
  await m.start({
    "foreign.service": service("foreign"),
    "extra.service": service("extra"),
    "extra-log.service": service("log", "[Unit]\nRequires=extra-disk.service\n"),
    "extra-disk.service": service("disk"),
  });

  m.write({
    "extra-log.service": service("log", "[Unit]\nRequires=extra-disk.service\n"),
    "flotilla.toml": 'owns = ["extra*"]\n',
  });

  assert.is(await m.plan(), "1 unchanged; 2 not in the directory (use --prune to remove)\n");
  assert.is(
    await m.plan(true),
    `removed  extra.service: will be stopped on ${m.home("extra.service")}
kept     extra-disk.service: required by extra-log.service
1 removed, 1 unchanged
`,
  );

  await m.apply(true);
  assert.not(m.states()["extra.service"]);
  assert.is(m.states()["foreign.service"], "launched");
});

test("a unit with another name takes the place of the one before", async ({ m }) => {
  m.write({ "extra-old.service": service("web --port 80"), "flotilla.toml": 'owns = ["extra-*"]\n' });
  await m.apply(true);
  for (const machine of Object.values(m.machines)) machine.done.length = 0;
  m.write({ "extra-new.service": service("web --port 80"), "flotilla.toml": 'owns = ["extra-*"]\n' });
  await m.apply(true);
  assert.is(m.states()["extra-new.service"], "launched");
  assert.not(m.states()["extra-old.service"]);
});

test("what a unit should replace stays until that runs", async ({ m }) => {
  const write = (files: Readonly<Record<string, string>>) =>
    m.write({ ...files, "flotilla.toml": 'owns = ["extra-*"]\n' });

  const conflicting = "[X-Fleet]\nConflicts=extra-first.service\n";
  write({
    "extra-first.service": service("first", "[Unit]\nRequires=extra-store.service\n"),
    "extra-store.service": service("store"),
  });

  await m.apply(true);
  write({ "extra-second.service": service("broken", conflicting) });
  assert.match(String(await m.apply(true).catch(describeError)), "extra-second.service");

  await m.apply(true);
  for (const unit of ["extra-first.service", "extra-store.service"]) {
    assert.is(m.states()[unit], "launched", unit);
  }

  assert.match(
    await m.plan(true),
    "kept     extra-first.service: its replacement extra-second.service is not running",
  );

  write({ "extra-second.service": service("second", conflicting) });
  await m.apply(true);
  assert.is(m.states()["extra-second.service"], "launched");
  assert.not(m.states()["extra-first.service"]);
});

test("one secret for another is a change that only the cluster sees", async ({ m }) => {
  const unit = service("vault", "[X-Flotilla]\nSecret=key\n");
  m.write({ "vault.service": unit, key: "one" });
  await m.apply();
  assert.match(await m.plan(), /^1 unchanged/);

  m.write({ "vault.service": unit, key: "two" });
  assert.match(
    await m.plan(),
    /^changed {2}vault\.service: will restart on m\d\n {4}secret changed: key\n1 changed/,
  );
});

test("of several secrets, the plan names those that have changed", async ({ m }) => {
  const unit = service("vault", "[X-Flotilla]\nSecret=a\nSecret=b\nSecret=c\n");
  m.write({ "vault.service": unit, a: "1", b: "2", c: "3" });
  await m.apply();

  m.write({ "vault.service": unit, a: "4", b: "2", c: "5" });
  assert.match(await m.plan(), "secret changed: a, c\n");
});

test("whoever needs others comes after them, and instances change one by one", async ({ m }) => {
  const files = (version: string) => ({
    "db.service": service(`db ${version}`),
    "web.service": service(`web ${version}`, "[X-Flotilla]\nAfter=db.service\n"),
    "app@.service": service(`app ${version} %i`),
    "flotilla.toml": 'start = ["app@{1..3}"]\n',
  });

  m.write(files("1"));
  await m.apply();
  m.write(files("2"));

  assert.equal(await m.apply(), [
    ["app@.service", "app@1.service", "db.service"],
    ["app@2.service", "web.service"],
    ["app@3.service"],
  ]);
});

test("what does not depend on a failure goes on", async ({ m }) => {
  const files = (version: string, db = `db ${version}`) => ({
    "db.service": service(db),
    "web.service": service(`web ${version}`, "[X-Flotilla]\nAfter=db.service\n"),
    "page.service": service(`page ${version}`, "[X-Flotilla]\nAfter=web.service\n"),
    "app@.service": service(`app ${version} %i`),
    "flotilla.toml": 'start = ["app@{1..3}"]\nowns = ["db", "web", "page", "app@*", "extra-*"]\n',
  });

  m.write({ ...files("1"), "extra-mail.service": service("mail --port 25") });
  await m.apply();
  m.write({ ...files("2", "broken"), "extra-post.service": service("mail --port 25") });
  assert.match(String(await m.apply(true).catch(describeError)), "db.service failed on");

  const isNew = (name: string) => m.replica.state.units.get(name)?.text.includes(" 2");
  assert.equal(
    ["app@1", "app@2", "app@3", "web", "page"].map((name) => isNew(`${name}.service`)),
    [...[true, true, true], ...[false, false]],
  );

  // Whatever failed may have been meant to replace what goes.
  assert.is(m.states()["extra-post.service"], "launched");
  assert.is(m.states()["extra-mail.service"], "inactive");
});

test("what is to run and does not is an error of every apply, though there is nothing to change", async ({
  m,
}) => {
  m.write({ "lost.service": service("lost", "[X-Fleet]\nMachineMetadata=host=nowhere\n") });
  assert.match(
    String(await m.apply().catch(describeError)),
    "unit lost.service cannot be placed on any machine",
  );
  assert.match(await m.plan(), /^down {5}lost\.service: should be running but is not\n1 unchanged/);

  for (const { results } of Object.values(m.machines)) results.set("start stuck.service", "dependency");
  m.write({ "stuck.service": service("stuck") });
  assert.match(String(await m.apply().catch(describeError)), "unit stuck.service failed on");
  assert.match(await m.plan(), /^down {5}stuck\.service/);
});

test("new constraints move a unit, and the plan says why", async ({ m }) => {
  m.write({ "web.service": service("web") });
  await m.apply();

  const [from, to] = m.home("web.service") === "m1" ? ["m1", "m2"] : ["m2", "m1"];
  m.write({ "web.service": service("web", `[X-Fleet]\nMachineID=${to}\n`) });

  const why = `will move off ${from}: web.service requires machine ${to}`;
  assert.match(await m.plan(), `moved    web.service: ${why}`);

  await m.apply();
  assert.is(m.home("web.service"), to);
});

test("nested braces in owns are refused", () => {
  assert.throws(() => parseDirectorySettings('owns = ["{x,y{1,2}}.service"]', "flotilla.toml"), /nested/);
});

test("braces mean what they mean to a shell", () => {
  assert.equal(expandBraces("app@{1..3}.service"), ["app@1.service", "app@2.service", "app@3.service"]);
  assert.equal(expandBraces("{a,b}-{x,y}"), ["a-x", "a-y", "b-x", "b-y"]);
  assert.equal(expandBraces(""), [""]);
  assert.throws(() => expandBraces("{a,b{c,d}}"), /cannot be nested/);
  assert.equal(
    expandBraces("{08..10} {9..010} {0..0} {00..0}"),
    ["08", "09", "10"].flatMap((one) => [`${one} 009 0 00`, `${one} 010 0 00`]),
  );
  assert.equal(expandBraces("web*"), ["web*"]);
  assert.equal(expandBraces("{a}\\x2d{b\\,c}"), ["a\\x2db\\", "a\\x2dc"]);
});

test("a mistake is named with its place, and nothing changes", async ({ m }) => {
  const refused = async (files: Readonly<Record<string, string>>) => {
    m.write(files);
    return m.plan();
  };

  const web = service("web");
  assert.match(
    await refused({ "a/web.service": web, "b/web.service": web }),
    "web.service is defined twice: DIR/a/web.service and DIR/b/web.service",
  );
  assert.match(
    await refused({ "web.service.d/x.conf": "[Service]\n" }),
    "these drop-ins have no unit file web.service",
  );
  assert.match(
    await refused({ "web.service": web, "flotilla.toml": 'owns = []\nstart = ["wbe"]\n' }),
    "DIR/flotilla.toml:2: the directory contains no wbe.service",
  );
  assert.match(
    await refused({ "web.service": web, "flotilla.toml": 'begin = ["web"]\n' }),
    'DIR/flotilla.toml:1: unknown key "begin"',
  );
  assert.match(
    await refused({ "web.service": web, "flotilla.toml": 'start = ["web*"]\nload = ["w*"]\n' }),
    "conflicting states for web.service: web* sets launched, but w* sets loaded",
  );
  assert.match(
    await refused({ "web.service": web, "flotilla.toml": 'owns = ["shop"]\n' }),
    "web.service does not match the owns list in flotilla.toml",
  );
  assert.match(
    await refused({ "a/flotilla.toml": "" }),
    "DIR/a/flotilla.toml: flotilla.toml is allowed only at the top level of DIR",
  );
  assert.match(
    await refused({ "web.service": "[Service]\nExecStart=/bin/x\nnonsense\n" }),
    "DIR/web.service:3",
  );
});

test("templates make units, by name with other settings", async ({ m }) => {
  m.write({ "flotilla.toml": 'owns = []\n[[render]]\ntemplate = "redis.service"\nset = { prt = 1 }\n' });
  assert.match(await m.plan(), "DIR/flotilla.toml:2: unknown parameter: prt");

  m.write({
    "flotilla.toml": `[[render]]
template = "instance@.service"
set = { name = "worker", command = ["/bin/sleep", "%i"] }
[[render]]
template = "sleep.service"
set = { seconds = 5 }
`,
    "sleep.service.njk": `{#---
summary = "sleeps"
unit = "sleep-{{ seconds }}.service"
[parameters.seconds]
type = "integer"
meaning = "how long"
---#}
[Service]
ExecStart=/bin/sleep {{ seconds }}
`,
  });

  assert.match(await m.plan(), /new {6}sleep-5\.service: launched\nnew {6}worker@\.service: inactive\n2 new/);
});

test("a unit that failed earlier holds back the units after it, until a retry succeeds", async () => {
  const m = await scene("m1");

  const files = (web, db = "db") => ({
    "db.service": service(db),
    "web.service": service(web, "[X-Flotilla]\nAfter=db.service\n"),
  });

  const webText = () => m.replica.state.units.get("web.service").text;
  try {
    await m.start(files("v1"));
    m.machines.m1.become("db.service", "failed");
    m.write(files("v2"));
    assert.match(await m.apply(false, false).catch(describeError), /db\.service.*failed/);
    assert.match(webText(), "v1");
    assert.equal(await m.apply(), [["db.service"], ["web.service"]]);

    m.write(files("v3", "broken"));
    for (const _run of [1, 2]) assert.instance(await m.apply(false, false).catch((error) => error), Error);
    assert.match(webText(), "v2");
  } finally {
    await m.end();
  }
});

test("a previous revision that fails after the rollback is reported", async () => {
  const m = await scene("m1");
  try {
    await m.start({ "app.service": service("app") });
    const { link, become } = m.machines.m1;
    for (const verb of ["start", "restart"]) {
      const job = link[verb];
      link[verb] = (unit) => job(unit).finally(() => become(unit, "failed"));
    }

    m.write({ "app.service": service("broken") });
    const problem = await m.apply().catch(describeError);
    assert.match(problem, "rolled back app.service, but the previous revision failed too");
  } finally {
    await m.end();
  }
});

test("a replica that waits for a lost machine does not fail the rollout", async () => {
  const m = await scene("m1", "m2");
  const web = (version) => service(version, "[X-Fleet]\nConflicts=web@*.service\n");
  const files = (version) => ({ "web@1.service": web(version), "web@2.service": web(version) });

  try {
    await m.start(files("v1"));
    m.cutOff(m.home("web@1.service"));
    await m.pass(20_000);
    m.write(files("v1"));
    assert.is(await m.plan(), "2 unchanged\n");

    m.write(files("v2"));
    assert.equal(await m.apply(), [["web@1.service"], ["web@2.service"]]);
  } finally {
    await m.end();
  }
});

test("a renamed service takes over its route, but only if the former one is pruned", async () => {
  const own = await scene("m1");

  const write = (name, port, owns = "*") =>
    own.write({
      "flotilla.toml": `start = ["${name}@{1..2}"]\nowns = ["${owns}"]\n`,
      [`${name}@.service`]: service(`app ${port}%i`, `[X-Flotilla]\nPort=http:${port}%i\nRoute=a.test\n`),
    });

  try {
    write("web", 808);
    await own.apply();
    write("api", 809, "api@*");
    assert.match(await own.plan(true), "already routed to web@.service");

    write("api", 809);
    assert.match(await own.plan(), "already routed to web@.service");

    await own.apply(true);
    assert.equal(Object.keys(own.states()).sort(), ["api@.service", "api@1.service", "api@2.service"]);
  } finally {
    await own.end();
  }
});

test("a proxy gets its new certificate before a service gets the host that needs it", async () => {
  const own = await scene("m1");

  const release = async (...hosts) => {
    own.write({
      "flotilla.toml": '[[render]]\ntemplate = "caddy.service"\nset = { certificate = "site.pem" }\n',
      "site.pem": await pemFor(hosts, -DAY_MS),
      "app.service": service("app", `[X-Flotilla]\nPort=http:8080\nRoute=${hosts.join(" ")}\n`),
    });

    return own.apply();
  };

  try {
    await release("a.test");
    assert.equal(await release("a.test", "b.test"), [["ingress.service"], ["app.service"]]);
  } finally {
    await own.end();
  }
});

test("a release restarts the units of one machine in the order of After=, and a first start takes one stage", async () => {
  const m = await scene("m1");

  const files = (version) => ({
    "a.service": service(`a ${version}`, "[Unit]\nAfter=b.service\n"),
    "b.service": service(`b ${version}`),
    "c.service": service(`c ${version}`, "[Unit]\nBefore=b.service\n"),
    // The need wins over the opposite order.
    "x.service": service(`x ${version}`, "[Unit]\nAfter=y.service\n"),
    "y.service": service(`y ${version}`, "[X-Flotilla]\nAfter=x.service\n"),
  });

  const applied = async () =>
    (await m.apply()).map((stage) => stage.sort().join(" ").replaceAll(".service", ""));

  try {
    m.write(files(1));
    assert.equal(await applied(), ["a b c x", "y"]);

    m.write(files(2));
    assert.equal(await applied(), ["c x", "b y", "a"]);
  } finally {
    await m.end();
  }
});

test.run();
