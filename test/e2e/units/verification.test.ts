import { test } from "uvu";
import * as assert from "uvu/assert";
import { openScene } from "../fixtures/scene.ts";

// What a release concludes from a real systemd and a real sshd.

const scene = await openScene(import.meta.url);
const { write, expect, refused, onAll } = scene;

test("the exit status of the previous process does not fail a release", async () => {
  const release = (version) =>
    write(
      "jvm.service",
      "[Service]",
      `Environment=V=${version}`,
      "ExecStartPre=/bin/sleep 1",
      `ExecStart=/bin/sh -c "trap 'exit 143' TERM; sleep infinity & wait"`,
    );

  for (const version of [1, 2, 3, 4]) await expect("start", "--replace", release(version));
  assert.match(await expect("cat", "jvm.service"), "V=4");
  await expect("cluster", "status", "--check");
});

test("a release whose health check cannot run fails with the reason", async () => {
  // Without forwarding, the check needs this program.
  const broken = `printf '#!/bin/sh\ncase $* in *dev/tcp*) exit 126; esac\nexec /usr/bin/timeout "$@"\n'`;
  await onAll(`${broken} >/usr/local/bin/timeout; chmod +x /usr/local/bin/timeout`);
  await onAll("echo AllowTcpForwarding no >/etc/ssh/sshd_config.d/no.conf; systemctl reload ssh");
  await onAll("systemctl restart flotillad");
  await scene.untilWhole();

  const lines = ["[Service]", "ExecStart=/bin/sleep infinity", "[X-Flotilla]", "HealthCheck=tcp:22"];
  for (const name of ["jvm.service", "new.service"]) {
    const { code, stderr } = await refused("start", "--replace", write(name, ...lines));
    assert.is(code, 1);
    assert.match(stderr, /cannot be checked.*AllowTcpForwarding/);
  }

  assert.match(await expect("cat", "jvm.service"), "V=4");
  assert.match(await expect("cluster", "status"), /new.service cannot be checked/);
  assert.is((await refused("cluster", "status", "--check")).code, 1);
});

test.run();
