import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";

// A project with both `image` and `build`, in a cluster with the pull policy that `init` chooses.

skipFileIf(rigAvailable() ?? missing("podman"));

const rig = await openPodmanRig({
  name: "test-pull-policy",
  machines: 1,
  packages: ["docker-registry", "busybox-static"],
});

useOwnPodmanStorage(rig);
process.env["DOCKER_HOST"] = `unix://${rig.directory}/no-docker.sock`;
const [machine] = rig.machines as [Machine];
const registry = `${machine.address}:5000`;
const project = `${rig.directory}/blog`;

// The password is "sesame".
await machine.exec(
  "sh",
  "-ec",
  `echo 'ci:$2y$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW' >/etc/docker/registry/htpasswd
  printf '[[registry]]\\nlocation="${registry}"\\ninsecure=true\\n' >/etc/containers/registries.conf.d/rig.conf
  systemctl restart docker-registry; cp /usr/bin/busybox /srv/nas`,
);

mkdirSync(`${project}/source`, { recursive: true });
copyFileSync(`${rig.storage.directory}/busybox`, `${project}/source/sh`);

const { ctl, expect, home } = await bootstrapCluster(
  rig,
  undefined,
  {},
  'pull_policy = "missing"\n[lease]\nttl_ms = 15000\n',
);

const write = (file: string, value: object): void =>
  writeFileSync(`${project}/${file}`, JSON.stringify(value));

const writeSource = (version: string): void =>
  writeFileSync(
    `${project}/source/Dockerfile`,
    `FROM scratch\nCOPY sh /bin/sh\nCOPY sh /bin/sleep\nENV VERSION=${version}\n`,
  );

function writeProject(tag: string, build?: string): void {
  const web = {
    image: `${registry}/web:${tag}`,
    build,
    command: "sleep 1d",
    network_mode: "none",
    stop_signal: "SIGKILL",
  };

  write("compose.yaml", { services: { web } });
}

function publish(tag: string, version: string): void {
  writeSource(version);
  execFileSync("podman", ["build", "--quiet", "--tag", `${registry}/web:${tag}`, `${project}/source`]);

  execFileSync("podman", [
    "push",
    "--quiet",
    "--tls-verify=false",
    "--creds=ci:sesame",
    `${registry}/web:${tag}`,
  ]);

  writeSource("local");
}

async function versionAfterApply(...options: string[]): Promise<string> {
  await expect("apply", project, ...options);
  return (await runInProject(home, "blog", "web", "echo $VERSION")).trim();
}

test("credentials that Docker keeps in a helper are explained", async () => {
  publish("stable", "one");
  writeProject("stable");
  write("auth.json", { auths: { [registry]: {} }, credsStore: "desktop" });
  assert.match((await ctl(["apply", project])).stderr, "credsStore");
});

test("the image is pulled instead of built, and kept until the user asks", async () => {
  write("auth.json", { auths: { [registry]: { auth: btoa("ci:sesame") } } });
  writeProject("stable", "source");
  assert.is(await versionAfterApply(), "one");

  publish("stable", "two");
  assert.is(await versionAfterApply(), "one");
  assert.is(await versionAfterApply("--pull"), "two");
});

test("an image that cannot be pulled is built, and stays so", async () => {
  writeProject("next", "source");
  assert.is(await versionAfterApply(), "local");

  publish("next", "three");
  assert.is(await versionAfterApply(), "local");
});

test.run();
