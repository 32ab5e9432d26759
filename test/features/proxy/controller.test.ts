import { createPrivateKey, X509Certificate } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../src/api/contract/health.ts";
import { describeProblem } from "../../../src/api/contract/problem.ts";
import { cachedUnitView } from "../../../src/api/views/unit-cache.ts";
import { planRelease, requestRollout } from "../../../src/features/rollouts/requests.ts";
import { findTemplate } from "../../../src/template/find.ts";
import { renderTemplate } from "../../../src/template/render.ts";
import { parseTemplate } from "../../../src/template/template.ts";
import { describeError, FlotillaError } from "../../../src/util/error.ts";
import { leading } from "../../core/leader/leading.ts";
import { release050 } from "../../released/release.ts";
import { releasedFile } from "../../released/source.ts";
import { DAY_MS, pemFor } from "./pem.ts";

const template = await findTemplate("caddy.service");
const storedTemplate = parseTemplate("x.njk", releasedFile(release050, "templates/caddy.service.njk"));

const proxy = (settings = {}, pem = undefined) => ({
  ...renderTemplate(template, { ...settings, ...(pem !== undefined && { certificate: "site.pem" }) }),
  files: pem === undefined ? [] : [{ kind: "file", name: "site.pem", text: pem }],
});

const service = (name, port, route, version = 1) => ({
  name,
  text: `[Service]\nExecStart=/bin/app ${version}\n[X-Flotilla]\nPort=http:${port} admin:1${port}\nRoute=${route}\n`,
});

