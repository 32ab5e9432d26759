import { test } from "uvu";
import * as assert from "uvu/assert";
import * as contract from "../../../src/features/fleet/routes/contract.ts";
import { type ServedCluster, served } from "../../api/served.ts";

// What fleet answered to the same requests stands in the transcripts of fleet v1.0.0, section 15.

const redis = `[Unit]
Description=Redis server v2
Requires=mnt-data.mount
# Only options are told.
After=mnt-data.mount
RequiresMountsFor=/mnt/data
[Service]
ExecStart=/usr/bin/redis-server --dir /mnt/data
Restart=always
`;

const mount = `[Unit]
Description=Shared data directory
[Mount]
What=/srv/shared
Where=/mnt/data
Type=none
Options=bind
[X-Fleet]
Global=true
`;

const sleeper = [{ section: "Service", name: "ExecStart", value: "/bin/sleep 300" }];

async function withCluster(use: (cluster: ServedCluster) => Promise<void>): Promise<void> {
  const cluster = await served(["m1", "m2"]);
  try {
    await use(cluster);
  } finally {
    await cluster.end();
  }
}

const put = (cluster: ServedCluster, name: string, body: unknown, headers = {}) =>
  cluster.ask("PUT", `/fleet/v1/units/${name}`, { body, headers });

