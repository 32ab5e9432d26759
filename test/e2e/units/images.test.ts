import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { areAllReady, bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";

// Images from Debian's docker-registry, which runs on m1 and wants a password, and from the Podman of this host.

skipFileIf(rigAvailable() ?? missing("podman"));

const rig = await openPodmanRig({
  name: "test-images",
  machines: 3,
  packages: ["docker-registry", "busybox-static"],
});

useOwnPodmanStorage(rig);
process.env["DOCKER_HOST"] = `unix://${rig.directory}/no-docker.sock`;
const [m1, , m3] = rig.machines as [Machine, Machine, Machine];
const registry = `${m1.address}:5000`;

const [context, site, exported, project] = ["context", "site", "exported", "blog"].map(
  (name) => `${rig.directory}/${name}`,
);

for (const directory of [context, site, project]) mkdirSync(directory);

const sh = (machine: Machine, script: string) => machine.exec("sh", "-ec", script);

// The password is "sesame".
const account = "ci:$2y$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW";
await sh(m1, `echo '${account}' >/etc/docker/registry/htpasswd; systemctl restart docker-registry`);
await sh(m1, "cp /usr/bin/busybox /srv/nas");
copyFileSync(`${rig.storage.directory}/busybox`, `${context}/busybox`);

for (const machine of rig.machines) {
  await sh(
    machine,
    `printf '[[registry]]\\nlocation="${registry}"\\ninsecure=true\\n' >/etc/containers/registries.conf.d/rig.conf`,
  );
}

const cluster = await bootstrapCluster(rig);
const { ctl, expect, home } = cluster;

const podman = (...args: string[]) => execFileSync("podman", args, { encoding: "utf8", stdio: "pipe" });

/** Returns the ID of an image whose last layer has only the file /version. */
function build(name: string, version: string, ...options: string[]): string {
  writeFileSync(`${context}/version`, version);
  writeFileSync(`${context}/Containerfile`, "FROM scratch\nCOPY busybox /busybox\nCOPY version /version\n");

  const id = podman("build", "--quiet", "--layers", "--tag", name, ...options, context).trim();
  if (name.startsWith(registry)) podman("push", "--tls-verify=false", "--creds=ci:sesame", name);
  return id;
}

const container = (name: string, image: string, ...more: string[]) =>
  writeFileSync(
    `${site}/${name}.container`,
    [
      ...["[Container]", `Image=${image}`, "Network=none", "StopTimeout=0", "Exec=/busybox sleep 1d"],
      ...["[Service]", "SuccessExitStatus=137", "[X-Flotilla]", "MinHealthyTime=1s", ...more, ""],
    ].join("\n"),
  );

const login = (password: string) =>
  writeFileSync(
    `${site}/auth.json`,
    JSON.stringify({ auths: { [registry]: { auth: btoa(`ci:${password}`) } } }),
  );

const versionOf = async (unit: string) =>
  (await home(unit)).exec(
    ...["podman", "exec", `systemd-${unit.replace(".service", "").replace("@", "_")}`],
    ...["/busybox", "cat", "/version"],
  );

const imagesOn = async (machine: Machine) =>
  (await sh(machine, "podman images -an --no-trunc --format {{.Id}} 2>/dev/null")).match(/\w{64}/g) ?? [];

const isEverywhere = async (id: string) =>
  (await Promise.all(rig.machines.map(imagesOn))).every((ids) => ids.includes(id));

const isNowhere = async (id: string) => !(await Promise.all(rig.machines.map(imagesOn))).flat().includes(id);

async function apply(directory = site): Promise<string> {
  const { code, stdout, stderr } = await ctl(["apply", directory]);
  assert.is(code, 0, stdout + stderr);
  return stdout + stderr;
}

const web = `${registry}/web:stable`;

test("a wrong password and another processor are refused before anything changes", async () => {
  build(web, "one");
  container("web", web, "Secret=auth.json");
  login("wrong");

  const denied = await ctl(["apply", site]);
  assert.is(denied.code, 1);
  assert.match(denied.stderr, /cannot pull \S+web:stable on m\d.*authentication required/);

  login("sesame");
  build(`${registry}/web:arm`, "arm", "--arch=arm64", "--no-cache");
  container("web", `${registry}/web:arm`, "Secret=auth.json");
  assert.match((await ctl(["apply", site])).stderr, "it is built for arm64, but the machine is amd64");
  assert.equal((await cluster.client().units()).units, []);
  for (const machine of rig.machines) assert.equal(await imagesOn(machine), []);
});

test("an image that is built after its first apply arrives with the next one", async () => {
  container("late", "localhost/late");
  rmSync(`${site}/web.container`);
  assert.is((await ctl(["apply", site])).code, 1);

  build("localhost/late", "late");
  await apply();
  assert.is(await versionOf("late.service"), "late");

  rmSync(`${site}/late.container`);
  await expect("destroy", "late.service");
});

test("a tag is pinned, its image is on every machine, and a second apply changes nothing", async () => {
  const id = build(web, "one");
  container("web", web, "Secret=auth.json");
  assert.not.match(await apply(), "Warning");
  assert.is(await versionOf("web.service"), "one");
  assert.ok(await isEverywhere(id));
  assert.match(await expect("cat", "web.service"), `--pull=never sha256:${id}`);

  // The cluster keeps the credentials.
  rmSync(`${site}/auth.json`);
  assert.match(await apply(), /^1 unchanged/);
});

test("diff shows a moved tag, start leaves it alone, and apply releases it", async () => {
  const id = build(web, "two");
  const { code, stdout } = await ctl(["diff", site]);
  assert.is(code, 7);
  assert.match(stdout, `-> ${web} (${id.slice(0, 12)})`);

  login("sesame");
  await expect("start", `${site}/web.container`);
  assert.is(await versionOf("web.service"), "one");

  await apply();
  assert.is(await versionOf("web.service"), "two");
  assert.ok(await isEverywhere(id));
});

test("without the registry, apply keeps the image, and rollback and failover work, even after a prune", async () => {
  await sh(m1, "systemctl disable --now docker-registry; sync -f /");
  assert.match(await apply(), /1 unchanged[\s\S]*web:stable stays at sha256:.*connection refused/);
  await expect("rollback", "web.service");
  assert.is(await versionOf("web.service"), "one");

  const first = await home("web.service");
  for (const other of rig.machines.filter(({ name }) => name !== first.name)) {
    await sh(other, "podman image prune -af");
    assert.equal(await imagesOn(other), []);
  }

  await expect("ready", "--unit=web.service");
  await first.vanish();

  await waitUntil(90_000, "it runs elsewhere", async () => {
    const isMoved = await home("web.service").then(
      ({ name }) => name !== first.name,
      () => false,
    );
    return isMoved && (await versionOf("web.service").catch(() => "")) === "one";
  });

  await first.boot();
  await waitUntil(60_000, "all machines are ready", () => areAllReady(cluster));
  rmSync(`${site}/web.container`);
});

test("a local image travels without a registry, and later only its changed layer does", async () => {
  const uploaded = (output: string) => output.match(/^Uploaded .*/gm)?.join("\n") ?? "";
  writeFileSync(`${context}/busybox`, Buffer.concat([readFileSync(`${context}/busybox`), Buffer.from("x")]));

  const oldest = build("localhost/shop", "local one");
  container("shop@", "localhost/shop");
  writeFileSync(`${site}/flotilla.toml`, 'start = ["shop@{1..2}.service"]\n');
  assert.match(uploaded(await apply()), /^Uploaded the image localhost\/shop \([\d.]+ MB, \S+$/);

  const id = build("localhost/shop", "local two");
  assert.match(uploaded(await apply()), /^Uploaded the image localhost\/shop \(\d\d? kB, \S+$/);
  assert.is(await versionOf("shop@2.service"), "local two");
  assert.ok(await isEverywhere(id));

  build("localhost/shop", "local three");
  await expect("start", "--replace", "--rolling", `${site}/shop@.container`);
  assert.is(await versionOf("shop@2.service"), "local three");
  assert.ok(await isEverywhere(oldest), "two earlier revisions keep their images");

  build("localhost/shop", "local four");
  await apply();
  await waitUntil(90_000, "the oldest image is removed", () => isNowhere(oldest));
  podman("rmi", "--all", "--force");
  assert.match(await apply(), /^3 unchanged[\s\S]*localhost\/shop stays at sha256:/);
});

test("an export applies without a change, and restores images that have gone with their units", async () => {
  await expect("export", "--secrets", exported);
  assert.match(await apply(exported), /^4 unchanged\n$/);

  await sh(m1, "tar -cC /usr/bin busybox | podman import -q - localhost/foreign");
  await expect("destroy", "web.service", "shop@1.service", "shop@2.service", "shop@.service");

  const left = async (machine: Machine) =>
    `${await sh(machine, "podman images -an --format {{.Repository}} 2>/dev/null; ls /var/lib/flotilla-artifacts")}`.trim();

  // A new leader keeps what it has not seen in use, so the files of the refused image may remain.
  await waitUntil(120_000, "the images are removed", async () =>
    (await Promise.all(rig.machines.map(left))).every((text) => !text.includes("localhost/flotilla")),
  );

  assert.match(await left(m1), "localhost/foreign");
  assert.match(await apply(exported), "Uploaded");
  assert.is(await versionOf("web.service"), "one");
  assert.is(await versionOf("shop@1.service"), "local four");
});

test("a load that a power cut has interrupted is repeated", async () => {
  const id = /--pull=never sha256:(\w+)/.exec(await expect("cat", "web.service"))?.[1];
  await expect("destroy", "shop@1.service", "shop@2.service", "shop@.service");

  const machine = await home("web.service");
  await expect("stop", "web.service");

  const directory = `/var/lib/flotilla-artifacts/${id}`;
  await sh(
    machine,
    `find /var/lib/containers/storage -name version -type f -exec truncate -s0 {} +; touch ${directory}/.loading`,
  );

  await expect("start", "web.service");
  assert.is(await versionOf("web.service"), "one");
  assert.not.match(await sh(machine, `ls -A ${directory}`), ".loading");
  await expect("destroy", "web.service");
});

const inBlog = (...command: string[]) =>
  home("blog.service").then((machine) => machine.exec("podman", "exec", "blog-app", "/busybox", ...command));

test("the export of a Compose project applies without a change, and restores the project", async () => {
  const id = build("localhost/blog", "blog");
  mkdirSync(`${project}/pages`);

  for (const [name, text] of Object.entries({ "pages/index": " page", key: " key" })) {
    writeFileSync(`${project}/${name}`, text);
  }

  writeFileSync(
    `${project}/compose.yaml`,
    `services:
  app:
    image: localhost/blog
    command: /busybox sleep 1d
    stop_grace_period: 1s
    volumes: ["data:/data", "./pages:/pages:ro"]
    secrets: [key]
volumes: { data: }
secrets: { key: { file: key } }
`,
  );

  await apply(project);
  await inBlog("cp", "/version", "/data/post");
  rmSync(exported, { recursive: true });
  await expect("export", "--secrets", exported);
  assert.match(await apply(exported), /^\d+ unchanged\n$/);

  podman("rmi", "--all", "--force");
  await expect("destroy", "blog");

  await waitUntil(90_000, "the image is removed", () => isNowhere(id));
  await apply(exported);
  assert.is(await inBlog("cat", "/data/post", "/pages/index", "/run/secrets/key"), "blog page key");
});

test("if a machine cannot take an image, a Quadlet file runs without a pin, and a Compose project stays as it is", async () => {
  for (const name of ["shop@.container", "flotilla.toml"]) rmSync(`${site}/${name}`);
  await sh(m1, "systemctl start docker-registry");

  const homeName = (await home("blog.service")).name;
  const bare = [m3, m1].find(({ name }) => name !== homeName) as Machine;
  await sh(bare, "mv /usr/bin/podman /usr/bin/podman.hidden");
  build("localhost/blog", "next blog");

  const refused = await ctl(["apply", project]);
  assert.match(refused.stderr, /localhost\/blog cannot be stored on machine m\d .*Podman is not installed/);
  assert.is(await inBlog("cat", "/version"), "blog");

  for (const machine of rig.machines.filter((one) => one !== bare)) {
    await sh(machine, `podman login -u ci -p sesame --authfile /root/.docker/config.json ${registry}`);
  }

  build(web, "mixed");

  // The test must not depend on a failover from the machine without Podman.
  await expect("machine", "drain", "--no-block", bare.address);
  container("web", web);

  const { code, stderr } = await ctl(["start", `${site}/web.container`]);
  assert.is(code, 0, stderr);
  assert.match(stderr, /web:stable is not pinned.*Podman is not installed/);
  assert.is(await versionOf("web.service"), "mixed");

  const arm = '[ "$1" != version ] || exec echo linux/arm64; exec podman.hidden "$@"';
  await sh(bare, `printf '#!/bin/sh\\n%s\\n' '${arm}' >/usr/bin/podman; chmod +x /usr/bin/podman`);
  build(web, "mixed again");
  container("web", web, "[Service]", "Environment=RELEASE=2");
  assert.match(await apply(), /web:stable is not pinned.*built for amd64, but the machine is arm64/);
  assert.match(await apply(), "1 unchanged");
});

test.run();
