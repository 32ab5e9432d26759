// The cluster's units beside those of a machine's owner, and beside what systemctl does.

import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import http from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LOCAL_SOCKET } from "../../../src/api/client/endpoint.ts";
import { initPid } from "../../tools/rig/power.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 20000\n");
const { rig, expect, write, whereActive, home } = scene;

const GLOBAL = "[X-Fleet]\nGlobal=true";
const SLEEP = "[Service]\nExecStart=/bin/sleep infinity";
const JOB = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo %N >>/run/jobs'";

const daemon = (name, unit = "", more = "") => write(`${name}.service`, "[Unit]", unit, SLEEP, more);

async function install(machine, units, directory = "/etc/systemd/system") {
  for (const [name, text] of Object.entries(units)) {
    await machine.exec("sh", "-c", 'mkdir -p $0; printf "%s\\n" "$2" >$0/$1', directory, name, text);
  }

  await machine.exec("systemctl", "daemon-reload");
}

async function notesOf(...args) {
  const { code, stderr } = await scene.ctl(args);
  assert.is(code, 0, stderr);
  return [...stderr.matchAll(/also stopped (\S+)/g)].map(([, name]) => name).sort();
}

async function changeLeader() {
  await (await scene.leader()).exec("systemctl", "restart", "flotillad");
  await scene.untilWhole();
}

/** `P` stands for a prefix of the names. */
const batch = {
  "Pall.target": "[Unit]\nWants=Pdirect.service Pinner.target Papp.service",
  "Pinner.target": "[Unit]\nWants=Pnested.service",
  "Papp.service": `[Unit]\nRequires=Pschema.service\nAfter=Pschema.service\nWants=Pcache.service\n${SLEEP}`,
  "Pcache.service": SLEEP,
  "Pdirect.service": JOB,
  "Pnested.service": JOB,
  "Pschema.service": JOB,
};

const prefixed = (prefix) =>
  Object.entries(batch).map(([name, text]) => [name, text].map((one) => one.replaceAll("P", prefix)));

for (const [prefix, placement] of [
  ["placed-", "[X-Fleet]\nMachineOf=placed-all.target"],
  ["global-", GLOBAL],
]) {
  test(`every start of ${prefix}all.target runs the jobs that systemctl runs`, async () => {
    const files = prefixed(prefix).map(([name, text]) =>
      write(name, text, name === "placed-all.target" ? "" : placement),
    );
    await expect("load", ...files);

    const machine = placement === GLOBAL ? rig.machines[0] : await home(`${prefix}all.target`);
    await install(machine, Object.fromEntries(prefixed(`own-${prefix}`)));

    const runsOf = async (start) => {
      const lines = (await machine.exec("sort", "/run/jobs")).split("\n");
      return lines.filter((line) => line.startsWith(start)).map((line) => line.slice(start.length));
    };

    for (let round = 1; round <= 3; round++) {
      if (round === 3) await machine.exec("systemctl", "stop", `${prefix}cache`);
      await expect("start", `${prefix}all.target`);
      await machine.exec("systemctl", "start", `own-${prefix}all.target`);
      await waitUntil(
        30_000,
        "no job is left",
        async () => !(await machine.exec("systemctl", "list-jobs", "-q")),
      );

      assert.equal(await runsOf(prefix), await runsOf(`own-${prefix}`));
      assert.is((await runsOf(prefix)).filter((job) => job === "direct").length, round);
    }

    await machine.exec("systemctl", "is-active", `${prefix}cache`);

    await expect("start", `${prefix}app.service`);
    const before = await runsOf(prefix);
    await expect("start", `${prefix}app.service`);
    assert.equal(await runsOf(prefix), before);
  });
}