test("units, states and machines, key by key as fleet writes them", () =>
  withCluster(async (cluster) => {
    await cluster.start({ "mnt-data.mount": mount, "app-redis.service": redis });
    const units = await cluster.ask("GET", "/fleet/v1/units");
    assert.is(units.headers["content-type"], "application/json");
    assert.match(String(units.headers["server"]), /^fleetd\/v1\.0\.0 flotillad\//);
    assert.is(
      units.text,
      '{"units":[{"currentState":"launched","desiredState":"launched","machineID":"m1","name":"app-redis.service","options":[' +
        '{"name":"Description","section":"Unit","value":"Redis server v2"},' +
        '{"name":"Requires","section":"Unit","value":"mnt-data.mount"},' +
        '{"name":"After","section":"Unit","value":"mnt-data.mount"},' +
        '{"name":"RequiresMountsFor","section":"Unit","value":"/mnt/data"},' +
        '{"name":"ExecStart","section":"Service","value":"/usr/bin/redis-server --dir /mnt/data"},' +
        '{"name":"Restart","section":"Service","value":"always"}]},' +
        '{"currentState":"inactive","desiredState":"launched","name":"mnt-data.mount","options":[' +
        '{"name":"Description","section":"Unit","value":"Shared data directory"},' +
        '{"name":"What","section":"Mount","value":"/srv/shared"},{"name":"Where","section":"Mount","value":"/mnt/data"},' +
        '{"name":"Type","section":"Mount","value":"none"},{"name":"Options","section":"Mount","value":"bind"},' +
        '{"name":"Global","section":"X-Fleet","value":"true"}]}]}',
    );

    const unit = await cluster.ask("GET", "/fleet/v1/units/app-redis.service");
    assert.equal(unit.json, units.json.units[0]);

    const state = await cluster.ask("GET", "/fleet/v1/state?unitName=app-redis.service");
    const { hash } = cluster.replica.state.units.get("app-redis.service")!;
    assert.is(
      state.text,
      `{"states":[{"hash":"${hash}","machineID":"m1","name":"app-redis.service","systemdActiveState":"active","systemdLoadState":"loaded","systemdSubState":"active"}]}`,
    );
    assert.equal((await cluster.ask("GET", "/v1-alpha/state/app-redis.service")).json, state.json.states[0]);

    const onSecond = await cluster.ask("GET", "/fleet/v1/state?machineID=m2");
    assert.equal(
      onSecond.json.states.map(({ name }: { name: string }) => name),
      ["mnt-data.mount"],
    );

    contract.fleetStatePage.parse(onSecond.json);
    const machines = await cluster.ask("GET", "/fleet/v1/machines");
    assert.is(
      machines.text,
      '{"machines":[{"id":"m1","metadata":{},"primaryIP":"192.0.2.49"},{"id":"m2","metadata":{},"primaryIP":"192.0.2.50"}]}',
    );
  }));

test("a unit that is to stop is told to be launched until that was heard: fleet's client restarts units by that", () =>
  withCluster(async (cluster) => {
    const x = "x.service";
    await cluster.start({ [x]: "[Service]\nExecStart=/bin/x\n" });

    const current = async () =>
      (await cluster.ask("GET", `/fleet/v1/units/${x}`)).json.currentState as string;

    const { desire } = cluster.requests;

    // Members that are busy take a while to agree, and so does a client to ask.
    const late = () => new Promise((resolve) => setTimeout(resolve, 700));
    Object.assign(cluster.requests, {
      desire: (...order: Parameters<typeof desire>) => desire(...order).then(late),
    });

    assert.is((await put(cluster, x, { desiredState: "loaded" })).status, 204);
    await late();

    const listed = await cluster.ask("GET", "/fleet/v1/units");
    assert.is(listed.json.units[0].currentState, "loaded");
    assert.is(await current(), "launched");
    assert.is(cluster.replica.state.units.get(x)?.desired, "loaded");

    await cluster.pass(1_000);
    assert.is(await current(), "loaded");
  }));

test("the start after such a stop is a new one, even if nothing has stopped yet", () =>
  withCluster(async (cluster) => {
    const x = "x.service";
    await cluster.start({ [x]: "[Service]\nExecStart=/bin/x\n" });

    const { link, done } = cluster.machines["m1"]!;
    const { stop } = link;
    let letStop = () => {};

    const held = new Promise<void>((resolve) => {
      letStop = resolve;
    });
    Object.assign(link, { stop: (unit: string) => held.then(() => stop(unit)) });

    const starts = () => done.filter((step) => /^(re)?start x\.service$/.test(step)).length;
    assert.is(starts(), 1);
    assert.is((await put(cluster, x, { desiredState: "loaded" })).status, 204);

    await cluster.ask("GET", `/fleet/v1/units/${x}`);
    assert.is((await put(cluster, x, { desiredState: "launched" })).status, 204);
    assert.is((await cluster.ask("GET", `/fleet/v1/units/${x}`)).json.currentState, "loaded");

    letStop();
    await cluster.pass(1_000);
    assert.is((await cluster.ask("GET", `/fleet/v1/units/${x}`)).json.currentState, "launched");
    assert.is(starts(), 2);
  }));

const [app, side] = ["app.service", "side.service"];

/** Plays the requests of fleet's client on a service with a launched sidekick. */
const withSidekick = (use) => () =>
  withCluster(async (cluster) => {
    const service = "[Service]\nExecStart=/bin/x\n";
    await cluster.start({
      [app]: service,
      [side]: `[Unit]\nBindsTo=${app}\nAfter=${app}\n${service}[X-Fleet]\nMachineOf=${app}\n`,
    });

    const until = async (state: string) => {
      for (
        let tries = 0;
        (await cluster.ask("GET", `/fleet/v1/units/${app}`)).json.currentState !== state;
        tries++
      ) {
        assert.ok(tries < 50, `${app} is never ${state}`);
        await cluster.pass(200);
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    };

    const request = async (desiredState: string, awaited = desiredState) => {
      assert.is((await put(cluster, app, { desiredState })).status, 204);
      await until(awaited);
    };

    const running = async () => {
      await cluster.pass(2_000);
      const { states } = (await cluster.ask("GET", "/fleet/v1/state")).json;
      return states.filter((one) => one.systemdActiveState === "active").map(({ name }) => name);
    };

    await use({ cluster, request, until, running });
  });

test(
  "a restart gives a service with a sidekick a new process, and both run",
  withSidekick(async ({ cluster, request, running }) => {
    await request("loaded", "launched");
    await request("launched");

    assert.equal(await running(), [app, side]);
    assert.is(cluster.machines.m1.done.filter((step) => step.endsWith(`start ${app}`)).length, 2);
  }),
);

for (const state of ["loaded", "inactive"]) {
  test(
    `the state ${state} stops both, and a later start brings both back`,
    withSidekick(async ({ request, running }) => {
      await request(state);
      assert.equal(await running(), []);

      await request("launched");
      assert.equal(await running(), [app, side]);
    }),
  );
}

test(
  "a unit that is stopped by name in the meantime does not return",
  withSidekick(async ({ cluster, request, running }) => {
    await request("loaded");
    await put(cluster, side, { desiredState: "loaded" });

    await request("launched");
    assert.equal(await running(), [app]);
  }),
);

test(
  "a service returns although it waits for a completed migration, which does not run again",
  withSidekick(async ({ cluster, request, running }) => {
    const needsApp = `[Unit]\nRequires=${app}\nAfter=${app}\n[Service]\nExecStart=/bin/x\n`;
    await cluster.start({
      "migrate.service": `${needsApp}Type=oneshot\n`,
      "web.service": `${needsApp}[X-Flotilla]\nAfter=migrate.service\n`,
    });

    const { done, become } = cluster.machines[cluster.home(app)];
    become("migrate.service", "inactive");
    assert.equal(await running(), [app, side, "web.service"]);

    for (const state of ["loaded", "loaded", "inactive"]) {
      await request(state);
      assert.equal(await running(), []);

      await request("launched");
      assert.equal(await running(), [app, side, "web.service"]);
    }

    assert.is(done.filter((step) => step === "start migrate.service").length, 1);
  }),
);

for (const [desired, expected] of [
  [undefined, [app, side]],
  ["loaded", [app]],
]) {
  test(
    `a submission with the state ${desired} ${desired ? "ends" : "keeps"} a unit's wait for its requirement`,
    withSidekick(async ({ cluster, request, running }) => {
      await request("loaded");

      const text = cluster.replica.state.units
        .get(side)
        .text.replace("/bin/x", desired ? "/bin/x" : "/bin/y");
      await cluster.requests.submit([{ name: side, text }], { desired, replace: true }, "again");

      await request("launched");
      assert.equal(await running(), expected);
    }),
  );
}

test(
  "a unit with two stopped requirements returns with the second",
  withSidekick(async ({ cluster, request, running }) => {
    const service = "[Service]\nExecStart=/bin/x\n";
    await cluster.start({
      "db.service": service,
      "web.service": `[Unit]\nRequires=${app} db.service\n${service}`,
    });
    await request("loaded");
    await put(cluster, "db.service", { desiredState: "loaded" });

    await request("launched");
    assert.equal(await running(), [app, side]);

    await put(cluster, "db.service", { desiredState: "launched" });
    assert.equal(await running(), [app, "db.service", side, "web.service"]);
  }),
);

test(
  "so does the unload of a service that runs only for its sidekick",
  withSidekick(async ({ cluster, request, running }) => {
    await cluster.requests.desire([app], "loaded", "lowered");
    await request("inactive");
    assert.equal(await running(), []);
  }),
);

for (const isDestroyed of [false, true]) {
  test(
    `a ${isDestroyed ? "created" : "replaced"} unit is reported as inactive, although its sidekick starts it`,
    withSidekick(async ({ cluster, request, until, running }) => {
      if (isDestroyed) await cluster.ask("DELETE", `/fleet/v1/units/${app}`);
      await cluster.pass(1_000);

      assert.is((await put(cluster, app, { options: sleeper })).status, 201);
      await cluster.pass(1_000);
      await until("inactive");

      await request("launched");
      assert.equal(await running(), [app, side]);
    }),
  );
}

test("an instance needs no options if its template is stored", () =>
  withCluster(async (cluster) => {
    assert.is((await put(cluster, "web@1.service", { desiredState: "launched" })).status, 409);
    await put(cluster, "web@.service", { options: sleeper });
    assert.is((await put(cluster, "web@1.service", { desiredState: "launched" })).status, 201);

    await cluster.pass(1_000);
    const { json } = await cluster.ask("GET", "/fleet/v1/units/web@1.service");
    assert.equal([json.currentState, json.options], ["launched", sleeper]);
  }));

test("PUT and DELETE of a unit: fleet's status and words", () =>
  withCluster(async (cluster) => {
    const said = async (...[, name, body, headers]: [unknown, string, unknown, object?]) => {
      const { status, text } = await put(cluster, name, body, headers);
      return `${status} ${text}`;
    };

    const error = (code: number, message: string) =>
      `${code} ${JSON.stringify({ error: { code, message } })}`;

    const x = "x.service";
    assert.is(
      await said(0, x, { desiredState: "launched" }),
      error(409, "unit does not exist and options field empty"),
    );
    assert.is(await said(0, x, { desiredState: "launched", options: sleeper }), "201 ");
    assert.is(await said(0, x, { desiredState: "loaded", options: sleeper }), "204 ");
    assert.is(cluster.replica.state.units.get(x)?.desired, "loaded");
    assert.is(
      await said(0, x, { options: sleeper }),
      error(409, "must provide DesiredState to update existing unit"),
    );
    assert.is(
      await said(0, x, { name: "y.service", desiredState: "loaded" }),
      error(400, 'name in URL "x.service" differs from unit name in request body "y.service"'),
    );

    const other = [{ section: "Service", name: "ExecStart", value: "/bin/sleep 600" }];
    assert.is(await said(0, x, { options: other }), "201 ");

    // fleet's client waits for that before it asks for a start of the new contents.
    assert.is(cluster.replica.state.units.get(x)?.desired, "inactive");
    assert.is(await said(0, "t@.service", { desiredState: "launched", options: sleeper }), "201 ");
    assert.is(cluster.replica.state.units.get("t@.service")?.desired, "inactive");
    assert.is(
      await said(0, "t@.service", { desiredState: "launched" }),
      error(400, 'cannot activate template "t@.service"'),
    );
    assert.match(
      await said(0, "x.frob", { options: sleeper }),
      /^400 .*unit type suffix is missing or unknown/,
    );
    assert.match(await said(0, x, { desiredState: "bogus" }), /^400 .*invalid desiredState \\"bogus\\"/);
    assert.match(await said(0, x, { options: [{ section: "A", name: "B", value: "1\nC=2" }] }), /^400 /);

    const global = { section: "X-Fleet", name: "Global", value: "true" };
    const bound = { section: "X-Fleet", name: "MachineID", value: "m1" };
    assert.match(
      await said(0, "g.service", { options: [...sleeper, global, bound] }),
      /^400 .*MachineID cannot be used with Global/,
    );

    const frob = { section: "X-Fleet", name: "Frob", value: "1" };
    assert.is(await said(0, "frob.service", { options: [...sleeper, frob] }), "201 ");

    // A member sends a change again, with its key, if the leader is lost before it has answered.
    const again = { "Idempotency-Key": crypto.randomUUID() };
    const news = [{ section: "Service", name: "ExecStart", value: "/bin/sleep 700" }];
    for (const _ of [1, 2]) assert.is(await said(0, x, { options: news }, again), "201 ");

    const headers = { "Idempotency-Key": crypto.randomUUID() };
    for (const _ of [1, 2]) {
      assert.is((await cluster.ask("DELETE", `/fleet/v1/units/${x}`, { headers })).status, 204);
    }

    await cluster.pass(1000);
    const gone = await cluster.ask("DELETE", `/fleet/v1/units/${x}`);
    assert.is(`${gone.status} ${gone.text}`, error(404, "unit does not exist"));

    const missing = await cluster.ask("GET", `/fleet/v1/units/${x}`);
    assert.is(`${missing.status} ${missing.text}`, error(404, "unit does not exist"));
  }));

test("content types, methods and bodies that fleet refused", () =>
  withCluster(async (cluster) => {
    const wrong = await put(cluster, "x.service", {}, { "Content-Type": "text/plain" });
    assert.equal(
      [wrong.status, wrong.json.error.message],
      [415, "only acceptable Content-Type is application/json"],
    );

    const twice = await put(cluster, "x.service", {}, { "Content-Type": ["application/json", "text/plain"] });
    assert.equal([twice.status, twice.json.error.message], [415, "expected 1 Content-Type, got 2"]);

    const broken = await cluster.ask("PUT", "/fleet/v1/units/x.service", { raw: "{" });
    assert.match(`${broken.status} ${broken.json.error.message}`, /^400 unable to decode body: /);

    const method = await cluster.ask("POST", "/fleet/v1/units/x.service");
    assert.is(
      `${method.status} ${method.json.error.message}`,
      "405 only GET, PUT and DELETE supported against this resource",
    );
    assert.equal((await cluster.ask("GET", "/fleet/v1/frob")).json.error.code, 404);
  }));

test("pages have a hundred units, and tokens are fleet's", () =>
  withCluster(async (cluster) => {
    const names = Array.from({ length: 250 }, (_, i) => `app@${String(i).padStart(3, "0")}.service`);
    const text = "[Service]\nExecStart=/bin/true\n";
    const units = names.map((name) => ({ name, text }));
    assert.is((await cluster.ask("POST", "/v1/units", { body: { units } })).status, 200);

    const seen: string[] = [];
    let token = "";
    for (let pages = 1; ; pages++) {
      const query = token === "" ? "" : `?nextPageToken=${encodeURIComponent(token)}`;
      const page = contract.fleetUnitPage.parse((await cluster.ask("GET", `/fleet/v1/units${query}`)).json);
      seen.push(...page.units.map(({ name }) => name));
      if (pages === 1) assert.is(page.nextPageToken, "ZAACAA==");
      if (page.nextPageToken === undefined) break;

      token = page.nextPageToken;
    }

    assert.equal(seen, names);

    const messageOf = async (given: string) =>
      (await cluster.ask("GET", `/fleet/v1/units?nextPageToken=${given}`)).json.error;

    assert.match((await messageOf("zzz")).message, /^illegal base64 data at input byte 0/);
    assert.match((await messageOf("MgABAA==")).message, /^token limit must be 100/);
    assert.match((await messageOf("ZAAAAA==")).message, /^token page must be greater than zero/);
    assert.match((await messageOf("ZAABAA==&nextPageToken=ZAABAA==")).message, /^too many values/);
  }));

test("a unit that is read through fleet's API and put back is the same unit", () =>
  withCluster(async (cluster) => {
    const name = "app-redis.service";
    await cluster.ask("POST", "/v1/units", { body: { units: [{ name, text: redis }] } });

    const { options } = (await cluster.ask("GET", `/fleet/v1/units/${name}`)).json;
    assert.is((await put(cluster, name, { options, desiredState: "inactive" })).status, 204);
    assert.is(cluster.replica.state.units.get(name)?.text, redis);
  }));

test("dynamic metadata overrides what a machine was enrolled with, and is agreed on", () =>
  withCluster(async (cluster) => {
    const patch = (...body: unknown[]) => cluster.ask("PATCH", "/fleet/v1/machines", { body });

    const metadata = async () =>
      (await cluster.ask("GET", "/fleet/v1/machines")).json.machines.map(
        (machine: { metadata: object }) => machine.metadata,
      );

    const at = "/m1/metadata/disk";
    assert.is((await patch({ op: "add", path: at, value: "ssd" })).status, 204);
    assert.equal(await metadata(), [{ disk: "ssd" }, {}]);
    assert.is((await patch({ op: "replace", path: at, Value: { value: "hdd" } })).status, 204);
    assert.equal(await metadata(), [{ disk: "hdd" }, {}]);

    // A unit that waits for it is placed.
    const wants = "[Service]\nExecStart=/bin/true\n[X-Fleet]\nMachineMetadata=zone=b\n";
    await cluster.start({ "zoned.service": wants });
    assert.is(cluster.home("zoned.service"), undefined);

    await patch({ op: "add", path: "/m2/metadata/zone", value: { value: "b" } });
    await cluster.pass(1000);
    assert.is(cluster.home("zoned.service"), "m2");
    assert.is((await patch({ op: "remove", path: at })).status, 204);
    assert.equal(await metadata(), [{}, { zone: "b" }]);

    const refused = async (...operations: unknown[]) => {
      const { status, json } = await patch(...operations);
      return `${status} ${json.error.message.split(" (")[0]}`;
    };

    assert.is(await refused({ op: "test", path: at }), "400 invalid op: expect add, remove, or replace");
    assert.is(
      await refused({ op: "add", path: "/m1/disk", value: "a" }),
      "400 machine metadata path invalid",
    );
    assert.is(await refused({ op: "add", path: at }), "400 invalid value: add and replace require a value");

    // All of it or nothing.
    const good = { op: "add", path: at, value: "nvme" };
    assert.is(
      await refused(good, { op: "add", path: "/m9/metadata/a", value: "b" }),
      "404 no such machine: m9",
    );
    assert.equal(await metadata(), [{}, { zone: "b" }]);
  }));

test("the discovery document names what there is, and where", () =>
  withCluster(async (cluster) => {
    const { json } = await cluster.ask("GET", "/fleet/v1/discovery");
    assert.equal([json.id, json.basePath], ["fleet:v1", "/fleet/v1/"]);

    const methods = Object.values(
      json.resources as Record<string, { methods: Record<string, { id: string; path: string }> }>,
    ).flatMap((resource) => Object.values(resource.methods));

    for (const { path } of methods) {
      const answer = await cluster.ask("GET", `/fleet/v1/${path.replace("{unitName}", "none.service")}`);
      assert.ok([200, 404].includes(answer.status), `${path}: ${answer.status}`);
    }

    const names = [...JSON.stringify(json).matchAll(/"\$ref":"([A-Za-z]+)"/g)].map(([, name]) => name ?? "");
    for (const name of names) assert.ok(name in json.schemas, name);
  }));

test.run();
