import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, flotillactl } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

// `ps`, `logs` and `why` for a Compose project and for plain units, through a crash loop, a move and a power cut.
// FLOTILLA_TRANSCRIPT=1 prints each command with its output and duration.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-diagnosis", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
const { ctl, home, unit, leader } = await bootstrapCluster(rig);
const shared = rig.storage.directory;

async function run(line: string, status: number | null = 0) {
  const startMs = performance.now();
  const result = await ctl(line.split(" "));
  const text = `$ ${line} (${Math.round(performance.now() - startMs)} ms)\n${result.stdout}${result.stderr}`;
  if (process.env["FLOTILLA_TRANSCRIPT"]) console.log(text);
  if (status !== null) assert.is(result.code, status, text);

  return result;
}

const linesOf = (text: string) => text.split("\n").filter(Boolean);
const ps = async (name: string) => JSON.parse((await run(`ps --json ${name}`)).stdout);
const ticksIn = (text: string) => [...text.matchAll(/^shop-db +\| tick (\d+)$/gm)].map(([, n]) => Number(n));

const assertComplete = (ticks: number[]) =>
  assert.equal(
    ticks,
    ticks.map((_, index) => index + 1),
  );

/** All members, with this machine's first. */
const endpoints = (first) =>
  `--endpoint=${[...new Set([first, ...rig.machines])].map(({ address }) => `https://${address}:7401`)}`;

const compose = `
# The longer lease after a change of leader would use up nearly all of the default limit.
x-flotilla: { interval: 10s, max_data_loss: 5m }
services:
  db:
    build: image
    image: base
    command: [sh, -c, 'trap exit TERM; while :; do echo >>/data/n && echo tick $$(wc -l </data/n); sleep 3; done']
    volumes: ["data:/data"]
    restart: always
  web:
    image: base
    command: [sh, -c, 'if [ -e /data/broken ]; then echo "bad setting" >&2; exit 1; fi; echo serving; exec httpd -f -p 80']
    ports: ["8080:80"]
    volumes: ["data:/data"]
    stop_grace_period: 1s
    restart: unless-stopped
    healthcheck: { test: "true", interval: 10s }
volumes: { data: }
`;

const marker = "/var/lib/flotilla-compose/shop/volumes/data/broken";

let follower: ReturnType<typeof spawn> | undefined;
const followed = { stdout: "", stderr: "" };
test.after(() => void follower?.kill());

