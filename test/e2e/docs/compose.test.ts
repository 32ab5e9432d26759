import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { installPackages } from "../../tools/rig/install.ts";
import {
  hostPodman,
  openContainerRig,
  packRedis,
  podmanPackages,
  useOwnPodmanStorage,
} from "../../tools/rig/podman.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";

// The guide starts from a project that Docker Compose has run on m1. The guide to containers continues on its cluster.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);

const rig = await openContainerRig(
  {
    name: "test-compose-guide",
    machines: 3,
    packages: [...podmanPackages, "docker.io", "docker-cli", "docker-compose", "busybox-static"],
  },
  ["/var/lib/containers", "/var/lib/docker"],
);

useOwnPodmanStorage(rig);
const [server, ...others] = rig.machines as [Machine, ...Machine[]];
const reader = await openReader(rig);

async function writeBuildContexts(): Promise<void> {
  await server.exec("mkdir", "/srv/shop/db", "/srv/shop/web");
  await packRedis(server, "/srv/shop/db/root.tar");

  await server.exec(
    "sh",
    "-ec",
    `cd /srv/shop
    install -d -o 999 -g 999 -m 700 data; tar -rf db/root.tar data; rmdir data
    cp /usr/bin/busybox web
    printf '%s\\n' 'FROM scratch' 'ADD root.tar /' "CMD $0" >db/Dockerfile
    printf '%s\\n' 'FROM scratch' 'COPY busybox /' "CMD $1" >web/Dockerfile`,
    // Without a dump at shutdown, the volume keeps the same files.
    JSON.stringify([
      ..."redis-server --dir /data --appendonly yes --protected-mode no --save".split(" "),
      "",
    ]),
    JSON.stringify("/busybox httpd -f -u 33:33 -h /uploads".split(" ")),
  );
}

const inWeb = (machine: Machine, container: string, script: string): Promise<string> =>
  machine.exec(...container.split(" "), "/busybox", "sh", "-ec", script);

const askRedis = (command: string): string => `printf '${command}\\r\\nQUIT\\r\\n' | /busybox nc db 6379`;

const listFiles = (machine: Machine, ...directories: string[]): Promise<string> =>
  machine.exec(
    "sh",
    "-ec",
    `for d; do find "$d" -printf '%P %U:%G %m %l\\n' | sort; done`,
    "sh",
    ...directories,
  );

test("the commands of guides/compose.md work as written, and the data survive a power cut", async () => {
  const [composeFile, ...steps] = stepsOfPage("guides/compose.md");
  await reader.follow([composeFile!]);

  for (const machine of others) {
    await machine.exec("systemctl", "disable", "--now", "docker.service", "docker.socket");
  }

  await writeBuildContexts();
  await server.exec(
    "sh",
    "-ec",
    `cd /srv/shop; systemctl enable --now docker.service
    install -d -o 33 -g 33 -m 2750 uploads
    echo hello | install -o 33 -g 44 -m 600 /dev/stdin uploads/hello.txt; ln -s hello.txt uploads/link
    DOCKER_BUILDKIT=0 docker compose up --detach`,
  );

  const store = `until ${askRedis("SET greeting hello")}; do /busybox sleep 1; done`;
  await inWeb(server, "timeout 60 docker exec shop-web-1", store);

  const before = await listFiles(server, "/var/lib/docker/volumes/shop_data/_data", "/srv/shop/uploads");
  assert.match(before, /appendonly\S* 999:/);

  await reader.follow(steps);

  const text = "flotillactl list-units --no-legend --fields machine-name shop.service";
  const name = (await reader.run({ at: "the new machine", text })).trim();
  const heir = others.find((machine) => machine.name === name);
  assert.ok(heir, name);

  await reader.run({
    at: "the upload",
    text: `curl -fsS -m 10 http://${heir.address}:8080/hello.txt`,
    until: "^hello",
  });

  assert.match(await inWeb(heir, "podman exec shop-web", askRedis("GET greeting")), "hello");
  const dataset = "/var/lib/flotilla-compose/shop";
  assert.is(await listFiles(heir, `${dataset}/volumes/data`, `${dataset}/directories/uploads`), before);
});

test("the commands of guides/containers.md work as written", async () => {
  await reader.powerOn();
  await reader.run({
    at: "the image",
    text: `cp -r shop/web image; cd image; echo pictures >index.html
    echo 'COPY --chown=33 index.html /uploads/' >>Dockerfile; podman build -t gallery .`,
  });

  await reader.follow(stepsOfPage("guides/containers.md"));
});

test.run();
