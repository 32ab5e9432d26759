import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitWith } from "../../../src/core/unit/unit.ts";
import { hooks } from "../../../src/features/addresses/requests.ts";
import { addressUnitsFor } from "../../../src/features/addresses/scripts.ts";
import { instancesOf } from "../../../src/features/datasets/options/replica-set.ts";
import { describeReady, lostIn } from "../../../src/features/readiness/commands/report.ts";
import { inspectTargets } from "../../../src/features/readiness/controller/inspection.ts";
import { readyAnswer } from "../../../src/features/readiness/routes/contract.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { type ServedCluster, served } from "../../api/served.ts";
import { convert, web } from "../containers/decisions/compose/project.ts";

const secret = "#!/usr/bin/env ruby\nHCLOUD_TOKEN=hunter2\n";
const files = [{ kind: "file", name: "cloud.env", text: secret }] as const;

const service = (hook: string, address = "203.0.113.9", command = "/bin/app"): string =>
  `[Service]\nExecStart=${command}\n[X-Flotilla]\nAddress=${address}\nAddressHook=${hook}\n`;

const parse = (text: string) => parseUnitWith("app.service", text, files);

let cluster: ServedCluster;

test.before.each(async () => {
  cluster = await served(["m1", "m2", "m3"]);
});

test.after.each(() => cluster.end());

async function start(units: readonly (readonly [string, string])[]): Promise<void> {
  const given = units.map(([name, text]) => ({ name, text, files }));
  await cluster.requests.submit(given, { desired: "launched", replace: true }, "start");
  await cluster.pass(1_000);
}

async function ready(): Promise<{ isReady: boolean; text: string }> {
  const answer = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
  return { isReady: lostIn(answer).size === 0, text: describeReady(answer, 0).join("\n") };
}

function answerChecks(isObstacle: boolean): void {
  for (const { link } of Object.values(cluster.machines)) {
    link.checkRouting = async (units) =>
      units.map(({ name }) => ({ unit: name, isObstacle, message: "the finding" }));
  }
}

test("a provider's credentials stay a secret", () => {
  const unit = parse(service("hetzner:cloud.env"));

  for (const { attachments } of [unit, ...addressUnitsFor(unit)]) {
    assert.equal(
      attachments.flatMap(({ text, isSecret }) => (text === secret ? isSecret : [])),
      [true],
    );
  }
});

test("a script may have the name of a provider", () => {
  const unit = parseUnitWith("app.service", service("aws"), [{ ...files[0], name: "aws" }]);
  assert.match(addressUnitsFor(unit)[0].text, "\nFile=address.sh\nSecret=hook.sh\n");
});

test("what a provider cannot route is refused, and a socket that it cannot reach draws a warning", () => {
  for (const hook of ["azure:cloud.env", "aws:", "aws:../cloud.env"]) {
    assert.throws(() => parse(service(hook)), /invalid value/);
  }

  assert.throws(() => parse(service("aws:cloud.env", "2001:db8::1")), /only IPv4/);
  assert.throws(() => parse(`${service("digitalocean:cloud.env")}Address=203.0.113.8`), /only one/);

  const faults = (provider: string, bound: string) =>
    hooks
      .warnings(undefined, parse(service(`${provider}:cloud.env`, "203.0.113.9", `/bin/app ${bound}:80`)))
      .filter(({ isFault }) => isFault).length;

  assert.equal(
    [faults("aws", "203.0.113.9"), faults("aws", "203.0.113.90"), faults("hetzner", "203.0.113.9")],
    [1, 0, 0],
  );
});

test("the ingress takes a provider", async () => {
  const { text } = await renderArgument("caddy.service", [
    "address=203.0.113.9",
    "address_hook=aws:cloud.env",
  ]);
  assert.is(parse(text).flotilla.addressHook?.provider, "aws");
});

test("a Compose project takes a provider or a script", () => {
  const project = (hook: string, ...lines: string[]) =>
    convert({
      "compose.yaml": `${web(...lines)}x-flotilla: { address: 203.0.113.9, address_hook: "${hook}" }`,
      "cloud.env": secret,
    });

  for (const prefix of ["", "aws:"]) {
    const { text, reports } = project(`${prefix}cloud.env`);
    const unit = parseUnitWith("shop.service", text("shop.service"), [
      { ...files[0], name: "shop.cloud.env" },
    ]);
    assert.match(unit.text, `AddressHook=${prefix}shop.cloud.env\n`);
    assert.equal([reports, unit.warnings, text("shop.cloud.env")], [[], [], secret]);
  }

  assert.match(project("aws:other.env").reports.join(), "does not exist");
  assert.match(project("azure:cloud.env").reports.join(), "hetzner:FILE");
  assert.match(
    project("aws:cloud.env", 'ports: ["203.0.113.9:80:80"]').reports.join(),
    /^error .*gets no clients/,
  );
});

test("a Droplet gets only one Reserved IP", async () => {
  const names = [1, 2, 3, 4].map((number) => `app${number}.service`);
  await start(
    names.map((name, index) => [name, service("digitalocean:cloud.env", `203.0.113.${index + 1}`)]),
  );

  assert.equal(names.flatMap((name) => cluster.leader.view.homeOf(name) ?? []).sort(), ["m1", "m2", "m3"]);
  assert.match((await ready()).text, "a Droplet can have only one");
});

test("ready reports what the failover target learns from the provider", async () => {
  await start([["app.service", service("hetzner:cloud.env")]]);
  for (const isObstacle of [true, false]) {
    answerChecks(isObstacle);
    const { isReady, text } = await ready();
    assert.is(isReady, !isObstacle);
    assert.match(text, isObstacle ? /cannot start on .*the finding/ : /not checked on .*the finding/);
  }
});

test("ready looks for the interpreter of a user's script, and never runs it", async () => {
  await start([["app.service", service("cloud.env")]]);
  answerChecks(true);

  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async () => ({
      problems: new Map(),
      startMs: new Map(),
      answers: new Map([["program ruby", "missing"]]),
    });
  }

  const { text } = await ready();
  assert.match(text, "program ruby of app.service is missing");
  assert.not.match(text, "the finding");
});

test("the address of a replica set is checked on both standbys", async () => {
  const text = `${service("hetzner:cloud.env")}PrimaryHook=/bin/hook\nData=/srv/db\nPort=db:5432\n`;
  await start(instancesOf("db@.service").map((name) => [name, text]));
  answerChecks(true);

  const units = ["flotilla-primary@db.service"];
  const losses = new Map([["m1", { takeoverMs: 0, groups: [{ units, to: undefined, refusals: [] }] }]]);
  const { routing } = await inspectTargets(cluster.leader.view, cluster.leader.controllers, losses);
  assert.equal(
    routing(units)
      .map(({ machine }) => machine)
      .sort(),
    ["m2", "m3"],
  );
});

test.run();