async function scene() {
  const cluster = await leading("m1");
  const { requests, machines, pass, leader } = cluster;
  const files = [];
  machines.m1.link.setUpstreams = async (_, text) => void files.push(text);

  let key = 0;

  const submit = async (...units) => {
    const results = await requests.submit(units, { desired: "launched", replace: true }, `submit-${++key}`);
    await pass(10_000);
    return results;
  };

  return {
    ...{ ...cluster, files, submit },
    refusal: (...units) => submit(...units).then(() => "accepted", describeError),
    /** Each site of the proxy's last file, with the ports that it sends requests to. */
    sites: () =>
      files
        .at(-1)
        .split("CADDY_SITES=")[1]
        .split(/(?=https?:\/\/\S* \{\n)/)
        .filter((site) => site.includes("reverse_proxy"))
        .map((site) => [site.split(" ")[0], ...(site.match(/(?<=\d:)\d+/g) ?? [])].join(" ")),
    problems: (nowMs = 0) =>
      findProblems(
        {
          leader: "here",
          members: [],
          machines: [],
          volumes: [],
          units: [cachedUnitView(leader, "ingress.service")],
        },
        nowMs,
      ).map((problem) => `${problem.kind}: ${describeProblem(problem)}`),
  };
}

test("more routes than the proxy can be started with are refused", async () => {
  const { submit, refusal, files } = await scene();
  const hosts = (count) => Array.from({ length: count }, (_, index) => `host-${index}.example.org`).join(" ");
  await submit(proxy(), service("a.service", 8001, hosts(250)));
  assert.match(files.at(-1), "host-249.example.org");
  assert.match(await refusal(service("a.service", 8001, hosts(500))), "the limit is 127 KiB");
});

test("proxies that would exceed the limits of Let's Encrypt cause a warning", async () => {
  const warningOf = async (machines, hosts, settings = {}) => {
    const { requests } = await leading(...Array.from({ length: machines }, (_, index) => `m${index + 1}`));
    await requests.submit([proxy(settings)], {}, "proxy");

    const [{ warnings }] = await requests.submit([service("a.service", 8000, hosts)], {}, "service");
    return warnings.map(({ message }) => message).find((message) => message.includes("Let's Encrypt"));
  };

  const hosts = (count, domain) =>
    Array.from({ length: count }, (_, index) => `h${index}.${domain}`).join(" ");

  assert.match(await warningOf(6, "a.test"), /each of 6 machines.* 5 a week for one host/);
  assert.match(await warningOf(3, hosts(17, "a.test")), "50 a week for the 17 hosts of a.test");
  assert.not.ok(await warningOf(5, hosts(10, "a.test")));
  assert.not.ok(await warningOf(3, hosts(17, "co.uk")));

  for (const settings of [
    { issuer: "internal" },
    { issuer: "https://ca.test" },
    { storage: "/srv/a" },
    { metadata: ["role=edge"] },
  ]) {
    assert.not.ok(await warningOf(6, "a.test", settings));
  }
});

test("hosts that have their certificates do not count towards the weekly limit", async () => {
  const { requests, leader } = await leading("m1", "m2", "m3");
  const hosts = (count) => Array.from({ length: count }, (_, index) => `h${index}.a.test`).join(" ");

  const limitsIn = (results) =>
    results.flatMap(({ warnings }) => warnings.flatMap(({ message }) => message.match(/\d+ hosts/) ?? []));

  const submit = async (...units) => limitsIn(await requests.submit(units, { replace: true }, units[0].text));
  const plan = async (unit) => limitsIn((await planRelease(leader, [unit], false)).units);

  assert.equal(await submit(service("a.service", 8000, hosts(17)), proxy()), ["17 hosts"]);
  assert.equal(await submit(service("a.service", 8000, hosts(18))), []);
  assert.equal(await submit(proxy({ directives: ["encode gzip"] })), []);
  assert.equal(await plan(service("a.service", 8000, hosts(19))), []);
  assert.equal(await plan(service("a.service", 8000, hosts(38))), ["20 hosts"]);
});

test("the proxy follows the routes of services that come, change and go", async () => {
  const { submit, sites, requests, pass } = await scene();
  const [early] = await submit(service("a.service", 8000, "a.test"));
  assert.match(early.warnings[0].message, "no proxy serves Route=");

  await submit(proxy());
  assert.equal(sites(), ["https://a.test 8000"]);

  const results = await submit(
    ...[1, 2].map((number) => service(`b@${number}.service`, "808%i", "a.test/b http://%i.b.test=admin")),
  );
  assert.equal(results[0].warnings, []);
  assert.equal(sites(), ["https://a.test 8081 8082 8000", "http://1.b.test 18081", "http://2.b.test 18082"]);

  await requests.destroy(["b@1.service", "b@2.service"], "destroy");
  await pass(1_000);
  assert.equal(sites(), ["https://a.test 8000"]);

  await submit(service("a.service", 8000, ""));
  assert.equal(sites(), []);
});

test("a template without instances keeps its routes, except those that name an instance", async () => {
  const { submit, refusal, sites, requests, pass } = await scene();
  const routes = "a.test a%i.b.test";
  await requests.submit([service("a@.service", "808%i", routes)], { replace: true }, "template");
  await submit(proxy(), service("a@1.service", "808%i", "c.test"));
  assert.equal(sites(), ["https://c.test 8081"]);

  await requests.destroy(["a@1.service"], "scale");
  await pass(3_000);
  assert.equal(sites(), ["https://a.test"]);
  assert.match(await refusal(service("b.service", 8000, "a.test")), "already routed to a@.service");
});

test("a successor gets the requests when its predecessor goes, and never while it is down", async () => {
  const { submit, refusal, sites, requests, machines, pass } = await scene();
  const successor = (version) => service("a.service", 8001, "a.test", version);
  await submit(proxy(), service("b.service", 8000, "a.test"));
  await submit({ ...successor(1), routesOf: ["b.service"] });
  assert.equal(sites(), ["https://a.test 8000"]);

  machines.m1.become("b.service", "failed");
  await pass(3_000);
  assert.equal(sites(), ["https://a.test 8001"]);

  machines.m1.become("b.service", "active");
  machines.m1.become("a.service", "failed");
  await pass(3_000);
  assert.equal(sites(), ["https://a.test 8000"]);
  assert.is(await refusal(successor(2)), "accepted");
  assert.match(await refusal(service("c.service", 8002, "a.test")), "already routed");

  await requests.destroy(["b.service"], "prune");
  await pass(3_000);
  assert.equal(sites(), ["https://a.test 8001"]);
});

test("a rollout can take over the route of a predecessor", async () => {
  const { submit, requests, pass, replica } = await scene();
  await submit(service("a.service", 8000, "a.test"), service("b.service", 8001, "b.test"));

  const merged = service("b.service", 8001, "a.test b.test");
  await requestRollout(requests, { units: [{ ...merged, routesOf: ["a.service"] }] }, "merge");
  await pass(30_000);
  assert.is(replica.state.units.get("b.service").text, merged.text);
});

test("while a route changes its scheme, all instances serve both", async () => {
  const { submit, sites } = await scene();
  const instance = (number, route) => service(`a@${number}.service`, "808%i", route);
  await submit(proxy(), instance(1, "a.test"), instance(2, "a.test"));
  await submit(instance(1, "http://a.test"));
  assert.equal(sites(), ["http://a.test 8081 8082", "https://a.test 8081 8082"]);
});

test("a proxy does not collect routes if it is told not to, or if it uses other ports", async () => {
  for (const settings of [
    { routes: ["b.test=b.service"], collect: false },
    { routes: ["http://b.test:8080=b.service"] },
  ]) {
    const { submit, sites } = await scene();
    await submit(proxy(settings), service("a.service", 8000, "a.test"));
    assert.equal(sites(), []);
  }
});

test("a route that another service has is refused", async () => {
  const { submit, refusal, replica } = await scene();
  await submit(service("a.service", 8000, "a.test/api"));

  assert.match(
    await refusal(service("b.service", 8001, "http://A.test/API/")),
    "a.test/api is already routed to a.service",
  );
  assert.match(
    await refusal(service("b.service", 8001, "b.test"), service("c.service", 8002, "b.test")),
    "routed to b.service",
  );
  assert.match(
    await refusal(service("b.service", 8001, "http://a.test")),
    "a.service serves a.test with TLS",
  );
  assert.equal([...replica.state.units.keys()], ["a.service"]);
  assert.is(
    await refusal(service("b.service", 8001, "a.test/api"), service("a.service", 8000, "a.test")),
    "accepted",
  );
});

test("every Punycode label of a route must be valid", async () => {
  const { refusal } = await scene();
  for (const host of ["xn--0.test", "xn--bcher-kva.xn--0.test", "xn--99999999999a.test"]) {
    assert.match(await refusal(service("a.service", 8000, host)), "not valid Punycode");
  }

  for (const host of ["xn--bcher-kva.test", "axn--0.test"]) {
    assert.is(await refusal(service("a.service", 8000, host)), "accepted");
  }
});

test("a host in the proxy's routes belongs to its service, and can move into the service's unit file", async () => {
  const { submit, refusal, sites } = await scene();
  await submit(proxy({ routes: ["a.test=a.service"] }));

  const taken = "b.service declares a.test, which ingress.service routes to a.service";
  assert.match(await refusal(service("b.service", 8001, "a.test/b")), taken);

  await submit(service("a.service", 8000, "a.test"));
  assert.equal(sites(), []);

  await submit(proxy(), service("b.service", 8001, "a.test/b"));
  assert.equal(sites(), ["https://a.test 8001 8000"]);
  assert.match(await refusal(proxy({ routes: ["a.test=a.service"] })), taken);
});

test("a proxy of release 0.5.0 gets the file that it knows", async () => {
  const { submit, files } = await scene();

  const { text } = renderTemplate(storedTemplate, { routes: ["a.test=a.service"] });
  await submit({ name: "ingress.service", text }, service("a.service", 8000, "b.test"));
  assert.match(files.at(-1), /^UPSTREAM_1="\S+:8000"\n$/);
});

test("an instance that is down is not listed, although no other runs", async () => {
  const { submit, files, machines, pass } = await scene();
  const older = {
    name: "ingress.service",
    text: "[Service]\nExecStart=/bin/proxy\n[X-Flotilla]\nUpstream=A=a.service\n",
  };

  await submit(older, service("a.service", 8000, ""));
  assert.match(files.at(-1), /^A="\S+:8000"\n$/);

  machines.m1.become("a.service", "failed");
  await pass(1_000);
  assert.is(files.at(-1), 'A=""\n');
});

test("a single instance stays listed during its release", async () => {
  const { submit, files, requests, machines, pass, clock } = await scene();
  await submit(proxy(), service("a.service", 8000, "a.test"));

  const { link, become } = machines.m1;
  const { restart } = link;
  link.restart = async (unit) => {
    become(unit, "deactivating");
    await new Promise((resolve) => clock.after(5_000, resolve));
    return restart(unit);
  };

  files.length = 0;
  await requestRollout(requests, { units: [service("a.service", 8000, "a.test", 2)] }, "same port");
  await pass(30_000);
  assert.equal(files, []);

  await submit(service("a.service", 8000, "a.test", 3));
  assert.equal(files, []);
});

test("a proxy that fails to reload is a problem until it succeeds", async () => {
  const { submit, machines, problems, pass } = await scene();
  await submit(proxy());
  assert.equal(problems(), []);

  machines.m1.link.setUpstreams = () =>
    Promise.reject(new FlotillaError("reload-failed", "port 443 is in use"));

  await submit(service("a.service", 8000, "a.test"));
  assert.match(
    problems().join(),
    /^proxy-outdated: ingress.service cannot load its current routes on .*flotillactl restart ingress.service/,
  );

  machines.m1.link.setUpstreams = async () => {};
  await pass(60_000);
  assert.equal(problems(), []);
});

// The leader's clock begins at 0.
const valid = (...hosts) => pemFor(hosts, -DAY_MS);

test("a certificate that clients would reject is refused", async () => {
  const { submit, refusal, replica } = await scene();
  const routes = ["a.test=a.service", "http://plain.test=a.service"];
  const [good, other] = [await valid("a.test", "*.b.test", "192.0.2.1"), await valid("c.test")];
  const [key, certificate] = good.split(/(?=-----BEGIN CERT)/);

  const cases = [
    [await pemFor(["a.test"], -100 * DAY_MS), "site.pem expired at 1969-12-22"],
    [await pemFor(["a.test"], DAY_MS), "is not valid before 1970-01-02"],
    [other, "is not valid for a.test, a host of ingress.service"],
    [other.split(/(?=-----BEGIN CERT)/)[0] + certificate, "does not match the key"],
    [certificate, "has no readable key"],
    [key, "is missing or unreadable"],
  ];

  for (const [pem, message] of cases) assert.match(await refusal(proxy({ routes }, pem)), message);
  assert.is(replica.state.units.size, 0);

  await submit(
    proxy({ routes }, certificate + key),
    service("b.service", 8001, "www.b.test 192.0.2.1 http://d.test"),
  );

  assert.match(
    await refusal(service("c.service", 8002, "c.test")),
    "not valid for c.test, a host of c.service",
  );
  assert.match(
    await refusal(proxy({ routes }, await valid("a.test"))),
    "not valid for www.b.test, a host of b.service",
  );
});

test("the expiry of a certificate is reported, and blocks neither other changes nor a rollback", async () => {
  const { submit, problems, requests, pass, replica, leader } = await scene();
  const brief = await pemFor(["a.test"], 15_000 - 200 * DAY_MS, 200);
  await submit(proxy({}, brief));
  assert.equal(problems(-31 * DAY_MS), []);
  assert.match(
    problems(-29 * DAY_MS).join(),
    /^certificate-expiring: .* expires on 1970-01-01: replace site.pem/,
  );
  assert.match(problems(16_000).join(), /^certificate-expired: /);

  await pass(10_000);
  await submit(proxy({ directives: ["encode gzip"] }, brief));
  await requestRollout(requests, { units: [proxy({}, await pemFor(["a.test"], -DAY_MS, 6))] }, "renew");
  await pass(2_000);
  assert.equal(problems(), [], "a short-lived certificate is not reported from its beginning");

  await leader.rollouts.cancel("ingress.service", "cancel");
  await pass(30_000);
  assert.is(replica.state.units.get("ingress.service").files[0].text, brief);
});

test("all proxies with the internal issuer get the same CA, and others get none", async () => {
  const { machines, start, pass, replica } = await leading("m1", "m2", "m3");
  const received = new Map();
  for (const [id, { link }] of Object.entries(machines)) {
    link.setUpstreams = async (_unit, _text, authority) => void (authority && received.set(id, authority));
  }

  await start({ "ingress.service": proxy().text });
  assert.is(received.size, 0);

  await start({ "ingress.service": proxy({ issuer: "internal" }).text });

  // Keys are generated in real time.
  for (let tries = 0; received.size < 3 && tries < 600; tries++) {
    await Promise.all([pass(10), new Promise((resolve) => setTimeout(resolve, 100))]);
  }

  const pem = replica.state.proxyAuthority;
  assert.equal([...received.values()], [pem, pem, pem]);
  assert.ok(new X509Certificate(pem).checkPrivateKey(createPrivateKey(pem)));
});

test.run();
