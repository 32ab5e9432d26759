import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { parse, stringify } from "smol-toml";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listTemplates } from "../../../src/template/find.ts";
import { skipFileIf } from "../../needs.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { buildCommit, checkout } from "../../tools/rig/release.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { poolPackages } from "../fixtures/pool.ts";

// Three strangers look at the cluster that `init` proposes for machines with public addresses and no firewall: a host outside
// the mesh, a container of another project, and a local user. The rig's addresses count as public, and exist only on its bridge.
// FLOTILLA_COMMIT names a commit to examine instead of the working tree.

skipFileIf(rigAvailable());
const servers = [
  "busybox-static",
  "caddy",
  "git",
  "mariadb-server",
  "postgresql",
  "wireguard-go",
  "wireguard-tools",
];
const rig = await openPodmanRig({
  name: `test-strangers-${process.pid}`,
  machines: 3,
  profile: [],
  packages: [...poolPackages, ...servers],
});

const { machines, storage } = rig;
const [m1] = machines;
const commit = process.env["FLOTILLA_COMMIT"];
const release = commit ? buildCommit(commit, `${rig.directory}/release`) : checkout;

// `init` names the cluster after the current directory. `apply` must reach no engine of this host but its own.
mkdirSync(`${rig.directory}/rig`);
symlinkSync("rig", `${rig.directory}/operator`);
process.chdir(`${rig.directory}/rig`);
useOwnPodmanStorage(rig);

const environment = {
  HOME: rig.directory,
  XDG_CONFIG_HOME: rig.directory,
  CONTAINERS_STORAGE_CONF: process.env["CONTAINERS_STORAGE_CONF"],
  DOCKER_HOST: `unix://${rig.directory}/no-docker.sock`,
};

let transcript = "";

async function flotillactl(...args) {
  const { exitCode, stdout, stderr } = await start(`${release}/bin/flotillactl`, args, environment, 600_000);
  transcript += stdout + stderr;
  console.log(`${new Date().toISOString()} flotillactl ${args.join(" ")}: status ${exitCode}`);
  if (exitCode !== 0) console.log(stdout + stderr);
  return exitCode;
}

function write(files) {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: /\.(env|password)$/.test(path) ? 0o600 : 0o644 });
  }
}

const MARK = "Recognizable";
const secret = (name) => `${MARK}-${name}`;

const ports = { published: 8080, routed: 8081, database: 6379 };

/** Only what has no default is set, the ports that two servers would share, and what the rig has no name server to tell. */
const settingsFor = (peers) => ({
  "apply.service": { repository: `${storage.mountPoint}/units.git` },
  "apply.timer": {},
  "backup.service": { directory: "/mnt/data/app-redis-data", repository: `${storage.mountPoint}/backups` },
  "backup.timer": {},
  "bind.mount": { what: `${storage.mountPoint}/data` },
  "caddy.service": {},
  "dns-records.service": {
    hosts: ["site.test"],
    script: "records.sh",
    addresses: peers.map((peer, index) => `${peer}=${publicAddresses[index]}`),
  },
  "instance@.service": { name: "idle", command: ["/bin/sleep", "infinity"] },
  "mariadb.service": {},
  "nfs.mount": { server: rig.hostAddress, export: "/data", where: "/mnt/nfs" },
  "postgresql.service": { password: "postgres.password" },
  "postgresql@.service": { name: "set", port: 5433, password: "postgres.password" },
  "redis-sentinel.service": { peers, port: 6381 },
  "redis.service": { port: 6380 },
  "redis@.service": { peers, port: 6381 },
  "restore.service": { directory: "/mnt/data/app-redis-data", repository: `${storage.mountPoint}/backups` },
});

/** These only configure Gluster's own server, which this image lacks. storage/gluster checks whom a volume admits. */
const undeployed = ["gluster-brick.service", "gluster-volume.service", "gluster.mount"];

const site = `[Service]
ExecStart=/usr/bin/busybox httpd -f -p ${ports.routed} -h ${storage.mountPoint}/site
[X-Fleet]
Global=true
[X-Flotilla]
Port=http:${ports.routed}
Route=http://site.test
`;

const container = (port, more = {}) => ({
  build: ".",
  command: `/busybox httpd -f -p ${port} -h /`,
  environment: { PASSWORD: "$PASSWORD" },
  stop_grace_period: "1s",
  ...more,
});

const projects = {
  shop: {
    web: container(80, { ports: [`${ports.published}:80`] }),
    db: container(ports.database),
    app: container(80, { "x-flotilla": { replicas: 2, routes: ["http://shop.test"], port: 80 } }),
  },
  blog: { web: container(80, { "x-flotilla": { routes: ["http://blog.test"], port: 80 } }) },
};

const shell = (machine, script, ...args) => machine.exec("bash", "-c", script, "bash", ...args);
const onAll = async (script, ...args) =>
  (await Promise.all(machines.map((one) => shell(one, script, ...args)))).join("");
const linesOf = (text) => [...new Set(text.match(/.+/g))].sort();
const portOf = (line) => Number(/:(\d+)/.exec(line)[1]);
const pairs = (hosts, numbers) => hosts.flatMap((host) => numbers.map((port) => `${host}:${port}`));

