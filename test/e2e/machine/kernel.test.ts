import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Machine } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { LIMIT_MS, openKernelCluster } from "../fixtures/debian-kernel.ts";

// What only a real kernel shows. m1 has Debian's defaults. m2 has permissive SELinux and, like a Raspberry Pi, no memory controller.

const { cluster, workers, bootstrapOutput, writeProject } = await openKernelCluster(import.meta.url, {
  packages: ["selinux-policy-default"],
  qemu: [{}, { kernelArguments: ["cgroup_disable=memory", "security=selinux", "enforcing=0", "audit=0"] }],
});

const [m1, m2] = workers;

/** The container logs whether it can signal its child. It allocates without bounds once /grow exists. */
const program = `sleep 1000 & kill $! && echo signal=sent || echo signal=denied
until [ -e /grow ]; do sleep 2; done; exec tail /dev/zero\n`;

function apply(
  name: string,
  machine: Machine,
  services: Readonly<Record<string, string>>,
): ReturnType<typeof cluster.ctl> {
  const common = `build: image, network_mode: none, restart: always, command: sh /program, volumes: ["./program:/program:ro"]`;
  const lines = Object.entries(services).map(([service, more]) => `  ${service}: { ${common}, ${more} }\n`);
  const text = `x-flotilla: { metadata: [host=${machine.name}] }\nservices:\n${lines.join("")}`;
  return cluster.ctl(["apply", writeProject(name, { "compose.yaml": text, program })]);
}

const journalOf = (machine: Machine, unit: string): Promise<string> =>
  machine.exec("journalctl", "-o", "cat", "-u", unit);

test("with no-new-privileges, AppArmor denies signals, and the warning's remedy allows them", async () => {
  const { code, stderr } = await apply("shop", m1, {
    limited: "mem_limit: 32m",
    strict: "security_opt: [no-new-privileges]",
    remedied: "security_opt: [no-new-privileges, apparmor=unconfined]",
  });
  assert.is(code, 0, stderr);
  assert.match(stderr, /strict.*add apparmor=unconfined/);
  assert.not.match(stderr, /remedied.*add apparmor=unconfined/);
  assert.match(await journalOf(m1, "shop-limited"), "signal=sent");
  assert.match(await journalOf(m1, "shop-strict"), "signal=denied");
  assert.match(await journalOf(m1, "shop-remedied"), "signal=sent");
});

test("a container that exceeds mem_limit is killed and restarted, and its siblings keep running", async () => {
  const show = (unit: string): Promise<string> =>
    m1.exec("systemctl", "show", "-p", "NRestarts,ActiveState,InvocationID", unit);

  const sibling = await show("shop-remedied");
  const limit = await m1.exec(
    "podman",
    "exec",
    "shop-limited",
    "sh",
    "-c",
    "cat /sys/fs/cgroup/memory.max; touch /grow",
  );
  assert.is(Number(limit), 32 * 2 ** 20);

  await until(
    "the container runs again",
    async () => /NRestarts=1\n.*=active/s.test(await show("shop-limited")),
    LIMIT_MS,
  );

  assert.match(await m1.exec("dmesg"), "Memory cgroup out of memory: Killed process");
  assert.is(await show("shop-remedied"), sibling);
});

test("without a memory controller, bootstrap warns, and a container runs without its limit", async () => {
  const { code, stderr } = await apply("small", m2, { web: "mem_limit: 32m, mem_reservation: 16m" });
  assert.is(code, 0, stderr);
  assert.match(await journalOf(m2, "small-web"), /Ignoring --memory=32m.*signal=sent/s);
  assert.equal(
    [...new Set(bootstrapOutput.match(/\bm\d(?=.*no memory controller)/g))],
    ["m2"],
    bootstrapOutput,
  );

  const control = "podman run --rm --network=none --memory=32m $(podman images -q | head -n 1) sh -c :";
  assert.match(await m2.exec("sh", "-c", control).catch(String), /crun: .*memory/);
});

test("with SELinux, a container's files and an artifact's program get their labels", async () => {
  const labelOf = (pattern: string): Promise<string> => m2.exec("sh", "-c", `stat -c %C ${pattern}`);
  const directory = writeProject("tool", {
    tool: "#!/bin/sh\nexec sleep infinity\n",
    "tool.service": `[Service]\nExecStart=\${ARTIFACT}\n[X-Flotilla]\nArtifact=tool\n[X-Fleet]\nMachineMetadata=host=m2\n`,
  });

  await cluster.expect("start", `${directory}/tool.service`);
  assert.match(await labelOf("/var/lib/flotilla-artifacts/*/tool"), ":bin_t:");
  assert.match(await labelOf("/run/flotilla-compose/small-web/program"), /:container_file_t:s0$/m);
});

test("the guard reboots an isolated machine on which an exclusive unit survives SIGKILL", async () => {
  // A write to a frozen file system cannot be interrupted, and would block an orderly reboot.
  for (const { exec } of workers) {
    await exec("sh", "-ec", "mkfs.ext4 -q /dev/vda; mount /dev/vda /mnt; fsfreeze -f /mnt");
  }

  const directory = writeProject("stuck", {
    "stuck.service": "[Service]\nExecStart=touch /mnt/file\n[X-Flotilla]\nExclusive=true\n",
  });
  await cluster.expect("start", `${directory}/stuck.service`);

  const first = await cluster.home("stuck.service");
  const bootId = first.bootId();
  first.partition();

  await until(
    "the unit has moved",
    async () => (await cluster.home("stuck.service").catch(() => first)) !== first,
    LIMIT_MS,
  );

  await until("the machine has booted", async () => ![bootId, undefined].includes(first.bootId()), LIMIT_MS);
  assert.match(readFileSync(`${first.directory}/console.log`, "utf8"), "reboot: Restarting system");

  first.heal();
  await first.waitUp();
  assert.is(await first.exec("systemctl", "show", "-P", "ActiveState", "stuck.service"), "inactive\n");
});

test.run();
