import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findRelease } from "../../src/bootstrap/release.ts";
import { shellScript, withDurableWrites } from "../../src/util/shell-script.ts";

const cwd = mkdtempSync(`${tmpdir()}/flotilla-damage-`);
test.after(() => rmSync(cwd, { recursive: true }));

const script = (name: string, values = {}) => shellScript(`bootstrap/scripts/${name}.sh`, values);

function succeeds(text: string, input?: Buffer): boolean {
  const program = withDurableWrites(`export LC_ALL=C\n${script("damage")}\n${text}`);
  return spawnSync("sh", ["-ec", program], { cwd, input }).status === 0;
}

test("a release is intact until a file is changed or missing", async () => {
  const { name, pack } = findRelease();
  assert.ok(succeeds(`mkdir ${name}; ln -s ${name} current; tar -xf - -C current`, await pack()));
  assert.ok(succeeds("is_release_intact current"));
  assert.not(succeeds("echo >>current/LICENSE; is_release_intact current"));
  assert.not(succeeds("rm current/LICENSE; is_release_intact current"));
});

test("a changed Node or command is damaged even if it still runs", () => {
  const install = `set -- ./node "$(sha256sum </bin/true | cut -c1-64)"; gzip </bin/true | (${script("install-node")})`;
  const link = script("switch-release", { RELEASES: cwd, FIND_PREFIX: "prefix=.", OWN_NODE: "./node" });
  assert.ok(succeeds(`${install}; set -- .; ${link}`));

  for (const [file, check] of [
    ["node", "is_node_intact ./node"],
    ["bin/flotillactl", `is_command_intact bin/flotillactl '${cwd}/current' ./node`],
  ]) {
    assert.ok(succeeds(check), file);
    assert.not(succeeds(`echo : >>${file}; ${check}`), file);
  }
});

test("the command of 0.10.0, which does not pass its name on, is intact", () => {
  const command = `#!/bin/sh\nexec /bin/sh ${cwd}/current/dist/flotillad.js "$@"\n`;
  writeFileSync(`${cwd}/flotillad`, command, { mode: 0o755 });
  assert.ok(succeeds(`is_command_intact ./flotillad '${cwd}/current' /bin/sh`));
});

test.run();
