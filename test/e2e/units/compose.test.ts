import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";

// A Compose project on Debian 13's Podman. Its image is busybox, built on the host.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-compose", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
const { expect, ctl, home, unit } = await bootstrapCluster(rig);
const shared = rig.storage.directory;
const project = `${shared}/shop`;

function write(name: string, text: string, mode = 0o644): void {
  mkdirSync(dirname(`${project}/${name}`), { recursive: true });
  writeFileSync(`${project}/${name}`, text, { mode });
}

const words = ["", ";", "a  b", "%n", "$HOME", `\${X}`, "q\"'", "\\", "\\n", "x\ny", "é\t#", "0123"];
const yaml = (value: unknown): string => JSON.stringify(value).replaceAll("$", "$$$$");

const composeFile = (webCommand = "httpd -f -p 80 -h /site", more = ""): string => `
x-flotilla: { interval: 5s }
services:
  db:
    build: image
    image: base
    user: "1000"
    command: [sh, -c, 'printf "<%s>" "$$@" >/tmp/words; trap "echo stopped >>/data/stops; exit 143" TERM; sleep 2; httpd -p 81 -h /data; while sleep 0.1; do echo . >>/data/log; done', sh, ${words.map(yaml)}, "\${PASSWORD}"]
    environment: { ONE: ${yaml(words.filter((word) => !word.includes("\n")).join("|"))}, LINES: ${yaml(words.join("|"))}, OCTAL: 0123 }
    secrets: [key]
    volumes: ["data:/data"]
    restart: always
    healthcheck: { test: "wget -qO- localhost:81/seed", interval: 2s }
  migrate:
    image: base
    command: wget -qO /uploads/migrated db:81/seed
    volumes: ["./uploads:/uploads"]
    depends_on: { db: { condition: service_healthy } }
  web:
    image: base
    command: ${webCommand}
    ports: ["8080:80"]
    stop_grace_period: 1s
    volumes: ["./site:/site:ro", "./uploads:/uploads", "./settings:/settings", "./run.sh:/run.sh:ro"${more}]
    depends_on: { migrate: { condition: service_completed_successfully } }
    healthcheck: { test: [CMD, /run.sh], interval: 2s }
    # db writes all the time, so any new program of web might have migrated the data.
    deploy: { update_config: { failure_action: rollback } }
volumes: { data: , more: }
secrets: { key: { file: key.txt } }
`;

const inside = (service: string, script: string): Promise<string> =>
  runInProject(home, "shop", service, script);

const idOf = async (service: string): Promise<string> =>
  (await home("shop.service")).exec("podman", "inspect", "--format={{.Id}}", `shop-${service}`);

const isUp = async (): Promise<boolean> => (await unit("shop-web.service"))?.health?.status === "healthy";
const isReady = async (): Promise<boolean> => (await ctl(["ready", "--unit=shop.service"])).code === 0;

async function apply(status = 0): Promise<string> {
  const { code, stdout, stderr } = await ctl(["apply", project]);
  const logs =
    code === status ? "" : await (await home("shop.service")).exec("journalctl", "-n80", "-u", "shop*");
  assert.is(code, status, stdout + stderr + logs);
  return stdout + stderr;
}

test("a project starts in order, and its values arrive as they were written", async () => {
  write("compose.yaml", composeFile());
  write(".env", "PASSWORD='s3 $cr%et\"'\n");
  write("key.txt", "the key", 0o600);
  write("run.sh", "#!/bin/sh\nwget -qO- localhost\n", 0o755);
  write("site/index.html", "one");
  write("site/stray.service", "not a unit");
  write("settings/a", "a1");
  write("settings/b", "b1");
  write("image/Dockerfile", "FROM scratch\nADD root.tar /\nENV PATH=/bin\nVOLUME /cache\n");

  await rig.machines[0]!.exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin /root/i/data /root/i/tmp; cd /root/i; chmod 1777 tmp; cp /usr/bin/busybox bin
    for name in $(bin/busybox --list); do [ -e bin/$name ] || ln -s busybox bin/$name; done
    echo seed >data/seed; chown -R 1000:1000 data; tar -cf /srv/nas/shop/image/root.tar .`,
  );

  const output = await apply();
  assert.equal(
    output.match(/^Warning: .*/gm)?.map((line) => /compose.yaml:\d+: (\S+ makes|.*OCTAL)/.test(line)),
    [true, true],
    output,
  );

  const expected = [...words, 's3 $cr%et"'].map((word) => `<${word}>`).join("");
  assert.is(await inside("db", "cat /tmp/words"), expected);
  assert.is(await inside("db", 'printf %s "$LINES"'), words.join("|"));
  assert.is(
    await inside("db", 'printf %s "$ONE $OCTAL"'),
    `${words.filter((word) => !word.includes("\n")).join("|")} 0123`,
  );
  assert.is(await inside("db", "cat /run/secrets/key"), "the key");
  assert.match(await inside("web", "cat /uploads/migrated"), "seed");
  assert.not.match(await expect("cat", "shop-db.service"), "s3");
  assert.is(await (await fetch(`http://${(await home("shop.service")).address}:8080/`)).text(), "one");

  await inside("web", "echo -n cached >/cache/file");
  assert.is((await ctl(["diff", project])).code, 0);
});

