import { execFile, execFileSync } from "node:child_process";
import { once } from "node:events";
import { createReadStream, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, resolve } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { pinnedNodes } from "../../../src/bootstrap/node/choice.ts";
import { skipFileIf } from "../../needs.ts";
import { clusterFile, lossLimitLine, openCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";
import { buildProbeImage, writeShared } from "../fixtures/probe-image.ts";

// The client says that it runs on macOS, and has only OpenSSH and Podman in its PATH. m1 and m3 have Podman 5.4, and m2 has 4.3.

skipFileIf(rigAvailable());

const rig = await openPodmanRig({
  name: "test-mixed-systems",
  machines: 3,
  releases: ["trixie", "bookworm"],
  packages: ["busybox-static", "iptables", "runc"],
});

useOwnPodmanStorage(rig);
const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];
const [shared, operator] = [rig.storage.directory, `${rig.directory}/operator`];
const { version } = pinnedNodes[0]!;
const cluster = openCluster(rig);
const generator = "/usr/lib/systemd/system-generators/podman-system-generator";

mkdirSync(`${operator}/bin`, { recursive: true });
for (const program of ["ssh", "ssh-keygen"]) symlinkSync(`/usr/bin/${program}`, `${operator}/bin/${program}`);
execFileSync("npm", ["pack", "--silent", `node-linux-${process.arch}@${version.slice(1)}`], { cwd: shared });
let isOnline = false;

const registry = createServer(({ url = "" }, response) =>
  isOnline ? createReadStream(`${shared}/${basename(url)}`).pipe(response) : response.destroy(),
);

await once(registry.listen(0, "127.0.0.1").unref(), "listening");

writeShared(rig, {
  "darwin.cjs": 'require("os").type = () => "Darwin"; require("module").syncBuiltinESMExports();',
  "quadlet-4.9": readFileSync("test/e2e/fixtures/standin-quadlet-4.9.sh", "utf8"),
  // Podman 4.3 predates Quadlet, whose services need --ignore and leave the file with the ID to Podman.
  "podman-4.3": `#!/bin/bash
[ "$2 $3" != "create --ignore" ] || { "$0" "$1" exists "\${@: -1}" || exec "$0" "$1" create "\${@:4}"; exit; }
[ "$1" != run ] || for word; do [[ $word != --cidfile=* ]] || rm -f "\${word#*=}"; done
exec /opt/podman "$@"
`,
  "shop/Dockerfile": "FROM localhost/probe\nCOPY Dockerfile /www/page\n",
  "shop/compose.yaml": `x-flotilla: { failover_delay: 0s, metadata: [host=m1, host=m2] }
services:
  web:
    build: .
    entrypoint: [sh, -c, 'echo "a  b 100% $$0" >/tmp/said; trap "echo stopped >>/data/log; exit" USR1; httpd -h /www; idle & wait']
    command: [word]
    stop_signal: SIGUSR1
    stop_grace_period: 7s
    group_add: ["44"]
    extra_hosts: ["other=127.0.0.9"]
    ulimits: { nofile: 900, nproc: 800 }
    ports: ["8080:80"]
    volumes: ["data:/data"]
    healthcheck: { test: 'grep -q "a  b" /tmp/said', interval: 5s }
  sidecar: { image: localhost/probe, network_mode: "service:web", init: true }
  client:
    image: localhost/probe
    depends_on: { web: { condition: service_healthy } }
volumes: { data: {} }
`,
});

writeFileSync(`${operator}/bin/podman`, '#!/bin/sh\nPATH=/usr/sbin:/usr/bin exec podman "$@"\n', {
  mode: 0o755,
});

writeFileSync(`${operator}/cluster.toml`, clusterFile(rig, {}, `${lossLimitLine}[lease]\nttl_ms = 15000\n`));
await buildProbeImage(rig);

// The crun of Debian 12 raises a limit, which the rig's machines may not do.
await m2.exec("rm", "/usr/bin/crun");
await m2.exec("sh", "-ec", "mv /usr/bin/podman /opt; install /srv/nas/podman-4.3 /usr/bin/podman");

for (const machine of [m1, m2]) {
  await machine.exec("sh", "-ec", "umount /usr/local/bin/node; rm /usr/local/bin/node");
}

/** Runs flotillactl, and returns all output. */
async function fromMac(status: number, args: readonly string[], cwd = operator): Promise<string> {
  const env = {
    PATH: `${operator}/bin`,
    HOME: operator,
    CONTAINERS_STORAGE_CONF: process.env["CONTAINERS_STORAGE_CONF"],
    npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
  };

  const words = ["--require", `${shared}/darwin.cjs`, resolve("dist/flotillactl.js"), ...args];
  const [code, output] = await new Promise<[unknown, string]>((done) =>
    execFile(process.execPath, words, { env, cwd, timeout: 150_000 }, (error, stdout, stderr) =>
      done([error ? error.code : 0, stdout + stderr]),
    ),
  );

  if (code !== status) console.log(output, await m2.exec("journalctl", "-n80", "-u", "shop*"));
  assert.is(code, status, args.join(" "));
  return output;
}

const bootstrap = ["bootstrap", "cluster.toml", "--yes"];

const inside = (service: string, script: string): Promise<string> =>
  runInProject(cluster.home, "shop", service, script);

