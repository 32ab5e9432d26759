import "../../features.ts";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { addressDirectory, type Provider, providers } from "../../../src/features/addresses/options.ts";
import { providerScript } from "../../../src/features/addresses/scripts.ts";
import { missing, testUnless } from "../../needs.ts";
import { ec2Error, MockCloud, settingsFor, token } from "../fixtures/mock-cloud.ts";

let cloud: MockCloud;
let port: number;
let settings: string;
let directory: string;

test.before.each(async () => {
  cloud = new MockCloud();
  cloud.holder = 1;
  port = await cloud.listen();
  settings = settingsFor(port);
  directory = mkdtempSync(`${tmpdir()}/flotilla-provider-`);
  writeFileSync(`${directory}/instance-id`, "2\n");
});

test.after.each(() => {
  cloud.close();
  rmSync(directory, { recursive: true });
});

/** Runs a hook on server 2 with the real clients. Only pauses advance its clock, and `ip` changes nothing. */
async function run(provider: Provider, verb: string, address = "203.0.113.9"): Promise<string> {
  const script = [
    'unset SECONDS; sleep() { echo "$1" >>~/pauses; SECONDS=$((SECONDS + $1)); }; ip() { echo "$*" >>~/ip; }',
    // Not even a broken hook may reach AWS.
    `aws() { /usr/bin/aws --endpoint-url http://127.0.0.1:${port} "$@"; }`,
    providerScript(provider).replace(
      new RegExp(`/var/lib/cloud/data|/sys/class/dmi/id|${addressDirectory}`, "g"),
      directory,
    ),
  ];

  const child = spawn("bash", ["--norc", "-c", script.join("\n"), "hook", verb, address, "lo"], {
    env: { PATH: process.env["PATH"], HOME: directory, AWS_EC2_METADATA_DISABLED: "true" },
    detached: true,
  });

  let commandLines = "";
  cloud.onRequest = () => {
    commandLines ||= execFileSync("ps", ["-ww", "-o", "args", "-s", `${child.pid}`], { encoding: "utf8" });
  };

  child.stdin.end(settings);

  const [stdout, stderr, [status]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "exit"),
  ]);
  assert.is(stderr, "");
  assert.not.match(stdout + commandLines, token);
  return `${status} ${stdout}`.trim();
}

const withCurl = testUnless(missing("curl", "jq", "ps"));
const withAws = testUnless(missing("/usr/bin/aws", "ps"));

for (const provider of providers) {
  (provider === "aws" ? withAws : withCurl)(
    `${provider}: a check moves nothing, and finds what would stop a move`,
    async () => {
      cloud.secondaryAddresses.push("10.0.0.20");
      assert.is(await run(provider, "check"), "0");
      assert.match(await run(provider, "check", "203.0.113.8"), /^1 203.0.113.8 is not a/);

      cloud.serverRegion = "far";
      assert.match(await run(provider, "check"), /is in far|check AWS_REGION/);

      cloud.serverRegion = "near";
      cloud.access = "read";
      assert.match(await run(provider, "check"), /^1 .*(HTTP 403|UnauthorizedOperation)/);

      cloud.access = "none";
      assert.match(await run(provider, "check"), /^1 .*unknown token \[secret\]/);
      assert.equal(cloud.moves, []);
    },
  );
}