test("a move leaves what the machine's own units need, and what ran before, and names the rest", async () => {
  const relations = ["Requires", "Wants", "BindsTo", "Requisite", "Upholds", "PartOf"];
  const wanted = [...relations, "early", "tunnel", "behind-job", "spare"];
  const files = wanted.map((name) => daemon(name, name === "tunnel" ? "Requires=route.service" : "", GLOBAL));
  await expect("load", ...files, daemon("route", "", GLOBAL));
  await expect("load", daemon("shop", `Wants=${wanted.map((name) => `${name}.service`).join(" ")}`));

  const machine = await home("shop.service");
  await machine.exec("systemctl", "start", "early");
  await expect("start", "shop");

  const own = {
    ...Object.fromEntries(
      relations.map((key) => [`own-${key}.service`, `[Unit]\n${key}=${key}.service\n${SLEEP}`]),
    ),
    "own-tunnel.service": `[Unit]\nRequires=tunnel.service\n${SLEEP}`,
    "own-late.service": `[Unit]\nRequires=own-job.service\nAfter=own-job.service\n${SLEEP}`,
    "own-shop.service": `[Unit]\nRequires=shop.service\n${SLEEP}`,
  };
  await install(machine, {
    ...own,
    "own-job.service": `[Unit]\nRequires=behind-job.service\n${JOB}`,
    "own-idle.service": `[Unit]\nRequires=spare.service\n${SLEEP}`,
  });
  await machine.exec("systemctl", "start", ...Object.keys(own));

  const staying = [...wanted, "route", ...Object.keys(own)].filter((name) => !/spare|shop/.test(name));
  const processes = () => Promise.all(staying.map((name) => startOf(machine, name)));
  const before = await processes();

  await changeLeader();
  assert.equal(await notesOf("move", "shop"), ["own-shop.service", "spare.service"]);
  await changeLeader();
  assert.equal(await processes(), before);
  assert.equal(await whereActive("spare.service"), [(await home("shop.service")).name]);

  await machine.exec("systemctl", "stop", "own-tunnel");
  await waitUntil(
    40_000,
    "the route has left",
    async () => (await whereActive("route.service")).length === 1,
  );
});

test("unload, destroy, apply and drain name what else they have stopped", async () => {
  await expect("load", daemon("vpn", "", GLOBAL));
  await expect("submit", daemon("store"));
  const user = daemon("user", "Wants=vpn.service\nRequires=store.service");

  for (const verb of ["unload", "destroy"]) {
    await expect("start", user);
    assert.equal(await notesOf(verb, "user"), ["store.service", "vpn.service"], verb);
    assert.equal(await whereActive("vpn.service"), []);
  }

  await expect("start", daemon("agent", "Wants=vpn.service", GLOBAL));
  assert.equal(
    await notesOf("destroy", "agent"),
    rig.machines.map(() => "vpn.service"),
  );

  const directory = `${rig.directory}/units/site`;
  mkdirSync(directory);
  daemon("site/site-main");
  write("site/flotilla.toml", 'owns = ["site-*"]');
  const old = daemon("site/site-old", "Wants=vpn.service");
  await expect("apply", directory);
  rmSync(old);
  assert.equal(await notesOf("apply", "--prune", "--yes", directory), ["vpn.service"]);

  await expect("start", user);
  const { name } = await home("user.service");
  assert.ok((await notesOf("machine", "drain", name)).includes("vpn.service"));
  await expect("machine", "undrain", name);
});

test("the unload of a failed site leaves its maintenance page running", async () => {
  await expect("load", daemon("page", "", GLOBAL));
  await expect("start", daemon("blog", "OnFailure=page.service"));

  const machine = await home("blog.service");
  await machine.exec("systemctl", "kill", "--signal=KILL", "blog");
  await waitUntil(30_000, "the page runs", async () => (await whereActive("page.service")).length === 1);

  assert.equal(await notesOf("unload", "blog"), []);
  assert.equal(await whereActive("page.service"), [machine.name]);
});

test("through fleet's API, a service returns with its database, also under another leader", async () => {
  await expect("start", daemon("pg"), daemon("wiki", "Requires=pg.service\nAfter=pg.service"));

  const request = async (desiredState) => {
    const socketPath = `/proc/${initPid(rig.machines[0].directory)}/root${LOCAL_SOCKET}`;
    const headers = { "Content-Type": "application/json" };
    const put = http.request({ socketPath, headers, method: "PUT", path: "/fleet/v1/units/pg.service" });

    const [answer] = await once(put.end(JSON.stringify({ desiredState })), "response");
    assert.is(answer.resume().statusCode, 204);
  };

  await request("loaded");
  await waitUntil(30_000, "pg has stopped", async () => (await whereActive("pg.service")).length === 0);
  await changeLeader();

  await request("launched");
  await waitUntil(30_000, "the wiki runs", async () => (await whereActive("wiki.service")).length === 1);
});

const EXCLUSIVE = "[X-Flotilla]\nExclusive=yes";
const pinnedTo = async (machine) => `[X-Fleet]\nMachineID=${await machine.exec("cat", "/etc/machine-id")}`;

