import "../features.ts";
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { addCommand, declaredCommands } from "../../src/cli/command.ts";
import { FlotillaError } from "../../src/util/error.ts";
import { missing, testUnless } from "../needs.ts";

const test = suite<{ directory: string }>("render");

test.before.each((context) => {
  context.directory = mkdtempSync(join(tmpdir(), "render-"));
});

test.after.each(({ directory }) => rmSync(directory, { recursive: true }));

/** Runs one verb in this process and gives what it printed, its exit status and its error. */
async function run(
  ...args: string[]
): Promise<{ out: string; status: number; error: FlotillaError | undefined }> {
  const program = new Command();
  for (const one of declaredCommands()) {
    if (["render", "templates"].includes(one.name)) await addCommand(program, one);
  }

  const printed: string[] = [];
  const { stdout, stderr } = process;
  const write = { stdout: stdout.write, stderr: stderr.write };
  const capture = (chunk: string | Uint8Array) => printed.push(String(chunk)) > 0;

  stdout.write = capture;
  stderr.write = capture;

  let error: FlotillaError | undefined;
  try {
    await program.parseAsync(args, { from: "user" });
  } catch (thrown) {
    if (!(thrown instanceof FlotillaError)) throw thrown;
    error = thrown;
  } finally {
    stdout.write = write.stdout;
    stderr.write = write.stderr;
  }

  const status = Number(process.exitCode ?? 0);
  process.exitCode = 0;
  return { out: printed.join(""), status, error };
}

test("without -o the unit goes to the standard output", async () => {
  const { out } = await run("render", "bind.mount", "--set", "what=/nas/a", "--set", "global=no");
  assert.is(
    out,
    "[Unit]\nDescription=/nas/a on /mnt/data\n# Without this check, systemd would create a missing source directory and mount it empty.\nAssertPathIsDirectory=/nas/a\n\n[Mount]\nWhat=/nas/a\nWhere=/mnt/data\nType=none\nOptions=bind\nTimeoutSec=10\n",
  );
});

test("the files of a template are written beside its unit, and compared with it", async ({ directory }) => {
  const [template, output] = [join(directory, "a.service.njk"), join(directory, "out")];
  writeFileSync(template, '{#---\nsummary = "s"\nfiles = ["a.sh"]\n---#}\n[Service]\nExecStart=/bin/a\n');
  writeFileSync(join(directory, "a.sh"), "true\n");
  assert.match((await run("render", template)).out, "Note: a.service needs a.sh in the same directory");

  await run("render", template, "-o", output);
  assert.equal(readdirSync(output), ["a.service", "a.sh"]);
  assert.is((await run("render", template, "-o", output, "--diff")).status, 0);

  writeFileSync(join(output, "a.sh"), "older\n");
  assert.is((await run("render", template, "-o", output, "--diff")).status, 1);
});

test("a template whose file is missing or elsewhere writes nothing", async ({ directory }) => {
  const template = join(directory, "a.service.njk");
  for (const [file, code] of [
    ["a.sh", "template-unreadable"],
    ["../a.sh", "template-front-matter"],
  ]) {
    writeFileSync(
      template,
      `{#---\nsummary = "s"\nfiles = ["${file}"]\n---#}\n[Service]\nExecStart=/bin/a\n`,
    );

    assert.is((await run("render", template, "-o", directory)).error?.code, code);
    assert.equal(readdirSync(directory), ["a.service.njk"]);
  }
});

test("-o writes once, and says what it did", async ({ directory }) => {
  const file = join(directory, "new", "app-redis.service");
  const args = ["render", "redis.service", "-o", join(directory, "new")];
  assert.is((await run(...args)).out, `${file} created\n`);
  assert.is((await run(...args)).out, `${file} unchanged\n`);
  assert.is((await run(...args, "--set", "port=6380")).out, `${file} updated\n`);
  assert.match(readFileSync(file, "utf8"), "--port 6380");
  assert.equal(readdirSync(join(directory, "new")), ["app-redis.service"]);
});

test("--diff shows, writes nothing, and exits with 1 if anything would change", async ({ directory }) => {
  const args = ["render", "redis.service", "-o", directory];
  const file = join(directory, "app-redis.service");
  const first = await run(...args, "--diff");
  assert.is(first.status, 1);
  assert.match(first.out, `--- /dev/null\n+++ ${file}\n@@ -0,0 +1,`);
  assert.equal(readdirSync(directory), []);

  await run(...args);
  assert.equal(await run(...args, "--diff"), { out: "", status: 0, error: undefined });

  const changed = await run(...args, "--diff", "--set", "port=6380");
  assert.match(changed.out, /\n-ExecStart=.*--port 6379.*\n\+ExecStart=.*--port 6380/);
  assert.is(changed.status, 1);
  assert.is((await run("render", "redis.service", "--diff")).error?.code, "usage");
});

