import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, stateOf } from "../fixtures/scene.ts";

// Every kind of unit, and what comes with it, as a user submits it.

const scene = await openScene(import.meta.url);
const { rig, expect, refused, write } = scene;
const WAIT_MS = 20_000;
const [m1, m2] = rig.machines;

const put = (machine: (typeof rig.machines)[number], path: string, text: string) =>
  machine.exec(
    "bash",
    "-c",
    'mkdir -p "$(dirname "$2")" && printf %s "$1" >"$2" && chmod 755 "$2"',
    "put",
    text,
    path,
  );

const standIn = (name: string) => readFileSync(new URL(`../fixtures/${name}`, import.meta.url), "utf8");
const directory = `${rig.directory}/units`;
const sleeps = (seconds: number) => ["[Service]", `ExecStart=/bin/sleep ${seconds}`];

test("drop-ins and files lie on the machine while the unit does; a secret can be read by nobody else", async () => {
  const { mkdirSync, writeFileSync } = await import("node:fs");
  mkdirSync(`${directory}/app.service.d`, { recursive: true });
  writeFileSync(`${directory}/app.service.d/10-more.conf`, "[Service]\nEnvironment=FROM=dropin\n");
  writeFileSync(`${directory}/app.conf`, "colour=red\n");
  writeFileSync(`${directory}/app.key`, "hunter2\n");

  const file = write(
    "app.service",
    "[Service]",
    "ExecStart=/bin/sh -c 'echo $FROM $(cat %t/flotilla-files/%n/app.conf %t/flotilla-files/%n/app.key) >/srv/nas/app; exec sleep 1101'",
    "[X-Flotilla]",
    "File=app.conf:0644",
    "Secret=app.key",
  );
  await expect("start", file);

  const home = await scene.home("app.service");
  assert.is((await home.exec("cat", "/srv/nas/app")).trim(), "dropin colour=red hunter2");

  const modes = await home.exec(
    "stat",
    "-c",
    "%a %n",
    "/run/flotilla-files/app.service/app.conf",
    "/run/flotilla-files/app.service/app.key",
  );
  assert.is(
    modes,
    "644 /run/flotilla-files/app.service/app.conf\n600 /run/flotilla-files/app.service/app.key\n",
  );
  assert.not.match(await expect("cat", "app.service"), "hunter2");
  await expect("destroy", "app.service");
  assert.is(
    await home.exec(
      "sh",
      "-c",
      "ls -d /run/flotilla-files/app.service /run/systemd/system/app.service* 2>&1 | grep -v 'No such' || true",
    ),
    "",
  );
});

test("a warning names the drop-in that it is about", async () => {
  const { mkdirSync, writeFileSync } = await import("node:fs");
  mkdirSync(`${directory}/box.service.d`, { recursive: true });

  writeFileSync(
    `${directory}/box.service.d/20-box.conf`,
    "# a comment\n[Service]\nExecStart=\nExecStart=docker run nginx\n",
  );

  const { stderr } = await scene.ctl([
    "submit",
    write("box.service", ...sleeps(1), "[X-Flotilla]", "Exclusive=yes"),
  ]);
  assert.match(stderr, "Warning: box.service.d/20-box.conf:4: docker run runs outside the cgroup");
  await expect("destroy", "box.service");
});

test("a socket with Accept=yes starts an instance for each connection, where the socket is", async () => {
  write("echo@.service", "[Service]", "ExecStart=/bin/sh -c 'echo hello from %i'", "StandardInput=socket");
  await expect("submit", `${directory}/echo@.service`);
  await expect("start", write("echo.socket", "[Socket]", "ListenStream=127.0.0.1:7777", "Accept=yes"));

  const home = await scene.home("echo.socket");
  assert.match(await home.exec("bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/7777; cat <&3"), "hello from");
  await expect("destroy", "echo.socket", "echo@.service");
});

