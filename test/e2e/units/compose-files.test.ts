import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { artifactDirectory } from "../../../src/core/lease/paths.ts";
import { skipFileIf } from "../../needs.ts";
import { openCluster } from "../../tools/rig/cluster.ts";
import { openContainerRig, podmanPackages, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { runInProject } from "../fixtures/compose.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// The files of a Compose project in real containers: shared, private, missing and imported ones.

skipFileIf(rigAvailable());
const packages = [...podmanPackages, "busybox-static", ...poolPackages];
const rig = await openContainerRig({ name: "test-compose-files", machines: 1, packages });
useOwnPodmanStorage(rig);
await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 30000\n");
const cluster = openCluster(rig, 240_000);
const { call } = commandsOn(cluster);
const shell = (script: string) => rig.machines[0]!.exec("sh", "-ec", script);

const inside = async (service: string, script: string) =>
  (await runInProject(cluster.home, "shop", service, script)).trim().replaceAll("\n", " ");

const project = `${rig.storage.directory}/shop`;

function write(files: Record<string, string>, mode = 0o644) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${project}/${name}`), { recursive: true });
    writeFileSync(`${project}/${name}`, `${text}\n`, { mode });
  }
}

async function apply() {
  const { code, stderr } = await cluster.ctl(["apply", project, "--timeout", "120"]);
  assert.is(code, 0, stderr);
}

const common = { build: "image", command: "sleep 9999", stop_signal: "SIGKILL", network_mode: "none" };
const mounts = (paths: string, flag = "") => paths.split(" ").map((path) => `./${path}:/${path}${flag}`);

const services = {
  reader: { ...common, volumes: mounts("certs/chain.pem site key plugins", ":ro") },
  writer: {
    ...common,
    user: "app",
    depends_on: ["reader"],
    volumes: [
      ...mounts("certs site/menu.json site/uploads proxy.conf app.db rules"),
      ...mounts("key", ":ro"),
    ],
  },
};

test("an import names the files that differ, and keeps the chosen ones", async () => {
  write({
    "compose.yaml": JSON.stringify({ services }),
    "image/Dockerfile": "FROM scratch\nADD root.tar /\nENV PATH=/bin\nVOLUME /data",
    "certs/chain.pem": "first",
    "site/menu.json": "first",
    "site/.env": "KEY=hunter2",
    "proxy.conf": "local",
    "app.db": "local",
    "rules/dns.conf": "local",
  });

  write({ key: "private", "certs/key": "private" }, 0o600);
  await shell(`mkdir -p /root/i /srv/old/rules; cd /root/i; mkdir -p bin etc data certs site/uploads; cp /usr/bin/busybox bin
    printf 'root:x:0:0::/:\\napp:x:70:71::/:\\n' >etc/passwd; chown 70:71 certs site/uploads; chown 99:99 data
    for name in sh sleep cat stat ls; do ln -s busybox bin/$name; done; tar -cf ${rig.storage.mountPoint}/shop/image/root.tar .
    cd /srv/old; echo server | tee proxy.conf app.db rules/dns.conf`);

  const run = (...flags: string[]) =>
    call(["data", "import", project, "--from", "m1:/srv/old", "--yes", ...flags]);

  const { code, stderr } = await run();
  assert.is(code, 0, stderr);

  for (const name of ["proxy.conf", "app.db", "rules/dns.conf"]) assert.match(stderr, `--keep-local ${name}`);
  const second = await run("--keep-local", "proxy.conf", "--keep-local", "rules");
  assert.is(second.code, 0, second.stderr);

  await apply();
  assert.is(await inside("writer", "cat /proxy.conf /rules/dns.conf /app.db"), "local local server");
});

test("private files belong to the container's user", async () => {
  assert.is(
    await inside("writer", "cat /key /certs/key; stat -c %u:%a /key /certs/key"),
    "private private 70:400 70:600",
  );
  assert.is(await inside("reader", "cat /key; stat -c %u:%a /key"), "private 99:400");
});

test("other users of the machine cannot read a mounted directory", async () => {
  const path = (await shell(`ls ${artifactDirectory}/*/*/site/.env`)).trim();
  assert.match(await shell(`runuser -u nobody -- cat ${path} 2>&1 || true`), "Permission denied");
  assert.is(await inside("reader", "cat /site/.env"), "KEY=hunter2");
});

test("a missing directory is empty", async () => {
  assert.is(await inside("reader", "ls -A /plugins"), "");
});

test("a reader sees a release, and then the writes of another container", async () => {
  write({ "certs/chain.pem": "second", "site/menu.json": "second" });
  await apply();

  const files = "/certs/chain.pem /site/menu.json /site/uploads/new";
  await inside("writer", `for file in ${files}; do echo written >>$file; done`);
  assert.is(await inside("reader", `cat ${files}`), "second written second written written");
  await cluster.expect("diff", project);
});

test.run();
