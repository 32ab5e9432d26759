import { spawnSync } from "node:child_process";
import { once } from "node:events";
import * as https from "node:https";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import { type Clock, systemClock } from "../../../src/util/clock.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { FakeCluster } from "../../cli/fake-cluster.ts";
import { missing, testUnless } from "../../needs.ts";

const refusal = (code: string) => ({ status: 503, body: { error: { code, message: code, hint: "wait" } } });

async function withCluster(use: (cluster: FakeCluster, client: Client) => Promise<void>): Promise<void> {
  const cluster = await FakeCluster.start();
  const path = cluster.endpoint.slice("unix://".length);
  try {
    await use(cluster, createClient({ endpoint: { kind: "unix", path }, clock: systemClock }));
  } finally {
    await cluster.stop();
  }
}

async function codeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work;
    return "none";
  } catch (error) {
    return error instanceof FlotillaError ? error.code : String(error);
  }
}

const unit = { name: "a.service", text: "[Service]\nExecStart=/bin/true\n" };

test("a change that got no answer is sent again under the same key", () =>
  withCluster(async (cluster, client) => {
    cluster.outages.push("hang-up", refusal("not-leader"), refusal("no-leader"));
    const answer = await client.submit({ units: [unit] });
    assert.equal(answer.units, [{ name: "a.service", outcome: "created", warnings: [] }]);
    assert.is(cluster.requests.length, 4);
    assert.is(new Set(cluster.requests.map(({ key }) => key)).size, 1);
  }));

test("more units than one request may have are submitted in several", () =>
  withCluster(async (cluster, client) => {
    const units = Array.from({ length: 1_001 }, (_, n) => ({ ...unit, name: `a${n}.service` }));
    assert.is((await client.submit({ units })).units.length, 1_001);
    assert.is(cluster.requests.length, 2);
  }));

test("a member that is gone, or has no leader: the next one is asked, under the same key", async () => {
  await withCluster(async (cluster) => {
    const path = cluster.endpoint.slice("unix://".length);
    const gone = { kind: "unix", path: `${path}.gone` } as const;
    const client = createClient({ endpoint: gone, others: [{ kind: "unix", path }], clock: systemClock });
    assert.is((await client.submit({ units: [unit] })).units.length, 1);
    assert.is((await client.units()).units.length, 1);

    cluster.outages.push(refusal("no-leader"));
    await client.submit({ units: [unit] });

    const keys = cluster.requests.flatMap(({ key }) => key ?? []);
    assert.equal([keys.length, new Set(keys).size], [3, 2]);

    const nobody = createClient({ endpoint: gone, others: [gone], clock: systemClock });
    assert.is(await codeOf(nobody.units()), "endpoint-unreachable");

    cluster.outages.push(...Array.from({ length: 20 }, () => refusal("no-leader")));
    const leaderless = { endpoint: gone, others: [{ kind: "unix", path } as const, gone], retryForMs: 300 };
    const lost = createClient({ ...leaderless, clock: systemClock });
    assert.is(await codeOf(lost.units()), "no-leader");
  });
});

test("a caller may be more patient than usual while no leader stays", async () => {
  await withCluster(async (cluster) => {
    let now = 0;
    const clock: Clock = {
      ...systemClock,
      now: () => now,
      after: (ms, call) => {
        now += ms;
        return systemClock.after(0, call);
      },
    };

    const endpoint = { kind: "unix", path: cluster.endpoint.slice("unix://".length) } as const;
    const outage = Array.from({ length: 20 }, () => refusal("not-leader"));
    cluster.outages.push(...outage);
    assert.is(await codeOf(createClient({ endpoint, clock }).units()), "not-leader");
    assert.ok(now <= 6_000 && cluster.outages.length > 0);

    cluster.outages.splice(0, Infinity, ...outage);
    assert.equal((await createClient({ endpoint, clock, retryForMs: 30_000 }).units()).units, []);
  });
});

test("two changes have two keys, a read has none", () =>
  withCluster(async (cluster, client) => {
    await client.submit({ units: [unit] });
    await client.submit({ units: [unit] });
    await client.units();

    const keys = cluster.requests.map(({ key }) => key);
    assert.is.not(keys[0], keys[1]);
    assert.is(keys[2], undefined);
  }));

test("a refusal keeps its code, message and hint, and is not repeated", () =>
  withCluster(async (cluster, client) => {
    cluster.outages.push(refusal("unit-invalid"));
    const error: unknown = await client.submit({ units: [unit] }).catch((error) => error);
    assert.ok(error instanceof FlotillaError);
    assert.equal([error.code, error.message, error.hint], ["unit-invalid", "unit-invalid", "wait"]);
    assert.is(cluster.requests.length, 1);
  }));