const publicAddresses = machines.map(({ address }) => address);
const stranger = `${storage.mountPoint}/stranger.mjs`;
const asNobody = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"];
let meshAddresses = [];
let secrets = [];

/** Every port on which something listens, or that a rule forwards. */
async function usedPorts() {
  const listed = await onAll(
    `ss -Hltn | awk '{ sub(/.*:/, "", $4); print $4 }'; nft list ruleset | grep -oP 'dport \\K\\d+' || :`,
  );
  return linesOf(listed).map(Number);
}

async function fromOutside(numbers) {
  const args = [`${storage.directory}/stranger.mjs`, ...pairs(publicAddresses, numbers)];
  return linesOf((await promisify(execFile)(process.execPath, args)).stdout);
}

async function fromContainer(machine, name, targets) {
  const script = `nsenter --net --target "$(podman inspect --format '{{.State.Pid}}' "$1")" node "\${@:2}"`;
  return linesOf(await shell(machine, script, name, stranger, ...targets));
}

const addressesIn = async (machine, project) =>
  linesOf(
    await shell(
      machine,
      `podman ps -q --filter "name=^$1-" | xargs -r podman inspect --format '{{range .NetworkSettings.Networks}}{{println .IPAddress}}{{end}}'`,
      project,
    ),
  );

const neighbors = async () => pairs(await addressesIn(m1, "shop"), [80, ports.database]);

test("the cluster runs every template, the example and two projects", async () => {
  await onAll("systemctl disable --now postgresql mariadb caddy 2>&1");
  cpSync(new URL("../fixtures/stranger.mjs", import.meta.url), `${storage.directory}/stranger.mjs`);
  write({ [`${storage.directory}/site/index.html`]: "site", [`${storage.directory}/data/.keep`]: "" });
  await shell(m1, `cp /usr/bin/busybox "$1"`, storage.mountPoint);

  assert.is(await flotillactl("init", ...publicAddresses, "--yes", "--ssh-identity-file", rig.keyFile), 0);

  // A busy host must not cause a failover.
  const cluster = parse(readFileSync("cluster.toml", "utf8"));
  writeFileSync("cluster.toml", stringify({ ...cluster, lease: { ttl_ms: 60_000 } }));
  meshAddresses = cluster.machine.map(({ address }) => address);
  assert.not.ok(meshAddresses.some((address) => publicAddresses.includes(address)));
  assert.is(await flotillactl("bootstrap", "cluster.toml", "--yes"), 0);

  const settings = settingsFor(meshAddresses);
  assert.equal(
    [...Object.keys(settings), ...undeployed].sort(),
    (await listTemplates()).map(({ name }) => name).sort(),
  );

  write({
    "units/flotilla.toml": stringify({
      start: ["redis@{1..3}.service", "set@{1..3}.service", "idle@1.service"],
      load: ["apply.service", "apply.timer", "app-redis-backup.service", "app-redis-restore.service"],
      render: Object.entries(settings).map(([template, set]) => ({ template, set })),
    }),
    "units/site.service": site,
    "units/records.sh": `#!/bin/sh\ntoken=${secret("dns")}\n`,
    "units/restic.env": `RESTIC_PASSWORD=${secret("restic")}\n`,
    ...Object.fromEntries(
      ["app-redis", "redis", "postgres"].map((name) => [`units/${name}.password`, secret(name)]),
    ),
  });

  for (const [name, services] of Object.entries(projects)) {
    write({
      [`${name}/compose.yaml`]: JSON.stringify({ "x-flotilla": { machine: m1.name }, services }),
      [`${name}/Dockerfile`]: "FROM scratch\nCOPY . /\n",
      [`${name}/index.html`]: name,
      [`${name}/.dockerignore`]: ".env\n",
      [`${name}/.env`]: `PASSWORD=${secret(name)}\n`,
      [`${name}/restic.env`]: `RESTIC_PASSWORD=${secret(`${name}-restic`)}\n`,
    });
    cpSync(`${storage.directory}/busybox`, `${name}/busybox`);
  }

  secrets = [MARK, readFileSync("app/store.env", "utf8").trim().split("=")[1]];
  const apply = (directory) => flotillactl("apply", directory, "--timeout=400");
  const inTurn = async (directories) => {
    const statuses = [];
    for (const directory of directories) statuses.push(await apply(directory));
    return statuses;
  };

  assert.equal((await Promise.all([["units"], ["app", "shop", "blog"]].map(inTurn))).flat(), [0, 0, 0, 0]);
});

test("apply names the public address of a published port", () => {
  assert.match(transcript, new RegExp(`publishes web at .*${m1.address}:${ports.published}`));
});

const routeAnswers = async (host) => {
  const ask = `busybox timeout 10 busybox wget -qO- --header "Host: $1.test" "http://$2/" || :`;
  return (await Promise.all(publicAddresses.map((address) => shell(m1, ask, host, address)))).every(
    (page) => page === host,
  );
};