test("-o keeps the mode, reports a mask, and refuses an empty unit", async ({ directory }) => {
  const [template, file] = [join(directory, "a.service.njk"), join(directory, "a.service")];
  writeFileSync(template, "{% if on %}\n[Service]\nExecStart=/bin/a\n{% endif %}\n");

  const render = (on) => run("render", template, "--set", `on=${on}`, "-o", directory);
  writeFileSync(file, "old", { mode: 0o640 });
  assert.match((await render("no")).error?.message, "is empty");
  assert.is(readFileSync(file, "utf8"), "old");

  await render("yes");
  assert.is(statSync(file).mode & 0o777, 0o640);

  rmSync(file);
  symlinkSync("/dev/null", file);
  assert.match((await render("yes")).error?.message, "is masked");
});

test("misspelt sections and options are refused together", async ({ directory }) => {
  writeFileSync(join(directory, "a.service.njk"), "[X-Flotila]\n[X-fleet]\n[X-Fleet]\nGlobl=true\n");
  const { out, error } = await run("render", join(directory, "a.service.njk"));
  assert.equal([out, error?.at], ["", "a.service:1"]);
  assert.match(error?.message, /^\[X-Flotila\] is ignored.*a.service:2: .*a.service:4: .*"Globl"/s);
});

test("only a unit for plain systemd can be enabled, and it cannot have backups or attached files", async ({
  directory,
}) => {
  const system = join(directory, "systemd/system");
  const redis = ["render", "redis.service", "--set", "local=yes", "--set", "bind=127.0.0.1"];
  assert.not.match((await run(...redis, "-o", system)).out, "Warning");
  assert.match(
    readFileSync(join(system, "app-redis.service"), "utf8"),
    "[Install]\nWantedBy=multi-user.target\n",
  );
  assert.match(
    (await run(...redis, "--set", "backup=/b", "-o", system)).error?.message,
    "no backup or standby copy would be made",
  );
  assert.not.match((await run(...redis, "--set", "backup=/b")).out, /Install|only a cluster/);
  assert.match(
    (await run("render", "postgresql.service", "--set", "password=p", "--standalone")).error?.message,
    "only a cluster provides",
  );
  assert.match((await run("render", "backup.timer", "--standalone")).out, "WantedBy=timers.target");

  const exclusive = ["render", "gluster.mount", "--set", "access=exclusive", "--standalone"];
  assert.not.match((await run(...exclusive)).out, "[Install]");

  const text = "[Service]\nExecStart=/bin/a\n";
  writeFileSync(join(directory, "a.service.njk"), text);
  assert.match((await run("render", join(directory, "a.service.njk"), "-o", system)).out, "no [Install]");
  assert.is(readFileSync(join(system, "a.service"), "utf8"), text);
});

test("a new standalone unit has each section once", async ({ directory }) => {
  const system = join(directory, "systemd/system");
  const install = "\n[Install]\nWantedBy=multi-user.target\n";

  for (const [name, args, section] of [
    [
      "app-redis.service",
      ["redis.service", "--set", "bind=127.0.0.1"],
      "[Unit]\nWants=network-online.target\nAfter=network-online.target\n",
    ],
    ["mnt-data.mount", ["bind.mount", "--set", "what=/srv/a"], "[Mount]\nOptions=bind,_netdev\n"],
  ]) {
    await run("render", ...args, "-o", system);

    const fresh = readFileSync(join(system, name), "utf8");
    for (const line of section.trim().split("\n")) assert.is(fresh.split(`${line}\n`).length, 2, line);
    assert.ok(fresh.endsWith(install));

    await run("render", ...args, "-o", system, "--standalone");
    assert.is(readFileSync(join(system, name), "utf8"), fresh);
  }
});

test("a Compose service with image and build is pulled, and a lost pull policy draws a warning", async ({
  directory,
}) => {
  writeFileSync(`${directory}/Dockerfile`, "FROM scratch\n");
  writeFileSync(
    `${directory}/compose.yaml`,
    "name: p\nservices:\n  a: {image: r.test/t/a:1, build: .}\n  b: {image: r.test/t/b:1, pull_policy: always}\n",
  );

  const { out } = await run("render", `${directory}/compose.yaml`);
  assert.match(out, "\nImage=r.test/t/a:1\n");
  assert.match(out, /p-b.service: .*pull_policy: always/);
});

