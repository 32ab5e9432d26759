import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { caddySites } from "../../src/features/proxy/decisions/caddy.ts";
import { pemFor } from "../features/proxy/pem.ts";
import { missing, skipFileIf } from "../needs.ts";
import { waitUntil } from "../tools/rig/process.ts";
import {
  caddy,
  cleanUp,
  cleanups,
  enterPrivateNetwork,
  startApplication,
  startProxy,
  temporaryDirectory,
} from "./caddy.ts";

skipFileIf(missing(caddy));
enterPrivateNetwork();
test.after.each(cleanUp);

const routes = ["http://a.test=a@.service", "http://b.test=b.service"];
const listOf = (...applications) => applications.map(({ address }) => address).join(" ");

test("a request that was sent is not delivered again, and does not take its instance out", async () => {
  const instances = [await startApplication("a"), await startApplication("a")];
  const { ask } = await startProxy({ routes }, { UPSTREAM_1: listOf(...instances) });
  for (let count = 1; count <= 10; count++) {
    assert.is(await ask("http://a.test/crash"), "502");
    assert.is(instances.flatMap(({ requests }) => requests).length, count);
  }

  assert.is(await ask("http://a.test/", { body: "form" }), "200 a form");
});

test("a request that could not be sent goes to another instance, with its body", async () => {
  const [up, down] = [await startApplication("a"), await startApplication("a")];
  const { ask } = await startProxy({ routes }, { UPSTREAM_1: listOf(up, down) });
  down.stop();

  for (const body of ["1", "2", "3", undefined, undefined]) {
    assert.is(await ask("http://a.test/", { body }), `200 a ${body ?? ""}`.trim());
  }

  assert.is(up.requests.length, 5);
});

test("a held request follows the reloads, and reaches the instance that comes back, once and unchanged", async () => {
  const [former, next] = [await startApplication("former"), await startApplication("next")];
  const other = await startApplication("other");
  const sitesOf = (...addresses) => ({ "http://x.test": [other.address], "http://x.test/api": addresses });

  const { ask, reload } = await startProxy(
    { routes, directives: ["uri replace old new"] },
    { UPSTREAM_1: former.address },
    { declared: sitesOf(former.address) },
  );

  await ask("http://x.test/api/old", { body: "0" });
  former.stop();

  const forged = { "Flotilla-Retry-Route": "http://x.test", "Flotilla-Retry-Since": "0" };

  const askBoth = (body, headers) =>
    ["http://x.test/api/old", "http://a.test/"].map((url) => ask(url, { body, headers }));

  const held = askBoth("1");
  await reload({}, sitesOf());
  held.push(...askBoth("2", forged));
  await reload({ UPSTREAM_2: other.address }, sitesOf());
  await reload({ UPSTREAM_1: next.address }, sitesOf(next.address));
  assert.equal(await Promise.all(held), ["200 next 1", "200 next 1", "200 next 2", "200 next 2"]);
  assert.equal([next.requests.length, other.requests.length], [4, 0]);

  const [direct] = former.requests;
  assert.not.match(Object.keys(direct.headers).join(), "flotilla");

  const retried = next.requests.filter(({ url }) => url === "/api/new");

  // Later versions of Caddy add themselves to Via for each step.
  const headersOf = ({ headers }) => ({ ...headers, via: undefined });
  assert.equal(retried.map(headersOf), [direct, direct].map(headersOf));
});

test("a held request is not delivered again if its instance closes the connection", async () => {
  const { address, requests } = await startApplication("a");
  const { ask, reload } = await startProxy({ routes }, {});
  const held = ask("http://a.test/crash");
  await reload({ UPSTREAM_1: address });
  assert.equal([await held, requests.length], ["502", 1]);
});

test("a request that is held in vain gets the site's error page", async () => {
  const down = await startApplication("a");
  const directives = ["handle_errors {", "respond sorry {err.status_code}", "}"];
  const { ask } = await startProxy({ routes, directives }, { UPSTREAM_1: down.address }, { retryMs: 100 });
  down.stop();
  assert.equal(await Promise.all([ask("http://a.test/"), ask("http://b.test/")]), ["502 sorry", "503 sorry"]);
});