for (const [name, directory] of Object.entries({
  etc: "/etc/systemd/system",
  control: "/run/systemd/system.control",
  runtime: "/run/systemd/system",
})) {
  test(`an exclusive unit whose name runs from ${directory} is refused`, async () => {
    const [owner, other] = rig.machines;
    await install(owner, { [`${name}.service`]: SLEEP }, directory);
    await owner.exec("systemctl", "start", name);
    const before = await startOf(owner, name);

    const folder = `${rig.directory}/units/${name}`;
    mkdirSync(folder);

    for (const machine of [owner, other]) {
      const file = daemon(`${name}/${name}`, "", `${EXCLUSIVE}\n${await pinnedTo(machine)}`);

      for (const command of [
        ["start", file],
        ["apply", folder],
      ]) {
        const { stderr } = await scene.refused(...command);
        assert.match(stderr, new RegExp(`${directory}/${name}.service[^]*adopt-and-leave`));
      }
    }

    assert.is(await scene.unit(`${name}.service`), undefined);
    assert.is(await startOf(owner, name), before);
  });
}

test("a second run that begins later is reported, and survives a move to its machine", async () => {
  await expect("start", daemon("notes", "", EXCLUSIVE));
  const first = await home("notes.service");
  const owner = rig.machines.find((machine) => machine !== first);

  await install(owner, { "notes.service": SLEEP });
  await owner.exec("systemctl", "start", "notes");
  const before = await startOf(owner, "notes");
  const pid = (await owner.exec("systemctl", "show", "--value", "--property=MainPID", "notes")).trim();

  const isReported = async () =>
    (await scene.ctl(["cluster", "status"])).stdout.includes(`process ${pid} on`);
  await waitUntil(60_000, "the status names the process", isReported);

  assert.match(
    (await scene.refused("move", "notes", owner.name)).stderr,
    "/etc/systemd/system/notes.service",
  );
  await expect("stop", "notes");
  assert.match((await scene.refused("start", "notes")).stderr, "adopt-and-leave");
  await expect("destroy", "notes");
  assert.is(await startOf(owner, "notes"), before);
});

test("no command stops the owner's process under the name of a unit that is not exclusive", async () => {
  const [owner] = rig.machines;
  const pin = await pinnedTo(owner);
  await expect("submit", daemon("diary", "", pin));

  await install(owner, { "diary.service": SLEEP });
  await owner.exec("systemctl", "start", "diary");
  const before = await startOf(owner, "diary");

  await expect("start", "diary");
  await changeLeader();

  for (const command of [
    ["stop", "diary"],
    ["restart", "diary"],
    ["start", "--replace", daemon("diary", "Description=new", pin)],
  ]) {
    assert.match((await scene.refused(...command)).stderr, "does not stop a machine's own unit");
  }

  const unloaded = await scene.ctl(["unload", "diary"]);
  assert.is(unloaded.code, 0);
  assert.match(unloaded.stderr, "diary.service keeps running");

  await expect("load", "diary");
  await expect("destroy", "diary");
  assert.is(await startOf(owner, "diary"), before);
  assert.not.match(await owner.exec("ls", "/run/systemd/system"), "diary");
});

test("a packaged service is protected under its alias, as redis-server is under redis", async () => {
  const [owner] = rig.machines;
  await expect("submit", daemon("ledger", "", await pinnedTo(owner)));

  const files = { "ledger-server.service": `${SLEEP}\n[Install]\nAlias=ledger.service` };
  await install(owner, files, "/usr/local/lib/systemd/system");
  await owner.exec("systemctl", "enable", "--now", "ledger-server");
  const before = await startOf(owner, "ledger-server");

  await expect("load", "ledger");
  await expect("destroy", "ledger");
  assert.match((await scene.refused("start", daemon("ledger", "", EXCLUSIVE))).stderr, "would override");
  assert.is(await startOf(owner, "ledger-server"), before);
});

test("a process that Flotilla has started stops, although its file is overridden later", async () => {
  for (const [name, more] of [
    ["leased", EXCLUSIVE],
    ["plain", ""],
  ]) {
    await expect("start", daemon(name, "", more));
    await install(await home(`${name}.service`), { [`${name}.service`]: SLEEP });

    await expect("destroy", name);
    assert.equal(await whereActive(`${name}.service`), []);
  }
});

test("stop skips a unit that is not loaded", async () => {
  await expect("submit", daemon("stored"));
  await expect("start", daemon("busy"));

  await expect("stop", "stored", "busy");
  await expect("stop", "stored");
  assert.equal(await whereActive("busy.service"), []);
  assert.is((await scene.unit("stored.service")).desired, "inactive");
});

test.run();