test("a release restarts only the container that changed, and keeps what that has written", async () => {
  const [db, web] = [await idOf("db"), await idOf("web")];
  await inside("web", "echo -n b2 >/settings/b");
  write("site/index.html", "two");
  write("settings/a", "a2");
  write("compose.yaml", composeFile(undefined, ', "more:/more"'));
  await apply();
  assert.is(await idOf("db"), db);
  assert.is.not(await idOf("web"), web);
  assert.is(await inside("web", "cat /site/index.html /settings/a /settings/b /cache/file"), "twoa2b2cached");
});

test("a failed release is rolled back, and rollback undoes a good one", async () => {
  const db = await idOf("db");
  write("compose.yaml", composeFile('"false"'));
  const output = await apply(1);
  assert.match(output, /rolled back|previous revision/);
  assert.not.match(output, "not rolled back");

  await waitUntil(60_000, "the site is back", isUp);
  assert.is(await inside("web", "cat /site/index.html"), "two");
  await expect("rollback", "shop");
  assert.is(await inside("web", "cat /site/index.html /settings/a /settings/b"), "onea1b2");
  assert.is(await idOf("db"), db);
});

const awaitPause = `for name in db web; do
  files+=("$(findmnt -nt cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/$(podman inspect -f '{{.State.Pid}}' shop-$name)/cgroup)/cgroup.events")
done
until [[ $(<"\${files[0]}") = *"frozen 1"* && $(<"\${files[1]}") = *"frozen 1"* ]]; do sleep 0.01; done`;

test("a snapshot pauses the containers together, and a move loses nothing", async () => {
  await waitUntil(90_000, "the project would survive", isReady);
  const first = await home("shop.service");
  await first.exec("timeout", "60", "bash", "-c", awaitPause);
  await inside("db", "echo changed >/data/seed");

  const moved = await ctl(["move", "shop"]);
  assert.is(moved.code, 0, moved.stderr);
  assert.not.match(moved.stderr, "Warning");
  assert.is.not((await home("shop.service")).name, first.name);

  await waitUntil(60_000, "the site is up", isUp);
  assert.match(await inside("db", "cat /data/seed"), "changed");
  assert.match(await inside("web", "cat /uploads/migrated"), "seed", "the job has not run again");
});

/** Makes the next pause of a snapshot last for 40 s, which exceeds the start period and the time to stop. Resolves when it begins. */
async function prolongPause(): Promise<void> {
  const find = `#!/bin/sh
case $* in *cgroup.procs*) if rm /run/prolong 2>/dev/null; then sleep 40; fi ;; esac
exec /usr/bin/find "$@"`;

  const script = `printf %s "$0" >/usr/local/bin/find; chmod +x /usr/local/bin/find; touch /run/prolong
    timeout 90 sh -c 'while [ -e /run/prolong ]; do sleep 0.1; done'`;
  await (await home("shop.service")).exec("sh", "-ec", script, find);
}

test("a long pause makes no container unhealthy, and fails no release", async () => {
  const db = await idOf("db");
  await prolongPause();

  // The check of the new container needs the paused one.
  const check = 'healthcheck: { test: "wget -T 2 -qO- db:81/seed", interval: 2s }';
  write("compose.yaml", composeFile());

  write(
    "compose.override.yaml",
    `services: { probe: { image: base, command: sleep 999, init: true, ${check} } }`,
  );

  await apply();
  assert.is(await idOf("db"), db);
  assert.not.match(await expect("events"), /shop-(db|probe)\S* .*unhealthy/);

  rmSync(`${project}/compose.override.yaml`);
  await expect("apply", project, "--prune", "--prune-data", "--yes");

  await inside("db", ": >/data/stops");
  await prolongPause();
  await expect("restart", "shop-db");
  assert.match(await inside("db", "cat /data/stops"), "stopped");
});

