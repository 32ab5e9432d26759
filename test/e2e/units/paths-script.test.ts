// Runs paths.sh in a mount namespace whose /run is mounted with noexec, as Debian's initramfs does and the rig's containers do not.

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { withPaths } from "../../../src/features/configuration/scripts/hooks.ts";
import "../../features.ts";
import { skipFileIf } from "../../needs.ts";

skipFileIf(process.getuid?.() === 0 ? undefined : "needs root");

/** The commands can call `paths VERB`. They find the unit's file, and a tmpfs at /run. */
function run(path: string, commands: string): { stdout: string; stderr: string } {
  const text = `[Service]\nExecStart=/bin/app\n[X-Flotilla]\nFile=tool:${path}:755\n`;
  const { files } = withPaths({ name: "a.service", text } as never, parseUnit("a.service", text));
  const script = files?.find(({ name }) => name === "flotilla-paths.sh")?.text ?? "";

  const prepare = `mount -t tmpfs -o noexec tmpfs /run
    mkdir -p /run/flotilla-files/a.service
    printf '#!/bin/sh\\necho ran\\n' >/run/flotilla-files/a.service/tool
    chmod 755 /run/flotilla-files/a.service/tool
    paths() { bash -c "$0" /run/flotilla-files/a.service/flotilla-paths.sh "$1" a.service outside; }`;
  return spawnSync("unshare", ["--mount", "sh", "-ec", `${prepare}\n${commands}`, script], {
    encoding: "utf8",
  });
}

test("a program can be run through the view's mounts", () => {
  const { stdout, stderr } = run(
    "/run/app/tool",
    `paths show; paths show; mkdir /run/app
    mount --bind /run/flotilla-files/a.service.view/files/run/app /run/app; /run/app/tool
    grep -c ' /run/flotilla-files ' /proc/self/mountinfo; paths hide; ls /run/flotilla-files`,
  );
  assert.is(stdout, "ran\n1\na.service\n", stderr);
});

test("a file is not installed through a link of the service's user", () => {
  const { stdout, stderr } = run(
    "/run/app/conf/tool",
    `mkdir /run/app /run/other; ln -s ../other /run/app/conf; chown -hR 1 /run/app
    paths install || echo refused; ls /run/other`,
  );
  assert.is(stdout, "refused\n");
  assert.match(stderr, "/run/app/conf is a symbolic link");
});

test("a start fails if the machine's own drop-in would lose a command", () => {
  const { stdout, stderr } = run(
    "/run/app/tool",
    `mkdir -p /run/systemd/system/a.service.d; touch /run/systemd/system/a.service.d/zz-flotilla.conf
    mount -t tmpfs tmpfs /etc/systemd; mkdir -p /etc/systemd/system/a.service.d; cd /etc/systemd/system/a.service.d
    echo Nice=1 >own.conf; paths show; echo ExecCondition=false >>own.conf; paths show || echo refused`,
  );
  assert.is(stdout, "refused\n");
  assert.match(stderr, "own.conf would lose its commands");
});

test.run();