test("a slice and a target bring what says Slice= and WantedBy= along, and PartOf= stops it", async () => {
  await expect("submit", write("work.slice", "[Slice]", "MemoryMax=64M"));
  await expect(
    "submit",
    write(
      "inner.service",
      "[Unit]",
      "PartOf=all.target",
      ...sleeps(1102),
      "Slice=work.slice",
      "[Install]",
      "WantedBy=all.target",
    ),
  );
  await expect("start", write("all.target", "[Unit]", "Description=all of it"));

  const home = await scene.home("all.target");
  await waitUntil(WAIT_MS, "it runs", async () => (await stateOf(home, "inner.service")) === "active");
  assert.match(await home.exec("systemctl", "show", "inner.service", "--property=Slice"), "Slice=work.slice");
  assert.match(
    await home.exec("systemctl", "show", "work.slice", "--property=MemoryMax"),
    `MemoryMax=${64 * 2 ** 20}`,
  );
  await expect("stop", "all.target");

  await waitUntil(
    WAIT_MS,
    "it stops with it",
    async () => (await stateOf(home, "inner.service")) === "inactive",
  );

  await expect("destroy", "all.target", "inner.service", "work.slice");
});

test("an automount and a swap are taken, and fail with the reason on machines that are containers", async () => {
  write("mnt-auto.mount", "[Mount]", "What=/srv/nas", "Where=/mnt/auto", "Type=none", "Options=bind");
  const automount = write("mnt-auto.automount", "[Automount]", "Where=/mnt/auto");
  const swap = write("srv-nas-swapfile.swap", "[Swap]", "What=/srv/nas/swapfile");
  await expect("submit", `${directory}/mnt-auto.mount`);

  for (const [file, unit, type] of [
    [automount, "mnt-auto.automount", "automount"],
    [swap, "srv-nas-swapfile.swap", "swap"],
  ] as const) {
    // The kernel has both; systemd takes neither in a container, which the rig's machines are.
    const { stderr } = await refused("start", file);
    assert.match(stderr, `this machine does not support ${type} units (it may be a container)`);
    await expect("destroy", unit);
  }

  await expect("destroy", "mnt-auto.mount");
});

test("a Quadlet file without a generator anywhere is refused, with what each machine says", async () => {
  const { stderr } = await refused(
    "start",
    write("web.container", "[Container]", "Image=registry.example.org/web:1"),
  );
  assert.match(stderr, "no machine can convert a Quadlet file to a service");
  assert.is(stderr.match(/podman is missing or older than 4.4/g)?.length, 3);
});

test("a Quadlet file becomes the service that a machine's generator (a stand-in) makes of it", async () => {
  await put(m2!, "/usr/libexec/podman/quadlet", standIn("standin-quadlet.sh"));
  for (const machine of rig.machines) await put(machine, "/usr/bin/podman", standIn("standin-podman.sh"));
  write("data.volume", "[Unit]", "Description=data", "[Volume]");

  const web = (more: string) =>
    write(
      "web.container",
      "[Unit]",
      "Description=web",
      "[Container]",
      "Image=registry.example.org/web:1",
      "Pull=never",
      `Exec=${more}`,
      "Volume=data.volume:/data",
      "[X-Flotilla]",
      "Exclusive=yes",
      "[Install]",
      "WantedBy=multi-user.target",
    );

  await expect("start", web("one"));
  const home = await scene.home("web.service");
  assert.is(await scene.home("data-volume.service"), home);
  assert.equal(await scene.whereActive("web.service"), [home.name]);

  const text = await expect("cat", "web.service");
  assert.match(text, "--cgroups=split");
  assert.not.match(text, /^\[Install\]/m);
  assert.match(await home.exec("cat", "/run/flotilla-files/web.service/web.container"), "Exec=one");
  assert.match(
    await home.exec("systemctl", "show", "web.service", "--property=ControlGroup"),
    "flotilla.slice",
  );
  assert.match(
    (await refused("start", web("two"))).stderr,
    /the definition of \S+ differs from the version in the cluster/,
  );
  await expect("start", "--replace", web("two"));
  assert.is(await scene.home("web.service"), home);
  await expect("move", "web.service");
  assert.is.not(await scene.home("web.service"), home);

  const { stderr } = await refused("submit", write("empty.container", "[Container]", "Exec=x"));
  assert.match(
    stderr,
    /Podman's Quadlet generator rejected the file: converting "empty.container": no Image or Rootfs key specified/,
  );
  assert.is(
    await m2!.exec("sh", "-c", "ls -d /run/flotilla-quadlet.* 2>/dev/null || true"),
    "",
    "nothing is left",
  );
  await expect("destroy", "web.service", "data-volume.service");
  assert.is((await m1!.exec("sh", "-c", "ls /run/flotilla-files 2>/dev/null || true")).trim(), "");
});

test.run();