const portErrors: string[] = [];

async function expectSettings(): Promise<void> {
  const facts = "cat /tmp/said; ulimit -n; ulimit -u; id -G | grep -ow 44; grep -ow other /etc/hosts";
  assert.is(await inside("web", facts), "a  b 100% word\n900\n800\n44\nother\n");
  assert.match(await inside("sidecar", "wget -qO- 127.0.0.1/page"), "FROM");
  assert.match(await inside("client", "wget -qO- web/page"), "FROM");

  const home = await cluster.home("shop.service");
  await m3
    .exec("timeout", "10", "busybox", "wget", "-qO-", `${home.address}:8080/page`)
    .catch(async (error) => {
      console.log(
        await home.exec(
          "sh",
          "-c",
          "nft list ruleset; ip address; journalctl -n200 -u 'shop*' -u flotilla-firewall",
        ),
      );

      portErrors.push(`${home.name}: ${error}`);
    });
}

test("without a network, init, the dry run and bootstrap say what to install, and change nothing", async () => {
  const init = ["init", `root@${m2.address}`, "--yes", `--ssh-identity-file=${rig.directory}/id_ed25519`];
  assert.match(await fromMac(0, init, shared), "install Node 26 or later");
  assert.match(await fromMac(1, [...bootstrap, "--dry-run"]), "install Node 26 or later");
  assert.match(await fromMac(1, bootstrap), "install Node 26 or later");
  for (const machine of rig.machines) assert.not.match(await machine.exec("ls", "/opt", "/etc"), "flotilla");
});

test("a member gets the pinned Node, unless a package brings one", async () => {
  isOnline = true;
  await m1.exec(
    "sh",
    "-ec",
    `mkdir -p /root/n/DEBIAN /root/n/usr /srv/apt; cd /srv/apt
    tar -xzf /srv/nas/node-linux-*.tgz -C /root/n/usr --strip-components=1 package/bin/node
    printf 'Package: nodejs\\nVersion: 26\\nArchitecture: all\\nMaintainer: none\\nDescription: Node\\n' | tee Packages >/root/n/DEBIAN/control
    dpkg-deb -Znone --build /root/n n.deb
    printf 'Filename: ./n.deb\\nSize: %s\\nSHA256: %.64s\\n' $(stat -c %s n.deb) "$(sha256sum n.deb)" >>Packages
    rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list`,
  );

  const file = `${operator}/cluster.toml`;
  writeFileSync(file, readFileSync(file, "utf8").replace('name = "m1"', '$&\npackages = ["nodejs"]'));

  const output = await fromMac(0, bootstrap);
  assert.equal(output.match(/^m\d(?= +install Node)/gm), ["m2"]);
  assert.match(output, /m2 .*need Podman 4.9 .* has 4.3/);
  assert.is((await m2.exec("/usr/local/libexec/flotilla/node", "--version")).trim(), version);

  isOnline = false;
  assert.match(await fromMac(0, bootstrap), "unchanged");
});

test("a project that Quadlet 4.9 (a stand-in) has converted runs with Podman 4.3", async () => {
  for (const machine of [m1, m3]) {
    await machine.exec("sh", "-ec", 'mv "$0" "$0-5.4"; install /srv/nas/quadlet-4.9 "$0"', generator);
  }

  await fromMac(0, ["apply", `${shared}/shop`]);
  await expectSettings();

  if ((await cluster.home("shop.service")) !== m2) await fromMac(0, ["move", "shop", "m2"]);
  await expectSettings();
  assert.match(await fromMac(0, ["exec", "shop-web", "cat", "/tmp/said"]), "word");
  assert.match(await fromMac(0, ["run", "shop-client", "echo", "ahoy"]), "ahoy");
});

test("another version of Quadlet changes no unit", async () => {
  for (const machine of [m1, m3]) await machine.exec("mv", `${generator}-5.4`, generator);

  const hashes = async () =>
    (await cluster.client().units()).units.map(({ name, hash }) => `${name} ${hash}`);

  const before = await hashes();
  await fromMac(0, ["apply", `${shared}/shop`]);
  assert.equal(await hashes(), before);
});

test("the project moves to Podman 5.4, and fails over to 4.3 with its data", async () => {
  await inside("web", "echo kept >/data/log");
  await fromMac(0, ["move", "shop", "m1"]);
  await fromMac(0, ["restart", "shop-web"]);
  await expectSettings();

  await waitUntil(90_000, "m2 can take over", async () => (await cluster.ctl(["ready"])).code === 0);
  await fromMac(0, ["backup", "run", "shop"]);
  await m1.vanish();

  await waitUntil(90_000, "the project runs on m2", () =>
    m2.exec("sh", "-ec", "systemctl is-active shop-client; systemctl is-active shop-sidecar").then(
      () => true,
      () => false,
    ),
  ).catch(async (error) => {
    console.log((await cluster.ctl(["events"])).stdout, await m2.exec("journalctl", "-n80", "-u", "*shop*"));
    throw error;
  });

  await expectSettings();
  assert.is(await inside("web", "cat /data/log"), "kept\nstopped\nstopped\n", "the move and the restart");
});

test("the published port has answered on every machine", () => assert.equal(portErrors, []));

test.run();