test("what a leader of an older version does not have is said to be that", () =>
  withCluster(async (cluster, client) => {
    const message = "no such resource: POST /v1/restart";
    cluster.outages.push({ status: 404, body: { error: { code: "not-found", message } } });

    const error: FlotillaError = await client.restart({ names: ["a.service"] }).then(
      () => assert.unreachable(),
      (error) => error,
    );
    assert.is(error.code, "version-too-old");
    assert.match(error.message, "does not support this request: no such resource: POST /v1/restart");
  }));

test("a long poll answers at the change", () =>
  withCluster(async (cluster, client) => {
    const { revision } = await client.units();
    const poll = client.units({ after: revision, waitSeconds: 10 });
    setTimeout(() => cluster.change(), 30);
    assert.is((await poll).revision, revision + 1);
  }));

test("more names than fit into a URL are asked for as all of them", () =>
  withCluster(async (_, client) => {
    await client.submit({ units: [unit, { ...unit, name: "b.service" }] });

    const names = [
      "b.service",
      ...Array.from({ length: 1000 }, (_, index) => `some-instance@${index}.service`),
    ];

    const { units } = await client.units({ names });
    assert.equal(
      units.map(({ name }) => name),
      ["b.service"],
    );
  }));

test("an answer that is no JSON, or no answer of flotillad", () =>
  withCluster(async (cluster, client) => {
    cluster.outages.push({ status: 200, body: "<html>" }, { status: 404, body: "<html>" });
    assert.is(await codeOf(client.call("GET /v1/members")), "answer-malformed");
    assert.is(await codeOf(client.call("GET /v1/members")), "answer-malformed");
  }));

test("nobody there is told at once; a Ctrl-C ends a poll", async () => {
  const nobody = createClient({ endpoint: { kind: "unix", path: "/nonexistent.sock" }, clock: systemClock });
  assert.is(await codeOf(nobody.units()), "endpoint-unreachable");

  await withCluster(async (cluster) => {
    const interruption = new AbortController();
    const path = cluster.endpoint.slice("unix://".length);
    const { signal } = interruption;
    const client = createClient({ endpoint: { kind: "unix", path }, clock: systemClock, signal });
    const { revision } = await client.units();

    setTimeout(() => interruption.abort(), 30);
    assert.is(await codeOf(client.units({ after: revision, waitSeconds: 10 })), "interrupted");
  });
});

/** A certificate that vouches for itself, for both ends on 127.0.0.1. */
function makeIdentity(): { cert: string; key: string } {
  const args = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=flotilla";
  const out = "-addext subjectAltName=IP:127.0.0.1 -keyout - -out -";
  const { status, stdout } = spawnSync("openssl", `${args} ${out}`.split(" "), { encoding: "utf8" });
  assert.is(status, 0);

  const [key = "", cert = ""] = stdout.split(/(?=-----BEGIN CERTIFICATE)/);
  return { cert, key };
}

testUnless(missing("openssl"))(
  "mutual TLS: both sides are checked, and a refusal is told as one, at once",
  async () => {
    const { cert, key } = makeIdentity();
    const tls = { cert, key, ca: cert };
    const server = https.createServer(
      { ...tls, requestCert: true, rejectUnauthorized: true },
      (_, response) => {
        response.end('{"members":[]}');
      },
    );

    server.listen(0, "127.0.0.1");
    await once(server, "listening");

    const address = server.address();
    const port = typeof address === "object" && address !== null ? address.port : 0;

    const connect = (part: Partial<typeof tls>) =>
      createClient({ endpoint: { kind: "https", host: "127.0.0.1", port, tls: part }, clock: systemClock });

    try {
      assert.equal(await connect(tls).call("GET /v1/members"), { members: [] });
      let attempts = 0;
      server.on("connection", () => attempts++);
      assert.is(await codeOf(connect({ cert, key }).call("GET /v1/members")), "endpoint-untrusted");
      assert.is(await codeOf(connect({ ca: cert }).call("GET /v1/members")), "endpoint-untrusted");
      assert.is(attempts, 2, "a refusal is not retried");

      const good = { kind: "https", host: "127.0.0.1", port, tls } as const;
      const bad = { ...good, tls: { cert, key } };
      const ask = (next: typeof bad) =>
        createClient({ endpoint: bad, others: [next], clock: systemClock }).call("GET /v1/members");

      assert.is(await codeOf(ask({ ...bad })), "endpoint-untrusted");
      assert.is(attempts, 4, "each member is tried once");
      assert.equal(await ask(good), { members: [] });
    } finally {
      server.close();
      server.closeAllConnections();
    }
  },
);

test.run();
