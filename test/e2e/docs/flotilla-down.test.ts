// Follows "When Flotilla is down" and "Start a service by hand", with and without a reboot, and reads the data back.

import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { appendFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const [m1, m2, m3] = rig.machines;
const reader = await openReader(rig);

const [repair] = stepsOfPage("guides/disaster-recovery.md").flatMap(({ skip, ...step }) =>
  skip?.includes("flotilla-down") ? [step] : [],
);

const [keepDown, findData, copy, releaseMount, start, stop, handBack] = stepsOfPage("reference/recovery.md");

const run = (text: string, more = {}) => reader.follow([{ at: "test", action: "run", text, ...more }]);

const redisByHand = (command: string, expect: string) =>
  run(`set -a; . /run/flotilla-files/store.service/store.env; redis-cli ${command}`, { on: "m1", expect });

const receiver = createServer(async (request, response) => {
  appendFileSync(`${reader.home}/alerts`, `${(await json(request)).text}\n`);
  response.end();
}).unref();

await once(receiver.listen(0, rig.hostAddress), "listening");

await run("flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes");

appendFileSync(
  `${reader.home}/cluster.toml`,
  `[dns]\n[webhook]\nurl = "http://${rig.hostAddress}:${receiver.address().port}/"\n`,
);

const sleeper = "[Service]\nExecStart=/bin/sleep infinity\n";

for (const [name, text] of Object.entries({
  "web.service": sleeper,
  "files.service": `[Unit]\nRequires=srv-files.mount\nAfter=srv-files.mount\n${sleeper}`,
  "srv-files.mount": "[Mount]\nWhat=/srv/nas\nWhere=/srv/files\nType=none\nOptions=bind\n",
})) {
  writeFileSync(`${reader.home}/app/${name}`, text);
}

await reader.follow([repair]);

await run(`for m in m2 m3; do flotillactl machine drain $m; done
flotillactl apply app
for m in m2 m3; do flotillactl machine undrain $m; done`);

await run("flotillactl backup run store", { until: "" });
await run("flotillactl exec store redis-cli set count 1");

test("a member without quorum says so, and still resolves a stateless service", async () => {
  for (const machine of [m2, m3]) await machine.exec("systemctl", "stop", "flotillad");
  await run("flotillactl list-units 2>&1 || true", { on: "m2", expect: "flotillad is not running" });
  await run("systemctl show -P ActiveState store", { on: "m1", until: "inactive|failed" });
  await run("systemctl status flotillad", { on: "m1", expect: "no quorum" });

  const resolver = new Resolver();
  resolver.setServers([m1.address]);
  assert.equal(await resolver.resolve4("web.flotilla"), [m1.address]);
  assert.is(await resolver.resolve4("store.flotilla").catch(({ code }) => code), "EREFUSED");
});

test("bootstrap repairs damaged installations, and the outage is reported", async () => {
  await run("rm /opt/flotilla/current/dist/flotillactl.js", { on: "m1" });
  await run("echo '(' >>/opt/flotilla/current/dist/flotillad.js; systemctl start --no-block flotillad", {
    on: "m2",
  });

  await run("rm /usr/local/bin/flotillactl; : >/etc/systemd/system/flotillad.service", { on: "m3" });
  await reader.follow([{ ...repair, expect: "(repair the installation[^]*){3}" }]);
  await run("flotillactl list-machines", { on: "every machine" });
  await run("flotillactl history store", { until: "store.service was down for" });
  await run("cat alerts", { until: "store.service was down for" });
  await run("flotillactl bootstrap cluster.toml --dry-run", { expect: "^unchanged" });
});

test("fenced services run by hand, and the cluster takes them back with their writes", async () => {
  await reader.follow([keepDown, findData, releaseMount, start]);
  await run(
    `rm /run/systemd/system/files.service.d/zz-flotilla.conf; systemctl daemon-reload; systemctl start files
sleep 5 # The guards look for leftovers every second.
systemctl is-active files; mountpoint /srv/files; systemctl stop srv-files.mount
rm /run/systemd/system/{files.service,srv-files.mount}`,
    { on: "m1" },
  );

  await redisByHand("incr count", "^2$");
  await reader.follow([stop, handBack]);
  await run("flotillactl exec store redis-cli get count", { expect: "^2$" });
  await run("systemctl show -P ControlGroup store files", { on: "m1", until: "(^/flotilla[^]*){2}" });
});

test("the same works after a reboot, and the writes reach another machine", async () => {
  await reader.follow([keepDown]);
  await m1.exec("systemctl", "stop", "store");
  await m1.vanish();
  await m1.boot();

  const options = `-F none -o UserKnownHostsFile=${rig.knownHostsFile}`;
  await reader.follow([
    findData,
    { ...copy, text: copy.text.replace(/^(ssh|scp)/gm, `$1 ${options}`) },
    start,
  ]);

  await redisByHand("incr count", "^3$");
  await reader.follow([stop, handBack]);
  await m1.vanish();
  await run("flotillactl list-units store --fields machine-name,sub", { until: "m[23]\\s+running" });
  await run("flotillactl exec store redis-cli get count", { until: "^3$" });
});

test.run();