test("stop, start and restore apply to all containers", async () => {
  await expect("stop", "shop");
  const machine = await home("shop.service");
  assert.is((await machine.exec("podman", "ps", "-q")).trim(), "");
  assert.not.match(await machine.exec("systemctl", "--failed"), "shop-");
  await expect("start", "shop");

  await inside("web", "echo kept >/uploads/file");
  await expect("backup", "run", "shop");

  const snapshot = JSON.parse(await expect("backup", "list", "shop", "--json")).snapshots.at(-1).id;
  await inside("web", "rm /uploads/file");
  await expect("backup", "restore", "shop", `--snapshot=${snapshot}`, "--yes");
  assert.match(await inside("web", "cat /uploads/file; wget -qO- db:81/seed"), "kept\nchanged");
});

test("replicas run apart from the group, and a new job that fails holds no release up", async () => {
  const replicas = `
  front:
    image: base
    command: httpd -f -p 80 -h /site
    stop_grace_period: 1s
    ports: ["8081:80"]
    volumes: ["./site:/site:ro", "nas:/nas"]
    healthcheck: { test: wget -qO- localhost }
    x-flotilla: { replicas: 2 }
    tmpfs: ["/cache"]
volumes: { nas: { driver_opts: { type: none, o: bind, device: /srv/nas } } }`;

  write("compose.yaml", composeFile());
  write("compose.override.yaml", `services:${replicas.replace(/tmpfs.*/, "")}`);
  assert.match(await apply(1), 'add tmpfs: ["/cache"]');

  write("compose.override.yaml", `services:${replicas}`);
  await apply();

  for (const { address } of [await home("shop-front@1.service"), await home("shop-front@2.service")]) {
    assert.is(await (await fetch(`http://${address}:8081/`)).text(), "two");
  }

  const job = "job: { image: base, command: 'false' }";
  const web = "web: { depends_on: { job: { condition: service_completed_successfully } } }";
  write("compose.override.yaml", `services:\n  ${job}\n  ${web}${replicas}`);
  await apply(1);
  await waitUntil(60_000, "the site is back", isUp);
  rmSync(`${project}/compose.override.yaml`);
  await expect("apply", project, "--prune", "--prune-data", "--yes");
  assert.not.match(await expect("list-unit-files"), /front|job/);
});

test("the project fails over with its data and their owners", async () => {
  await inside("db", "chmod 750 /data");
  await expect("backup", "run", "shop");

  const machine = await home("shop.service");
  await machine.vanish();

  const isElsewhere = async (): Promise<boolean> =>
    (await unit("shop-web.service"))?.machine?.address.startsWith(machine.address) === false && isUp();

  await waitUntil(150_000, "the site is up elsewhere", () => isElsewhere().catch(() => false));
  assert.match(await inside("db", "stat -c %u:%a /data; cat /data/seed"), "1000:750\nchanged");
  assert.is(await inside("web", "cat /cache/file"), "cached");
});

test("the rendered files work with plain systemctl", async () => {
  const machine = await home("shop.service");
  await expect("destroy", "shop");

  write("compose.yaml", `name: plain\n${composeFile()}`);
  await expect("render", `${project}/compose.yaml`, "-o", `${shared}/plain`);

  execFileSync("podman", ["save", "-q", "-o", `${shared}/image.tar`, "localhost/shop-db"]);
  await machine.exec(
    "sh",
    "-ec",
    `podman load -qi /srv/nas/image.tar; podman tag localhost/shop-db localhost/plain-db
    cp /srv/nas/plain/* /etc/containers/systemd; systemctl enable --now /etc/containers/systemd/plain.service`,
  );

  const page = () =>
    fetch(`http://${machine.address}:8080/`, { signal: AbortSignal.timeout(2_000) }).then(
      (answer) => answer.text(),
      String,
    );

  await waitUntil(60_000, "the site is up", async () => (await page()) === "two");
  await machine.exec("podman", "exec", "plain-web", "sh", "-c", "echo -n plain >/cache/file");
  await machine.exec("systemctl", "restart", "plain-web");
  assert.is(await machine.exec("podman", "exec", "plain-web", "cat", "/cache/file"), "plain");

  await machine.exec("systemctl", "stop", "plain");
  assert.is((await machine.exec("podman", "ps", "-q")).trim(), "");
});

test.run();