test("logs has only the applications' lines, and ps one line for each service", async () => {
  mkdirSync(`${shared}/shop/image`, { recursive: true });
  writeFileSync(`${shared}/shop/compose.yaml`, compose);
  writeFileSync(`${shared}/shop/image/Dockerfile`, "FROM scratch\nADD root.tar /\nENV PATH=/bin\n");

  await rig.machines[0]!.exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin; cd /root/i; cp /usr/bin/busybox bin; for name in sh wc sleep httpd true; do ln -s busybox bin/$name; done
    tar -cf /srv/nas/shop/image/root.tar .`,
  );

  await run(`apply ${shared}/shop`);
  const state = `${rig.directory}/operator/rig.flotilla`;
  const keys = [
    `--ca-file=${state}/ca.crt`,
    `--cert-file=${state}/operator.crt`,
    `--key-file=${state}/operator.key`,
  ];

  follower = spawn(flotillactl, [
    endpoints(await home("shop.service")),
    ...keys,
    "logs",
    "-f",
    "-n",
    "all",
    "shop",
  ]);

  for (const name of ["stdout", "stderr"] as const) {
    follower[name]!.on("data", (chunk) => (followed[name] += chunk));
  }

  const { stdout } = await run("logs --since 1h shop");
  assert.equal(
    linesOf((await run("ps")).stdout).map((line) => line.split(" ")[0]),
    ["SERVICE", "shop-db", "shop-web"],
  );
  assert.equal(
    linesOf(stdout).filter((line) => !line.includes("| tick ")),
    ["shop-web | serving"],
  );
  assert.is((await run("logs -n 1 shop-web")).stdout, "shop-web | serving\n");
  assert.is((await run("logs --until yesterday shop-web")).stdout, "");
  assert.is.not((await run("logs --since yesterday --until now shop-web")).stdout, "");
  assert.is((await run(`logs --since ${new Date().toISOString()} shop-web`)).stdout, "");

  const [web] = await ps("shop-web");
  assert.equal([web.state, web.health, web.addresses], ["running", "healthy", [`${web.ip}:8080`]]);
});

test("a crash loop is seen under the project's name", async () => {
  const machine = await home("shop.service");
  await machine.exec("touch", marker);

  try {
    await machine.exec("podman", "kill", "shop-web");
    await waitUntil(
      120_000,
      "web crashes",
      async () => (await unit("shop-web.service"))?.health?.code === "crash-loop",
    );

    const [why, table, logs] = [
      await run("why shop"),
      await run("ps shop"),
      await run("logs -t -n 2 shop-web"),
    ];
    assert.match(why.stdout, /^Project shop: 1 crashing, 1 running\.[\s\S]*\| bad setting/);
    assert.match(table.stdout, /shop-web .* crashing/);
    assert.match(logs.stdout, /^(shop-web \| \S+Z bad setting\n){2}$/);
    assert.is((await ctl(["status", "shop"])).code, 3);
    await waitUntil(30_000, "the restarts are counted", async () => (await ps("shop-web"))[0].restarts > 1);
  } finally {
    await machine.exec("rm", marker);
  }
});

test("restart starts all containers of a stopped project", async () => {
  const states = async () => (await ps("shop")).map(({ state }) => state);
  await run("stop shop");
  assert.match((await run("why shop")).stdout, "flotillactl start shop");
  assert.is((await states())[0], "stopped");

  await run("restart shop");
  assert.equal(await states(), ["running", "running"]);
});

async function awaitFollower(): Promise<void> {
  const [last] = ticksIn((await run("logs -n 1 shop-db")).stdout);
  const length = followed.stdout.length;
  await waitUntil(60_000, "the follower has new lines", async () =>
    ticksIn(followed.stdout.slice(length)).some((tick) => tick > last!),
  );
}

test("after a move and a move back, no line is missing or repeated", async () => {
  const first = await home("shop.service");
  for (const line of ["move shop", `move shop ${first.name}`]) {
    await run(line);
    await awaitFollower();
  }

  assertComplete(ticksIn((await run("logs -n 1000 shop")).stdout));
  assertComplete(ticksIn(followed.stdout));
});

test("when the project, the leader and the client's member lose power together, ps answers and logs follows", async () => {
  const machine = await home("shop.service");
  await waitUntil(
    90_000,
    "the project would survive",
    async () => (await ctl(["ready", "--unit=shop"])).code === 0,
  );

  if ((await leader()) !== machine) await run(`member transfer ${machine.name}`);
  await machine.kill();

  for (let round = 0; round < 3; round++) {
    const { stdout, stderr } = await run(`${endpoints(machine)} ps`, null);
    assert.match(stdout, /shop-db .* unknown/);
    assert.match(stderr, new RegExp(`no answer from ${machine.name}|no leader`));
  }

  await waitUntil(180_000, "the project has failed over", async () => {
    const [on] = (await unit("shop-db.service"))?.observed ?? [];
    return on?.active === "active" && on.machine.address !== machine.address;
  });

  await awaitFollower();
  const missing = new RegExp(`the lines on ${machine.name} .* are missing`);
  assert.match((await run("logs shop")).stderr, missing);

  await waitUntil(60_000, "the follower names the machine", async () => missing.test(followed.stderr));
  await run(`${endpoints(machine)} ps`);
  follower!.kill("SIGINT");
  assert.equal(await once(follower!, "close"), [130, null]);
  assert.not.match(followed.stderr, "Error");
});

test("ps measures what a plain service uses, and why shows how one fails", async () => {
  const write = (name, command) =>
    writeFileSync(`${shared}/${name}.service`, `[Service]\nExecStart=${command}\n`);

  write("busy", `/usr/bin/perl -e '$$x = "x"; $$x x= 64 << 20; 1 while 1'`);
  write("typo", "/usr/bin/nothing");
  await run(`start ${shared}/busy.service`);

  try {
    await waitUntil(30_000, "the service is measured", async () => {
      const [{ memoryBytes, cpuPercent, uptimeS }] = await ps("busy");
      return memoryBytes > 64 << 20 && memoryBytes < 100 << 20 && cpuPercent > 1 && uptimeS > 0;
    });
  } finally {
    await run("destroy busy");
  }

  await run(`start ${shared}/typo.service`, 1);
  const { stdout } = await run("why typo");
  await run("destroy typo");
  assert.match(stdout, /\| .*nothing.*No such file/);
});

test.run();