test("an unknown host gets an error, and a host with TLS still redirects", async () => {
  const { address } = await startApplication("a");
  const settings = { routes: ["a.test=a.service", "http://b.test=a.service"], certificate: "site.pem" };
  const { ask } = await startProxy(
    settings,
    { UPSTREAM_1: address, UPSTREAM_2: address },
    { pem: await pemFor(["*.x.test", "a.test"]) },
  );
  assert.is(await ask("https://a.test/"), "200 a");
  assert.is(await ask("http://b.test/"), "200 a");
  assert.is(await ask("http://a.test/path"), "308 https://a.test/path");
  assert.match(await ask("http://c.test/"), /^404 ./);
  assert.match(await ask("https://c.x.test/"), /^404 ./);
  assert.match(await ask("https://a.test/", { headers: { host: "c.test" } }), /^404 ./);
});

test("declared routes are served beside the proxy's own, and the longest prefix wins", async () => {
  const [a, b, c] = [await startApplication("a"), await startApplication("b"), await startApplication("c")];
  const declared = {
    "x.test": [a.address],
    "x.test/api": [b.address],
    "x.test/api/v2": [c.address],
    "http://y.test/only": [b.address],
    "http://own.test": [b.address],
    "http://stopped.test": [],
  };

  const directives = ["respond /robots.txt none", "encode gzip"];
  const { ask } = await startProxy(
    { routes: ["http://own.test=a.service"], directives, certificate: "site.pem" },
    { UPSTREAM_1: a.address },
    { declared, pem: await pemFor(["x.test"]) },
  );

  const expected = {
    "https://x.test/": "200 a",
    "https://x.test/apiary": "200 a",
    "https://x.test/api": "200 b",
    "https://x.test/api/v1": "200 b",
    "https://x.test/api/v2/c": "200 c",
    "https://x.test/robots.txt": "200 none",
    "http://x.test/api": "308 https://x.test/api",
    "http://y.test/only/b": "200 b",
    "http://y.test/": "404 No service is routed to this address.",
    "http://own.test/": "200 a",
  };

  for (const [url, answer] of Object.entries(expected)) assert.is(await ask(url), answer, url);
  assert.is(c.requests[0].url, "/api/v2/c");
});

test("a proxy starts without routes, and obtains the certificate of a declared host", async () => {
  const empty = await startProxy({ directives: ["bind 127.0.0.1"] }, {});
  assert.match(await empty.ask("http://a.test/"), /^404 ./);

  const declared = { "a.test": [(await startApplication("a")).address] };
  const { ask } = await startProxy({}, {}, { declared });
  await waitUntil(30_000, "the handshake succeeds", () => ask("https://a.test/").then(Boolean, () => false));
  assert.is(await ask("https://a.test/"), "200 a");
  assert.is(await ask("http://a.test/"), "308 https://a.test/");
});

test("plain HTTP is redirected to port 443 if the host has it", () => {
  const site = (port) => ({ isSecure: true, host: "a.test", port, prefix: "" });
  assert.match(caddySites({ routes: [site(8443), site(443)] }, []), "redir https://{host}{uri} 308");
});

test("a tls directive does not apply to hosts without TLS", async () => {
  const declared = { "http://a.test": [(await startApplication("a")).address] };
  const directives = ["tls {", "protocols tls1.3", "}", "header X-Site yes"];
  const { ask } = await startProxy({ directives }, {}, { declared });
  assert.is(await ask("http://a.test/"), "200 a");
});

test("a route without a host name receives all other hosts", async () => {
  const { address } = await startApplication("a");
  const { ask } = await startProxy({ routes: ["http://=a.service"] }, { UPSTREAM_1: address });
  assert.is(await ask("http://c.test/"), "200 a");
});

test("X-Forwarded-For is accepted only from trusted proxies", async () => {
  const { address, requests } = await startApplication("a");
  const { ask } = await startProxy(
    { routes, trusted_proxies: ["127.0.0.2", "192.0.2.0/24"] },
    { UPSTREAM_1: address },
  );

  for (const localAddress of ["127.0.0.2", "127.0.0.3"]) {
    await ask("http://a.test/", { localAddress, headers: { "x-forwarded-for": "198.51.100.7" } });
  }

  assert.equal(
    requests.map(({ headers }) => headers["x-forwarded-for"]),
    ["198.51.100.7, 127.0.0.2", "127.0.0.3"],
  );
});

const readPage = (page: string): string =>
  readFileSync(new URL(`../../docs/${page}`, import.meta.url), "utf8");

/** The directives in the guide's block that contains `word`. */
function directivesOfGuide(word: string): string[] {
  const block = readPage("guides/ingress.md")
    .split("```")
    .find((text) => text.startsWith("toml") && text.includes(word));
  return block.match(/(?<=^ *").*(?=",$)/gm);
}

