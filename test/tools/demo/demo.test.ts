import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { until } from "./telling.ts";

const directory = mkdtempSync(`${tmpdir()}/demo-`);
const [PATH, TMPDIR] = [`${directory}/bin`, `${directory}/tmp`];
for (const each of [PATH, TMPDIR]) mkdirSync(each);

// Without unshare, not even root can boot containers.
symlinkSync("/usr/bin/env", `${PATH}/env`);

const demos: ChildProcess[] = [];

test.after(() => {
  for (const demo of demos) demo.kill("SIGKILL");
  rmSync(directory, { recursive: true });
});

/** The demo must ignore the settings of the user's own cluster. */
const env = { PATH, TMPDIR, FLOTILLACTL_TOKEN_FILE: `${directory}/absent` };
const leftovers = () => readdirSync(TMPDIR);

function startDemo(args: readonly string[], more: NodeJS.ProcessEnv = {}) {
  const argv = ["test/tools/demo/demo.ts", ...args];
  const child = spawn(process.execPath, argv, { env: { ...env, ...more } });
  demos.push(child);

  const demo = { child, output: "", closed: once(child, "close") };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (demo.output += chunk));
  return demo;
}

test("without containers, the demo fails over on simulated machines, and --keep hands them to the user", async () => {
  const demo = startDemo(["--leader", "--keep"]);
  await until("the demo has a result", () => /^demo: (ok|failed).*\n/m.test(demo.output));

  const lines = demo.output.trimEnd().split("\n");
  assert.match(
    lines.at(-1)!,
    /^demo: ok outage_s=\d+\.\d two_writers=0 on simulated .* needs root/,
    demo.output,
  );
  assert.match(lines[0]!, /simulated.* needs root/);

  const [, page, key] = /^Web UI: (\S+)#token=(\S+)$/m.exec(demo.output) ?? [];
  assert.match(await (await fetch(page!)).text(), "<title>");
  assert.is((await fetch(`${page}v1/units`, { headers: { authorization: `Bearer ${key}` } })).status, 200);

  const [, bin] = /export PATH=(\S+?):/.exec(demo.output) ?? [];

  const run = async (program: string, ...args: string[]) =>
    (await promisify(execFile)(`${bin}/${program}`, args, { env, cwd: "/" })).stdout;

  const [, home] = /^Redis runs on (m\d)/m.exec(demo.output) ?? [];
  assert.is(await run("power", "off", home!), `${home} is off.\n`);

  const elsewhere = new RegExp(`^app-redis.service\\s.*192.0.2.1(?!${home![1]})\\d\\s+active`, "m");
  await until("Redis has failed over again", async () =>
    elsewhere.test(await run("flotillactl", "list-units")),
  );

  assert.match(await run("power", "off", "m4").catch(String), "usage: power on|off m1|m2|m3");

  demo.child.kill("SIGINT");
  assert.equal(await demo.closed, [130, null]);
  assert.equal(leftovers(), []);
});

test("a tier that tests containers does not accept simulated machines", async () => {
  const demo = startDemo([], { FLOTILLA_REQUIRE_RIG: "1" });
  assert.equal(await demo.closed, [1, null]);
  assert.match(demo.output, /^demo: failed: .* need root/m);
});

test.run();