test("the routes work through every proxy", async () => {
  for (const host of ["site", "shop", "blog"])
    await waitUntil(60_000, `${host} answers`, () => routeAnswers(host));
});

test("replicas reach their project's database by its name", async () => {
  const ask = `for name in $(podman ps --format '{{.Names}}' --filter name=^shop-app); do
    podman exec "$name" /busybox timeout 10 /busybox wget -qO- http://db:${ports.database}/ 2>&1; echo
  done`;
  assert.is(await onAll(ask), "shop\nshop\n");
});

/** SSH, the members and the proxy, each of which turns away whoever has no credentials or asks for no site. */
const isEntrance = (line) => line.endsWith(" answers") && [22, 80, 443, 7400, 7401].includes(portOf(line));

test("a host outside the mesh reaches only what the files publish", async () => {
  const found = await fromOutside(await usedPorts());
  assert.equal(
    found.filter((line) => !isEntrance(line)),
    [`${m1.address}:${ports.published} serves`],
  );
});

/** The servers of the templates and of the example admit the private networks. */
const isGuarded = (line) => line.endsWith(" answers") && portOf(line) < 61_000;

const isWebsite = (line) => [ports.published, ports.routed].includes(portOf(line));

test("a container reaches no unpublished port of another project, and no database lets it in", async () => {
  const direct = await neighbors();
  const onMachines = pairs([...meshAddresses, ...publicAddresses], await usedPorts());
  const found = await fromContainer(m1, "blog-web", [...direct, ...onMachines]);

  assert.ok(direct.length >= 4 && found.includes(`${m1.address}:${ports.published} serves`));
  assert.equal(
    found.filter((line) => direct.includes(line.split(" ")[0]) || !(isGuarded(line) || isWebsite(line))),
    [],
  );
});

test("no server of a template lets a local user in", async () => {
  // As under Docker, a local user can connect to containers, to which the private ports lead.
  const numbers = (await usedPorts()).filter((port) => port < 61_000);
  const found = linesOf(await onAll('"$@"', ...asNobody, "node", stranger, ...pairs(["127.0.0.1"], numbers)));

  assert.equal(
    found.filter((line) => !isGuarded(line) && !isWebsite(line)),
    [],
  );
  for (const port of [3306, 5432, 5433, 6379, 6380, 6381, 26_379])
    assert.ok(
      found.some((line) => portOf(line) === port),
      `${port}`,
    );
});

test("no secret is in an image, a process list, a journal, a readable file or the client's output", async () => {
  assert.is(await flotillactl("backup", "init", "app-redis"), 0);
  assert.is(await flotillactl("backup", "run", "app-redis"), 0);
  write({ "shop/.env": `PASSWORD=${secret("changed")}\n` });
  for (const args of [["diff", "shop"], ["cat", "shop-db.service"], ["list-units"]])
    await flotillactl(...args);

  // The patterns are in a file, or the search would find its own command line.
  write({ [`${storage.directory}/patterns`]: secrets.join("\n") });
  const search = `find() { grep -aF -f ${storage.mountPoint}/patterns "$@"; }
    find -rl /var/lib/containers/storage/overlay/*/diff | sed 's/^/image: /'
    journalctl --all --output=export | find | sed 's/^/journal: /'
    "$@" ps -eww -o args | find | sed 's/^/process: /'
    "$@" systemctl show '*' | find | sed 's/^/property: /'
    "$@" grep -rlsaF -D skip -f ${storage.mountPoint}/patterns /run /etc /tmp /var/{lib,log,tmp} /proc/[0-9]*/environ | sed 's/^/file: /'`;

  const printed = linesOf(transcript).filter((line) => secrets.some((one) => line.includes(one)));
  assert.equal([...linesOf(await onAll(search, ...asNobody)), ...printed], []);
});

async function expectClosed(targets) {
  const [outside, inside] = await Promise.all([
    fromOutside([ports.routed]),
    fromContainer(m1, "blog-web", targets),
  ]);
  assert.equal([...outside, ...inside], []);
}

const signal = (name) => `systemctl kill --kill-whom=main -s ${name} flotilla-firewall`;

test("a reload of nftables opens nothing, even before the rules are restored", async () => {
  const targets = await neighbors();
  await shell(m1, `flock /run/flotilla-firewall/lock ${signal("STOP")}; nft flush ruleset`);
  await expectClosed(targets).finally(() => shell(m1, signal("CONT")));
  await waitUntil(60_000, "the route works again", () => routeAnswers("blog"));
});

test("a unit that starts before the firewall's service, as after a boot, is closed from its start", async () => {
  // The leader starts that service again, unless one of its name is active.
  const idle = "systemd-run --collect --unit=flotilla-firewall sleep infinity";
  await shell(m1, `for _ in 1 2 3; do systemctl stop flotilla-firewall && ${idle} && exit; done; exit 1`);
  assert.equal(await fromOutside([ports.routed]), [`${m1.address}:${ports.routed} serves`]);

  await shell(m1, "systemctl restart site");
  await expectClosed(await neighbors());
  assert.ok(await routeAnswers("site"));
});

test.run();
