import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { hostPodman, openContainerRig, podmanPackages, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";
import { buildProbeImage, writeShared } from "../fixtures/probe-image.ts";

// One project runs under Docker Compose on m3, and under apply on m1. Where the expected results differ, the difference is listed in
// docs/reference/compose.md.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);
const packages = [...podmanPackages, "docker.io", "docker-cli", "docker-compose", "busybox-static"];

const rig = await openContainerRig({ name: "test-compose-diff", machines: 3, packages }, [
  "/var/lib/containers",
  "/var/lib/docker",
]);

useOwnPodmanStorage(rig);
const [own, standby, reference] = rig.machines as [Machine, Machine, Machine];

for (const machine of [own, standby]) {
  await machine.exec("systemctl", "disable", "--now", "docker.service", "docker.socket");
}

await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 12000\n\n");
const { expect, ctl, home, unit } = openCluster(rig, 300_000);
await buildProbeImage(rig);

const base = "extends: { file: common/base.yaml, service: base }";

writeShared(rig, {
  "app/compose.yaml": `
x-flotilla: { machine: "${(await own.exec("cat", "/etc/machine-id")).trim()}", interval: 1h }
include: [side/compose.yaml]
services:
  db:
    ${base}
    restart: always
    command: sh -c 'hostname >>/s/db; until [ -e /s/early ]; do sleep 1; done; sleep 9; touch /s/ready; exec idle'
    networks: { default: { aliases: [store] } }
    healthcheck:
      test: if mkdir /s/slow; then sleep 3; false; elif mkdir /s/hung; then exec sleep 777; else test -e /s/ready; fi
      interval: 2s
      timeout: 2s
      retries: 90
  seed:
    ${base}
    command: sh -c 'echo ran >>/s/seed'
    healthcheck: { test: "false", interval: 1s }
  early:
    ${base}
    depends_on: [db, seed]
    command: sh -c 'echo ran >>/s/early; exec idle'
  job:
    ${base}
    command: sh -c 'sleep 2; echo ran >>/s/job'
  worker:
    ${base}
    deploy: { restart_policy: { condition: on-failure, max_attempts: 5 } }
    stop_grace_period: 1s
    command: sh -c 'echo ran >>/s/worker; until [ -s /s/exit ]; do sleep 1; done; read n </s/exit; rm /s/exit; exit $$n'
  web:
    ${base}
    restart: unless-stopped
    depends_on: { db: { condition: service_healthy }, job: { condition: service_completed_successfully } }
    command: sh -c 'ls /s/job /s/ready >/s/web; httpd -h /s; exec idle'
    ports: ["8080:80"]
    volumes: ["./notes.txt:/notes.txt", "./site:/site:ro"]
    device_cgroup_rules: ["c 1:7 rw"]
volumes: { state: }
networks: { default: { driver_opts: { com.docker.network.driver.mtu: 1400 } } }
`,
  "app/common/base.yaml": `services:
  base: { image: localhost/probe, pull_policy: missing, env_file: base.env, volumes: ["state:/s"] }\n`,
  "app/common/base.env": "ORIGIN=common\n",
  "app/side/compose.yaml": `services:
  owner: { image: localhost/probe, container_name: owner, command: "sh -c 'httpd -h /etc; exec idle'" }
  side: { image: localhost/probe, network_mode: "container:owner", depends_on: [owner], environment: ["ORIGIN=\${ORIGIN}"] }\n`,
  "app/side/.env": "ORIGIN=side\n",
  "app/notes.txt": "shipped\n",
  "app/site/page": "page\n",
});

interface Engine {
  readonly machine: Machine;
  up(): Promise<unknown>;
  control(verb: "restart" | "stop" | "start", service: string): Promise<unknown>;
  run(service: string, script: string): Promise<string>;
  stateOf(service: string): Promise<string | undefined>;
}

const compose = (...words: string[]): Promise<string> =>
  reference.exec("docker", "compose", "--project-directory=/srv/app", ...words);

const docker: Engine = {
  machine: reference,
  up: () => compose("up", "--detach"),
  control: compose,
  run: (service, script) => compose("exec", "-T", service, "sh", "-ec", script),
  stateOf: async (service) => {
    const { State, ExitCode } = JSON.parse(await compose("ps", "--all", "--format=json", service));
    return State === "exited" && ExitCode !== 0 ? "failed" : State;
  },
};

const flotilla: Engine = {
  machine: own,
  up: () => expect("apply", `${rig.storage.directory}/app`, "--timeout", "150"),
  control: (verb, service) => expect(verb, `app-${service}`),
  run: (service, script) => runInProject(home, "app", service, script),
  stateOf: async (service) => (await unit(`app-${service}.service`))?.observed[0]?.sub,
};

const both = <T>(act: (engine: Engine) => Promise<T>): Promise<T[]> =>
  Promise.all([docker, flotilla].map(act));

/** Waits until both engines give their expected answers, in which white space does not count. */
async function compare(
  ask: (engine: Engine) => Promise<unknown>,
  ofDocker: string,
  ofFlotilla = ofDocker,
  limitMs = 20_000,
): Promise<void> {
  let answers: string[] = [];

  const agree = async (): Promise<boolean> => {
    answers = await both(async (engine) =>
      String(await ask(engine).catch(String))
        .trim()
        .replace(/\s+/g, " "),
    );

    return answers[0] === ofDocker && answers[1] === ofFlotilla;
  };

  await waitUntil(limitMs, "the answers are as expected", agree).catch(async () => {
    console.log(answers, await own.exec("journalctl", "-n", "30", "-o", "cat", "-u", "app-*"));
    assert.equal(answers, [ofDocker, ofFlotilla]);
  });
}

const inside = (service: string, script: string) => (engine: Engine) => engine.run(service, script);
const stateOf = (service: string) => (engine: Engine) => engine.stateOf(service);

const page =
  (path: string) =>
  async ({ machine }: Engine) =>
    (await fetch(`http://${machine.address}:8080/${path}`, { signal: AbortSignal.timeout(5_000) })).text();

test("services start in order, although a check is slow, hangs, and needs a dependant", async () => {
  await reference.exec(
    "sh",
    "-ec",
    "systemctl enable --now docker; cp -r /srv/nas/app /srv; DOCKER_BUILDKIT=0 docker build -t localhost/probe /srv/nas/probe",
  );

  await both((engine) => engine.up());
  await compare(page("web"), "/s/job /s/ready");
  assert.not.match(await expect("logs", "app-db", "--tail", "200"), "health_status");
});

test("a check that hangs leaves no process, during the start or later", async () => {
  const left = inside("db", "test -d /s/hung; ps | grep -c '[s]leep 777' || true");
  await compare(left, "0");
  await both(inside("db", "rmdir /s/hung"));
  await compare(left, "0");
});

test("a service that exits with 0 has completed", async () => {
  await compare(stateOf("seed"), "exited");
  await compare(page("seed"), "ran");
  assert.not.match((await ctl(["cluster", "status"])).stdout, /seed\S* (is|failed)/);
});

test("on-failure restarts after a failure or a kill, but not after a success", async () => {
  for (const [status, runs] of [
    [1, "ran ran"],
    [137, "ran ran ran"],
    [0, "ran ran ran"],
  ] as const) {
    await both(inside("web", `echo ${status} >/s/exit`));
    await compare(page("worker"), runs);
  }

  await compare(stateOf("worker"), "exited");
});

test("a stop is no failure, and a service that ends by a signal has not completed", async () => {
  await flotilla.control("stop", "early");
  assert.is(await flotilla.stateOf("early"), "dead");

  await flotilla.control("start", "early");
  await both(inside("early", "(sleep 2; kill 1) >/dev/null 2>&1 &"));
  await compare(stateOf("early"), "failed");
  await both((engine) => engine.control("restart", "early"));
});

test("containers find each other under the same names", async () => {
  const names = "db store app-db-1 db.app_default owner $(head -n 1 /s/db)";
  const unknown = `for name in ${names}; do nc -w 2 $name 1 2>&1 | grep -q refused || echo $name; done`;
  await compare(inside("web", unknown), "");
});

test("include, extends, driver_opts and a shared network namespace have the same effects", async () => {
  await compare(inside("web", "echo $ORIGIN; cat /sys/class/net/eth0/mtu"), "common 1400");
  await compare(
    inside("side", "echo $ORIGIN; wget -qO- 127.0.0.1/hostname | grep -cx $(hostname)"),
    "side 1",
  );
});

test("a mounted file is writable, and a read-only directory is not", async () => {
  await both(inside("web", "echo written >>/notes.txt"));
  await compare(
    inside("web", "touch /site/new 2>/dev/null || cat /site/page /notes.txt"),
    "page shipped written",
  );
});

test("a restart keeps the host name and repeats no completed service; only Docker keeps the container's own files", async () => {
  await both(inside("db", "touch /tmp/own"));
  await both((engine) => engine.control("restart", "db"));
  await compare(inside("db", "wc -l </s/db; uniq /s/db | wc -l; cat /s/seed /s/job"), "2 1 ran ran");
  await compare(inside("db", "ls /tmp"), "own", "");
});

test("only Docker repeats completed services for an unchanged file", async () => {
  await both((engine) => engine.up());
  await compare(page("seed"), "ran ran", "ran");
});

test("a reboot keeps data and host names, and repeats no job", async () => {
  await both(inside("web", "echo before >/s/seed"));
  for (const { machine } of [docker, flotilla]) await machine.reboot();
  await compare(page("seed"), "before", "before", 120_000);
  await compare(inside("web", "wc -l </s/db; uniq /s/db | wc -l; cat /notes.txt"), "3 1 shipped written");
});

test.run();
