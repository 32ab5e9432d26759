import { readFileSync, writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { withComposeKeys } from "../../../../src/features/containers/decisions/compose/hints.ts";
import { choosePlatform } from "../../../../src/features/containers/decisions/compose/platform.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeGenerator } from "./generator.ts";

const test = workspaceSuite("builds of a Compose project");
const stopped = "echo Cannot connect >&2; exit 125";
const on = (processor: string): string => `[ $1 = build ] || echo linux/${processor}`;

test.before.each((context) => {
  fakeGenerator(context);
  const { write, place, run } = context;

  /** Applies a project with imitations of the engines, and returns the output with their command lines. */
  context.apply = async (status: number, engines: Record<string, string>, service = "", top = "") => {
    write({
      calls: "",
      "shop/Dockerfile": "FROM scratch",
      "shop/compose.yaml": `services: { web: { build: ., ${service} } }\n${top}`,
    });

    for (const [name, body] of Object.entries(engines)) {
      writeFileSync(place(`bin/${name}`), `#!/bin/sh\necho ${name} "$@" >>calls\n${body}\n`, { mode: 0o755 });
    }

    process.env["PATH"] = place("bin");
    return (await run(status, "apply shop")) + readFileSync(place("calls"), "utf8");
  };
});

test("Docker builds for the machines if Podman's virtual machine is stopped", async ({ apply }) => {
  assert.match(
    await apply(0, { podman: stopped, docker: on("arm64") }),
    /^docker build .*--platform=linux\/amd64 /m,
  );
});

test("no build sees a secret file, and the user's ignore file still counts", async ({
  apply,
  write,
  place,
}) => {
  write({
    "shop/.dockerignore": "/*.log\n!restic.env",
    "shop/restic.env": "RESTIC_PASSWORD=x",
    "shop/keys/db+[1].txt": "x",
    "shop/.env": "A=b",
    "shop/web.env": "A=b",
    "shop/job.service": "[Service]\nExecStart=/bin/job\n[X-Flotilla]\nSecret=job.key\n",
    "shop/job.key": "x",
    "shop/units/mail/mail.service": "[Service]\nExecStart=/bin/mail\n[X-Flotilla]\nSecret=a.key\n",
    "shop/units/mail/mail.service.d/b.conf": "[X-Flotilla]\nSecret=b.key\n",
    "shop/units/mail/a.key": "x",
    "shop/vendor/foreign.service": "\0",
    "shop/units/mail/b.key": "x",
    "shop/flotilla.toml": '[[render]]\ntemplate = "redis.service"\nset = { local = true, password = "pw" }',
    "shop/pw": "x",
  });

  const top = 'secrets: { db: { file: "keys/db+[1].txt" } }\nx-flotilla: {}';
  const keep = (option, suffix) =>
    `${on("amd64")}; for word; do case $word in ${option}=*) /bin/cat "\${word#*=}${suffix}" >ignored; esac; done`;

  for (const engines of [
    { podman: keep("--ignorefile", "") },
    { podman: stopped, docker: keep("--file", ".dockerignore") },
  ]) {
    write({ ignored: "" });
    await apply(0, engines, "env_file: web.env", top);
    assert.is(
      readFileSync(place("ignored"), "utf8"),
      "*.log\n!restic.env\njob.key\nkeys/db\\+\\[1\\].txt\npw\nrestic.env\nunits/mail/a.key\nunits/mail/b.key\n",
    );
  }
});

test("of the ignore files beside a Dockerfile, Podman's choice counts", async ({ apply, write }) => {
  write({
    "shop/Dockerfile.containerignore": "unused",
    "shop/Dockerfile.dockerignore": "used",
    "shop/restic.env": "RESTIC_PASSWORD=x",
  });

  const record = `for word; do case $word in --ignorefile=*) /bin/cat "\${word#*=}" >>calls; esac; done`;
  assert.match(await apply(0, { podman: `${on("amd64")}; ${record}` }), "\nused\nrestic.env\n");
});

test("a native build and an explicit platform stay as they are", async ({ apply }) => {
  assert.match(await apply(0, { podman: on("amd64") }), /^podman build (?!.*--platform)/m);
  assert.equal(
    (await apply(0, { podman: on("arm64") }, "platform: linux/386")).match(/--platform\S+(?= \/)/g),
    ["--platform=linux/386"],
  );
});

test("an explicit platform that the machines must emulate draws a warning", async ({ apply }) => {
  const applyFor = (platform: string) => apply(0, { podman: on("arm64") }, `platform: ${platform}`);
  assert.match(
    await applyFor("linux/arm64/v8"),
    /built for linux\/arm64\/v8, which needs emulation on \S+ \(linux\/amd64\)/,
  );

  for (const native of ["linux/amd64", "linux/amd64/v2", "linux/x86_64", "linux/386", "linux"]) {
    assert.not.match(await applyFor(native), "emulation");
  }
});

test("stopped engines, missing emulation and a foreign image have remedies", async ({ apply }) => {
  assert.match(
    await apply(1, { podman: stopped, docker: stopped }),
    /docker does not answer: Cannot connect.*podman machine start/s,
  );
  assert.match(await apply(1, { podman: "[ $1 != build ] || ! echo Exec format error" }), "qemu-user-static");
  assert.match(withComposeKeys("use a build for that processor"), "platform");
});

test("only the machines that may run the project count", async ({ apply, cluster }) => {
  cluster.leader.controllers.get("m2").link.readPlatform = async () => "linux/arm64";
  cluster.replica.state.machines.get("m2").metadata = { cpu: "arm" };

  const selected = await apply(0, { podman: on("amd64") }, "", "x-flotilla: { metadata: [cpu=arm] }");
  assert.match(selected, "--label=flotilla.platform=linux/arm64 --platform=linux/arm64");
  assert.match(cluster.replica.state.units.get("shop-web.service").text, "MachineMetadata=cpu=arm");
  assert.not.match(selected, "cannot run on");
  assert.match(
    await apply(0, {}),
    /built for linux\/arm64, so the project cannot run on \S+ \(linux\/amd64\)/,
  );
});

test("a new project is built for the most machines that answer", () => {
  const machines = ["a", "b", "b", null, null, null].map((platform, i) => ({
    id: `${i}`,
    name: `m${i}`,
    platform,
  }));
  assert.is(choosePlatform(machines, undefined).platform, "b");
});

test.run();