test("--values may be repeated", async ({ directory }) => {
  writeFileSync(`${directory}/a.toml`, 'server = "fd00::1"\nexport = "/a"');
  writeFileSync(`${directory}/b.toml`, 'export = "/b"');

  const { out } = await run(
    "render",
    "nfs.mount",
    "--values",
    `${directory}/a.toml`,
    "--values",
    `${directory}/b.toml`,
  );
  assert.match(out, "What=[fd00::1]:/b\n");
});

test("a command keeps its backslashes, and refuses what would not be expanded", async () => {
  const render = (...sets) =>
    run("render", "instance@.service", ...["name=a", ...sets].flatMap((set) => ["--set", set]));
  const command = "command=/bin/echo 'test\\.com' a\\ b $PORT";
  assert.match((await render(command)).out, 'ExecStart=/bin/echo "test\\\\.com" "a b" ');
  assert.match(
    (await render(command, "environment=PORT=80%i")).error?.message,
    /not expanded in command.*not expanded in environment/s,
  );
});

test("a template may produce a Quadlet file", async ({ directory }) => {
  writeFileSync(`${directory}/a.container.j2`, "[Container]\nImage=nginx:{{ tag }}\n");
  assert.is(
    (await run("render", `${directory}/a.container.j2`, "--set", "tag=1")).out,
    "[Container]\nImage=nginx:1\n",
  );
});

const withSystemd = testUnless(missing("systemd-analyze"), test);

withSystemd("--verify tells a missing program from a fault", async ({ directory }) => {
  const good = join(directory, "good.service.njk");
  const bad = join(directory, "bad.service.njk");
  const head = '{#---\nsummary = "s"\n---#}\n[Service]\n';

  writeFileSync(
    good,
    `${head}ExecStart=/nowhere/x\nUser=nobody\n[X-Fleet]\nGlobal=true\n[X-Flotilla]\nExclusive=no\n`,
  );

  writeFileSync(bad, `${head}ExecStart=/bin/true\nFoo=1\n`);
  const { out, error } = await run("render", good, "--verify", "-o", join(directory, "out"));
  assert.is(error, undefined);
  assert.match(out, "Note: good.service: Command /nowhere/x is not executable");

  const refused = await run("render", bad, "--verify", "-o", join(directory, "out"));
  assert.is(refused.error?.code, "verify-failed");
  assert.is(refused.error?.message, "bad.service:3: Unknown key 'Foo' in section [Service], ignoring.");
  assert.equal(readdirSync(join(directory, "out")), ["good.service"]);
});

withSystemd("every shipped template passes --verify", async () => {
  const sets = (...pairs: string[]) => pairs.flatMap((pair) => ["--set", pair]);
  for (const args of [
    ["redis.service", ...sets("mount=/srv/my data")],
    ["redis.service", ...sets("local=yes", "restore=yes")],
    [
      "backup.service",
      ...sets("directory=/srv/my data", 'before=a "b" $c', "after=true", "verify=ls", "repository=s3:x/y"),
    ],
    ["backup.timer", ...sets("every_s=5")],
    ["backup.timer", ...sets("calendar=daily", "spread_s=60")],
    ["restore.service", ...sets("directory=/srv/my data", "repository=s3:x/y")],
    ["bind.mount", ...sets("what=/nas/a", "where=/srv/my data")],
    ["nfs.mount", ...sets("server=nas", "export=/a b")],
    [
      "instance@.service",
      ...sets("name=w", "command=/bin/echo", 'command=a "b" $c %% \\', "environment=A=b c"),
    ],
  ]) {
    assert.is((await run("render", ...args, "--verify")).error, undefined, args[0]);
  }
});

test("templates lists and explains", async () => {
  assert.match((await run("templates")).out, /^TEMPLATE\t+MEANING\n(?:.*\n)*backup.service\t+Backs up /);
  assert.match(
    (await run("templates", "redis.service")).out,
    "  port (integer, default 6379)\n      TCP port",
  );
  assert.match(
    (await run("templates", "bind.mount")).out,
    "to install it with plain systemd, without a cluster:\n  flotillactl render bind.mount --set what=/srv/nas/data --standalone --verify -o /etc/systemd/system\n" +
      "  systemctl daemon-reload && systemctl enable --now mnt-data.mount\n",
  );

  const [nfs] = JSON.parse((await run("templates", "nfs.mount", "--json")).out);
  assert.equal(nfs.parameters[0], {
    name: "server",
    type: "string",
    default: null,
    example: "nas.example.org",
    required: true,
    meaning: "name or address of the NFS server",
  });
});

test.run();
