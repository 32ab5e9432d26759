import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { filesDirectory } from "../../../src/core/lease/paths.ts";
import { firewallScript } from "../../../src/features/firewall/scripts.ts";
import { shellScript } from "../../../src/util/shell-script.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-`);
test.after(() => rmSync(directory, { recursive: true }));

test("incomplete input replaces neither the firewall's script nor its settings", () => {
  const script = shellScript("features/firewall/scripts/firewall-start.sh").replace(
    "/run/flotilla-firewall",
    directory,
  );

  const start = (settings, input) =>
    spawnSync("sh", ["-c", `systemctl() { :; }\n${script}`, "sh", settings, "5"], { input }).status;

  assert.equal([start("first", "whole"), start("late", ""), start("cut", "wh")], [0, 1, 1]);
  assert.is(readFileSync(`${directory}/firewall.sh`, "utf8"), "whole");
  assert.is(readFileSync(`${directory}/settings`, "utf8"), "first\n");
});

/** Podman 6 fails for `index .Labels` in a listing. The others record what they are given. */
const standIns = `podman() {
  case $* in
    ps*.Labels*) return 125 ;;
    ps*) echo 1 2 ;;
    network*) echo 'shop_default podman1 false 10.89.0.0/24'; echo 'shop_app.replicas podman2 false 10.89.1.0/24' ;;
    *) echo '1 shop-db.service shop_default 10.89.0.2 61000:80/tcp'; echo '2 foreign.service shop_default 10.89.0.3 61000:81/tcp' ;;
  esac
}
nft() { [ -n "$HAS_NFT" ] && case $1 in -f) cat >&3 ;; --version) echo 'nftables v1.0.6' ;; esac; }
ip() { [ "$2" != rule ] || echo "$*" >&3; }
systemctl() { return 3; }
getent() { [ -n "$HAS_DNS" ] && echo "192.0.2.7 STREAM $2"; }
exec 3>&1`;

function scriptOfMachine(name, settings) {
  const [files, run] = [`${directory}/${name}`, `${directory}/${name}/run`];
  for (const path of [run, `${files}/shop-db.service`]) mkdirSync(path, { recursive: true });
  writeFileSync(`${files}/shop-db.service/shop-db.container`, "");
  writeFileSync(
    `${files}/shop-db.service/flotilla-rules.list`,
    "network shop_default\nrouted 8081 198.51.100.0/24\n",
  );
  if (settings) writeFileSync(`${run}/settings`, settings);

  return firewallScript.replaceAll(filesDirectory, files).replace("/run/flotilla-firewall", run);
}

function protect(name, settings, HAS_NFT, HAS_DNS = "") {
  const script = scriptOfMachine(name, settings);
  const options = { encoding: "utf8", env: { PATH: process.env["PATH"], HAS_NFT, HAS_DNS } };
  const { status, stdout, stderr } = spawnSync(
    "bash",
    ["--norc", "-c", `${standIns}\n${script}`, "bash", "protect", "192.0.2.9"],
    options,
  );
  assert.equal([status, stderr], [0, ""]);
  return stdout;
}

test("private ports and links lead to the cluster's containers, also with Podman 6", () => {
  const links = [
    "169.254.64.1 5432 shop-db.service 192.0.2.1 62000",
    "169.254.64.2 6379 shop-cache.service 192.0.2.2 63000",
  ];
  const settings = `\n\n61000\n192.0.2.1 192.0.2.2\nprivate 61000 62000\n${links.map((one) => `link shop_app.replicas ${one}\n`).join("")}`;
  const rules = protect("links", settings, "yes");

  for (const rule of [
    "ip saddr { 192.0.2.1,192.0.2.2 } fib daddr type local tcp dport 61000 dnat to 10.89.0.2:80\n",
    "tcp dport 62000 dnat to 10.89.0.2:5432\n",
    'iifname "podman2" ip daddr 169.254.64.1 tcp dport 5432 dnat to 10.89.0.2:5432\n',
    'iifname "podman2" ip daddr 169.254.64.2 tcp dport 6379 dnat to 192.0.2.2:63000\n',
    'iifname "podman*" tcp dport { 61000,62000 } drop\n',
  ]) {
    assert.match(rules, rule);
  }

  assert.not.match(rules, /10\.89\.0\.3|192\.0\.2\.9/);
});

test("a unit is protected before the leader has sent any settings", () => {
  const rules = protect("boot", undefined, "yes");
  assert.match(rules, / ip saddr 192.0.2.9 accept\ntcp dport 8081 ip saddr 198.51.100.0\/24 accept\ndrop/);
  assert.match(rules, 'oifname "podman1" drop');
});

test("a machine that is known by its name stays admitted while DNS fails", () => {
  for (const hasDns of ["yes", ""]) {
    const rules = protect("names", "\n\n61000\nm1.example 192.0.2.1\n", "yes", hasDns);
    assert.match(rules, " ip saddr 192.0.2.7 accept\n");
  }
});

test("without nft, routing rules keep a routed port from answering", () => {
  assert.match(
    protect("bare", undefined, ""),
    /to 192.0.2.9 goto 76\n.*sport 8081 goto 76\n-4 rule add .* sport 8081 prohibit/,
  );
});

/** Makes these calls while another process has the lock. Returns the status of each, and how many of them wrote rules. */
async function callTogether(name, calls, changes = "") {
  const script = scriptOfMachine(
    name,
    "\n\n\n192.0.2.1\nlink shop_app.replicas 169.254.64.1 80 a.service 192.0.2.1 62000\n",
  );
  const holder = spawn("flock", [`${directory}/${name}/run/lock`, "sh", "-c", "echo; cat"]);
  await once(holder.stdout, "data");

  const announced = 'flock() { echo >&2; command flock "$@"; }';
  const callers = calls.map((call) =>
    spawn(
      "bash",
      ["--norc", "-c", [standIns, announced, changes, script].join("\n"), "bash", ...call.split(" ")],
      {
        env: { PATH: process.env["PATH"], HAS_NFT: "yes", HAS_DNS: "" },
      },
    ),
  );
  const ends = callers.map((caller) => Promise.all([text(caller.stdout), once(caller, "close")]));
  await Promise.all(callers.map(({ stderr }) => once(stderr, "data")));

  // The script's clock counts hundredths of a second.
  await sleep(20);
  holder.stdin.end();

  const results = await Promise.all(ends);
  return { statuses: results.map(([, [status]]) => status), runs: results.filter(([rules]) => rules).length };
}

test("one run serves all units that were waiting when it began, and no later one", async () => {
  for (const call of ["protect", "link", "protect", "link"]) {
    assert.equal(await callTogether("together", [call, call, call]), { statuses: [0, 0, 0], runs: 1 });
  }
});

test("a run serves no other kind of call, and none if it fails", async () => {
  assert.is((await callTogether("kinds", ["link", "protect", "protect 192.0.2.9"])).runs, 3);

  const failing = 'nft() { [ "$1" != -f ] || { cat >&3 && false; }; }';
  assert.equal(await callTogether("failing", ["protect", "protect"], failing), { statuses: [1, 1], runs: 2 });
  assert.equal(await callTogether("failing", ["link", "link"], failing), { statuses: [0, 0], runs: 2 });
});

test.run();
