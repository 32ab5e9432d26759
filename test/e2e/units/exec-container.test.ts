import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn, importTools } from "../fixtures/commands.ts";
import { startOf } from "../fixtures/scene.ts";

// `exec` and `run` for containers, with Debian 13's Podman.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-exec-container", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
await importTools(rig.machines);
const cluster = await bootstrapCluster(rig);
const { expect, home } = cluster;
const commands = commandsOn(cluster);
const { write, output, start, runs } = commands;
const image = ["[Container]", "Image=localhost/tools", "Pull=never", "StopTimeout=0"];

write("blog.network", "[Network]", "Subnet=10.89.7.0/24");
write("blog.volume", "[Volume]");
write("db.env", "PASSWORD='s3cret $x'");

await expect(
  "start",
  write(
    "blog-db.container",
    ...[
      ...image,
      "ContainerName=blog_db",
      "HostName=database",
      "Exec=sleep 1d",
      "User=1000",
      "WorkingDir=/data",
    ],
    ...[
      "Network=blog.network",
      "NetworkAlias=db",
      "IP=10.89.7.9",
      "PublishPort=8080:80",
      "Volume=blog.volume:/data:U",
    ],
    ...['Environment="NAME=%n x"', "PodmanArgs=--env PASSWORD", "HealthCmd=true", "HealthInterval=1h"],
    ...["[Service]", "EnvironmentFile=%t/flotilla-files/%n/db.env", "SuccessExitStatus=137"],
    ...["[X-Flotilla]", "Secret=db.env"],
  ),
);

const machine = await home("blog-db.service");

for (const mode of ["exec", "run"]) {
  test(`${mode} has the container's settings, and leaves the container alone`, async () => {
    const before = await startOf(machine, "blog-db.service");
    const probe = `id -u; echo "$NAME|$PASSWORD"; touch ${mode}; ls /data/exec; getent hosts db | cut -d' ' -f1`;
    assert.is(
      await output(mode, "blog-db", "sh", "-c", probe),
      "1000\nblog-db.service x|s3cret $x\n/data/exec\n10.89.7.9\n",
    );
    assert.is(await startOf(machine, "blog-db.service"), before);
    assert.not.match(await machine.exec("sh", "-c", "journalctl --sync; journalctl -o export"), "s3cret");
  });

  test(`${mode} passes arguments, bytes and the status`, () => commands.expectTransparent(mode, "blog-db"));
  test(`${mode} has a terminal`, () => commands.expectTerminal(machine, mode, "blog-db"));
  test(`Ctrl-C ends ${mode}`, () => commands.expectInterruptible(machine, mode, "blog-db"));
}

test("the container of run answers to none of the service's names, and no process has the secret in its arguments", async () => {
  const { child, ended } = start(["run", "blog-db", "sh", "-c", "read -r x"]);
  await waitUntil(30_000, "the command runs", () => runs(machine, "^sh -c read"));

  const lookUp = "for name in db database blog_db; do getent hosts $name.dns.podman; done | cut -d' ' -f1";
  assert.is(await output("exec", "blog-db", "sh", "-c", lookUp), "10.89.7.9\n".repeat(3));
  assert.not.ok(await runs(machine, "s3cret"));

  child.stdin.end("\n");
  assert.is((await ended).code, 0);
});

test("variables reach a container, and override its own", async () => {
  const assignments = ["NAME=a 'b'", "HOME=/h", "a.b=c", "TEXT=x\ny"];
  for (const mode of ["exec", "run"]) {
    const printed = await output(mode, ...assignments.flatMap((one) => ["-e", one]), "blog-db", "env");
    for (const one of assignments) assert.match(`\n${printed}`, `\n${one}\n`, `${mode}: ${printed}`);
    assert.is(printed.match(/^HOME=/gm).length, 1);
  }
});

test("run creates the network and volume of a container that is only loaded", async () => {
  write("job.network", "[Network]");
  write("job.volume", "[Volume]");

  await expect(
    "load",
    write("job.container", ...image, "Network=job.network", "Volume=job.volume:/job", "Exec=false"),
  );
  assert.is(await output("run", "job", "ls", "-d", "/job"), "/job\n");
});