for (const [provider, vendor, lockStatus] of [
  ["hetzner", "Hetzner", 423],
  ["digitalocean", "DigitalOcean", 422],
] as const) {
  withCurl(`${provider}: a move outlasts a rate limit, an outage, a lock and a failed action`, async () => {
    cloud.refusals = [
      [429, {}, { "Retry-After": "7" }],
      [502, "<html>"],
      [lockStatus, {}],
    ];

    cloud.failingMoves = 1;
    assert.match(await run(provider, "assign"), /^0 the provider now routes/);
    assert.match(readFileSync(`${directory}/pauses`, "utf8"), /^7\n/);
    assert.is(await run(provider, "assign"), "0");
    assert.equal([cloud.holder, cloud.moves], [2, [2, 2]]);
  });

  withCurl(`${provider}: a pending move of the former holder is awaited and undone`, async () => {
    Object.assign(cloud, { holder: 2, pending: 1 });
    assert.match(await run(provider, "assign"), /^0/);
    assert.equal([cloud.holder, cloud.moves], [2, [2]]);
  });

  withCurl(`${provider}: the firmware's ID comes before that of cloud-init`, async () => {
    writeFileSync(`${directory}/instance-id`, "iid-datasource-none\n");
    assert.match(await run(provider, "check"), /^1 neither the firmware/);

    writeFileSync(`${directory}/sys_vendor`, `${vendor}\n`);
    writeFileSync(`${directory}/product_serial`, "9\n");
    assert.match(await run(provider, "check"), /^1 \w+ 9 is not in the token's/);
  });
}

withCurl("hetzner: an address is unassigned first, but only if the API demands it", async () => {
  cloud.refusals = [
    [422, { error: { code: "invalid_input" } }],
    [400, {}],
  ];

  assert.match(await run("hetzner", "assign"), /^1 .*HTTP 400/);
  assert.is(cloud.holder, 1);

  cloud.needsUnassign = true;
  assert.match(await run("hetzner", "assign"), /^0 the provider now routes/);
  assert.equal([cloud.holder, cloud.moves], [2, [2]]);
});

withCurl("a move that never happens fails, with the last reason", async () => {
  cloud.refusals = [[429, {}, { "Retry-After": "40" }]];
  cloud.failingMoves = Number.POSITIVE_INFINITY;
  assert.match(await run("hetzner", "assign"), /^1 the provider accepted the request, but/);

  cloud.close();
  assert.match(await run("hetzner", "check"), /^1 cannot reach the API: curl: \(7\)/);
});

withCurl("the secret may have comments, quotes and CRLF, and a malformed line is not shown", async () => {
  settings += `\n\n# new\r\nHCLOUD_TOKEN=old\nexport HCLOUD_TOKEN="${token}" # today\r\n`;
  assert.is(await run("hetzner", "check"), "0");

  settings += "HCLOUD_TOKEN=\n";
  assert.is(await run("hetzner", "check"), "1 the secret does not set HCLOUD_TOKEN");

  settings += token;
  assert.is(await run("hetzner", "check"), "1 line 16 of the secret is not NAME=VALUE");
});

withCurl("hetzner: an IPv6 address is found by its network", async () => {
  cloud.ip = "2001:db8:1::/64";
  assert.match(await run("hetzner", "check", "2001:db8:1:1::1"), /^1 .* is not a Floating IP/);

  for (const address of ["2001:db8:1::5", "2001:db8:1:0:1:2:3:4"]) {
    assert.match(await run("hetzner", "check", address), /^1 server 2 needs a Primary IP/);
  }
});

withCurl("digitalocean: another Reserved IP of the Droplet is reported", async () => {
  cloud.otherHolder = 2;
  for (const verb of ["check", "assign"]) {
    assert.match(await run("digitalocean", verb), /^1 .*unassign 203.0.113.90$/);
  }
});

withAws("aws: a move outlasts a rate limit, and leaves the machine its own public address", async () => {
  assert.match(await run("aws", "check"), /^0 ec2:AssignPrivateIpAddresses has no dry run/);
  cloud.refusals = [ec2Error(503, "RequestLimitExceeded")];
  assert.match(await run("aws", "assign"), /^0 the provider now routes/);
  assert.is(await run("aws", "assign"), "0");
  assert.equal([cloud.moves, cloud.secondaryAddresses], [[2], ["10.0.0.20"]]);
  assert.match(readFileSync(`${directory}/ip`, "utf8"), "addr add 10.0.0.20/32 dev lo");
});

test.run();