test("the guide's directives protect and close one host, and leave the others alone", async () => {
  const { address } = await startApplication("a");
  const [staging, closed, other] = ["staging", "www", "other"].map((name) => `http://${name}.example.org`);
  const declared = { [staging]: [address], [closed]: [address], [other]: [address], "http://down.test": [] };
  const directives = ["@staging", "@closed", "@down"].flatMap(directivesOfGuide);
  const { ask } = await startProxy({ directives }, {}, { declared, retryMs: 100 });

  assert.is(await ask(staging), "401");
  assert.is(await ask(staging, { auth: "admin:secret" }), "200 a");
  assert.is(await ask(closed), "503 <h1>We will be back at noon</h1>");
  assert.is(await ask(other), "200 a");
  assert.is(await ask("http://down.test"), "503 We will be back soon");
});

test("with the manual's directive, a visitor cannot forge the address that a CDN passes on", async () => {
  const [directive] = /request_header X-Forwarded-For [^"]+/.exec(readPage("reference/proxy.md"));
  const { address, requests } = await startApplication("a");

  const { ask } = await startProxy(
    { routes, trusted_proxies: ["127.0.0.2"], directives: [directive] },
    { UPSTREAM_1: address },
  );

  const headers = { "x-forwarded-for": "203.0.113.66, 198.51.100.7", "cf-connecting-ip": "198.51.100.7" };
  for (const localAddress of ["127.0.0.2", "127.0.0.3"]) {
    await ask("http://a.test/", { localAddress, headers });
  }

  assert.equal(
    requests.map((request) => request.headers["x-forwarded-for"]),
    ["198.51.100.7, 127.0.0.2", "127.0.0.3"],
  );
});

test("a site with TLS relays a challenge past a dead peer, and leaves other tokens to its application", async () => {
  const path = "/.well-known/acme-challenge";
  const peer = createServer(({ url, headers }, response) =>
    response.writeHead(url === `${path}/known` ? 200 : 308).end(`answer for ${headers.host}`),
  );
  await once(peer.listen(0, "127.0.0.1"), "listening");
  cleanups.push(() => peer.close());

  const { address, requests } = await startApplication("app");
  const { ask } = await startProxy(
    { certificate: "site.pem", routes: ["own.test=a.service"] },
    { UPSTREAM_1: address },
    {
      pem: await pemFor(["own.test", "declared.test"]),
      declared: { "declared.test": [address] },
      machine: { peers: ["127.0.0.1:1", `127.0.0.1:${peer.address().port}`] },
    },
  );

  for (const host of ["own.test", "declared.test"]) {
    assert.is(await ask(`https://${host}${path}/known`), `200 answer for ${host}`);
    assert.is(await ask(`https://${host}${path}/other`), "200 app");
    assert.is(await ask(`https://${host}${path}/known`, { body: "posted" }), "200 app posted");
    assert.is(await ask(`https://${host}/crash`), "502");
  }

  assert.is(requests.length, 6);
  assert.not.match(requests.flatMap(({ headers }) => Object.keys(headers)).join(), "flotilla");
});

test("a reload works after an upgrade has replaced Caddy's program", async () => {
  const program = `${temporaryDirectory()}/caddy`;
  copyFileSync(caddy, program);

  const [a, b] = [await startApplication("a"), await startApplication("b")];
  const { ask, reload } = await startProxy({ routes }, { UPSTREAM_1: a.address }, { program });

  // Another version may write a configuration that the running one rejects.
  rmSync(program);
  copyFileSync("/bin/false", program);
  await reload({ UPSTREAM_1: b.address });

  assert.is(await ask("http://a.test/"), "200 b");
});

test("a WebSocket survives the changes of another service, except with Caddy 2.6", async () => {
  const [a, b] = [await startApplication("a"), await startApplication("b")];
  const { ask, reload, upgrade } = await startProxy({ routes }, { UPSTREAM_1: "", UPSTREAM_2: b.address });
  const socket = await upgrade("http://b.test/");
  const received = Promise.race([once(socket, "data"), once(socket, "close")]);

  await reload({ UPSTREAM_1: a.address, UPSTREAM_2: b.address });
  assert.is(await ask("http://a.test/"), "200 a");

  socket.write("still open");
  const isOld = /^v?2\.6\./.test(execFileSync(caddy, ["version"], { encoding: "utf8" }));
  assert.is(String(await received) === "still open", !isOld);
});

test.run();