test("run leaves a volume to the container that runs with UserNS=auto", async () => {
  for (const each of rig.machines) {
    await each.exec(
      "sh",
      "-c",
      "mkdir /var/lib/own; echo containers:1000000:65536 | tee -a /etc/subuid /etc/subgid",
    );
  }

  await expect(
    "start",
    write("own.container", ...image, "UserNS=auto", "Volume=/var/lib/own:/own:U", "Exec=sleep 1d"),
  );

  await output("run", "own", "touch", "/own/run");
  assert.is(await output("exec", "own", "stat", "-c%u", "/own", "/own/run"), "0\n0\n");
  await expect("destroy", "own");
});

const composeFile = `
services:
  web:
    build: image
    command: [sh, -c, sleep 1d, "\${WORD:-word}"]
    stop_grace_period: 0s
    tty: true
    environment: { ONE: "a $$b", LINES: "c\\nd" }
    secrets: [key]
    volumes: ["data:/data", "./site:/site:ro"]
    ports: ["8081:80"]
volumes: { data: }
secrets: { key: { content: "key\\n" } }
`;

test("both work in a Compose project, and run also after its container has ended", async () => {
  const project = `${rig.storage.directory}/shop`;
  for (const name of ["image", "site"]) mkdirSync(`${project}/${name}`, { recursive: true });
  writeFileSync(`${project}/compose.yaml`, composeFile);
  writeFileSync(`${project}/site/page`, "page\n");
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nADD image.tar /\nENV PATH=/bin:/usr/bin\n");
  await machine.exec("cp", "/root/image.tar", "/srv/nas/shop/image");
  await expect("apply", project);

  const probe = 'echo "$ONE|$LINES"; cat /run/secrets/key /site/page; echo -n . >>/data/log; cat /data/log';
  const settings = "a $b|c\nd\nkey\npage\n";
  assert.is(await output("exec", "shop-web", "sh", "-c", probe), `${settings}.`);
  assert.is(await output("run", "shop-web", "sh", "-c", probe), `${settings}..`);
  assert.match(await output("run", "shop-web", "getent", "hosts", "web"), /^10\.89\./);

  const from = await home("shop.service");
  const pause = `exec 6>>/run/shop-pause; flock 6; podman pause --all; touch /run/paused
    until pgrep -f '^flock --shared'; do sleep 0.1; done; podman unpause --all`;

  const resumed = from.exec("timeout", "60", "sh", "-ec", pause);
  await from.exec("timeout", "30", "sh", "-c", "until [ -e /run/paused ]; do sleep 0.1; done");
  await Promise.all([output("exec", "shop-web", "true"), resumed]);

  await from.exec("systemctl", "kill", "--signal=KILL", "--kill-whom=main", "shop-web");
  await waitUntil(30_000, "the container has ended", async () =>
    /inactive|failed/.test(await from.exec("systemctl", "show", "-P", "ActiveState", "shop-web")),
  );

  assert.is(await output("run", "shop-web", "sh", "-c", probe), `${settings}...`);

  await expect("start", "shop");

  const { ended } = start([
    "run",
    "shop-web",
    "sh",
    "-c",
    "while :; do echo -n . >>/data/log; sleep 0.01; done",
  ]);

  await waitUntil(30_000, "the command writes", () => runs(from, "^sh -c while .*/data/log"));
  await expect("move", "shop");
  assert.is((await ended).code, 137);

  const left = await from.exec("cat", "/var/lib/flotilla-compose/shop/volumes/data/log");
  assert.is(await output("exec", "shop-web", "cat", "/data/log"), left);
  await expect("destroy", "shop");
});

test("commands are dead before an exclusive container moves", async () => {
  const file = write(
    "writer.container",
    ...[...image, "Volume=/srv/nas:/srv/nas", "Environment=HOST=%H"],
    "Exec=sh -c 'while :; do echo $$HOST >>/srv/nas/writes; sleep 0.05; done'",
    ...["[Service]", "SuccessExitStatus=137", "[X-Flotilla]", "Exclusive=yes", "MaxDataLoss=infinity"],
  );
  await expect("start", file);

  const { ended } = await commands.expectFenced("writer.service", () => expect("move", "writer"));
  for (const { code, stderr } of await ended) assert.is(code, 137, stderr);
});

test("a partition fences the commands, without a reboot", async () => {
  const fenced = await commands.expectFenced("writer.service", (from) => from.partition());
  await commands.heal(fenced.home);
  for (const { code } of await fenced.ended) assert.is.not(code, 0);
  await commands.expectNothingLeft();
});

test.run();
