import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript } from "../../../../src/features/containers/scripts/compose.ts";

// A running container replaces a directory with a link, before each of a step's writing commands in turn.

const top = realpathSync(mkdtempSync(`${tmpdir()}/flotilla-`));
test.after(() => rmSync(top, { recursive: true }));
const shared = `${top}/dataset/directories/shared`;
const env = { ...process.env, TOP: top, SHARED: shared, RUNTIME_DIRECTORY: `${top}/run/web` };
const shell = (script: string) => execFileSync("sh", ["-ec", script], { cwd: top, env, encoding: "utf8" });

const standIns = `dataset_of() { echo "$TOP/dataset"; }
sync() { :; }
podman() { echo "$TOP/release"; }
swap() {
  echo >>"$TOP/count"
  [ "$(wc -l <"$TOP/count")" -ge "$TURN" ] && command mkdir "$TOP/swapped" 2>/dev/null || return 0
  [ ! -e "$SHARED/sub" ] || command mv "$SHARED/sub" "$SHARED/former"
  ln -s "$TOP/outside" "$SHARED/sub"
}
${["mkdir", "chown", "tar", "cp", "mv"].map((name) => `${name}() { swap; command ${name} "$@"; }\n`).join("")}`;

const script = composeScript().replace(/"\$@"\n$/, (call) => standIns + call);

const call = (turn: number, ...words: string[]) =>
  spawnSync("sh", ["-c", script, "sh", ...words], { env: { ...env, TURN: String(turn) }, encoding: "utf8" });

const reset = () =>
  shell(`rm -rf ./*; mkdir -p "$SHARED/sub" run/web outside release/sub/new
    echo shipped | tee release/sub/file release/sub/new/file`);

const image = "--image=sha256:1";

for (const words of [
  ["merge", `${top}/release`, shared, `${top}/dataset/record`],
  ["volume", `${shared}/sub/new`, image, "/sub/new"],
  ["as_reader", shared, "data_file", `${shared}/sub/new/file`, image, `${top}/release/sub/file`, "0644"],
]) {
  test(`${words[0]} writes nothing through a link that appears meanwhile`, () => {
    for (let turn = 1; turn === 1 || existsSync(`${top}/swapped`); turn++) {
      reset();
      call(turn, ...words);
      assert.is(shell("ls -A outside"), "", `before command ${turn}`);
    }

    assert.is(shell('cat "$SHARED/sub/new/file"'), "shipped\n");
  });
}

test("a directory is not mounted through a link that an earlier release's container has left", () => {
  reset();
  call(99, "empty_volume", shared, image, "/data");
  shell('ln -s "$TOP/outside" "$SHARED/out"; ln -s sub "$SHARED/in"');

  for (const step of ["empty_volume", "shared_directory"]) {
    assert.equal(
      ["in", "out"].map((name) => call(99, step, `${shared}/${name}`, image, "/data").status),
      [0, 1],
    );
  }
});

test("a link that no container could have made is followed", () => {
  const errors = (path) =>
    ["empty_volume", "shared_directory"].map((step) => call(99, step, path, image, "/data").stderr).join("");

  reset();
  shell('mkdir outside/inner; ln -s "$TOP/outside" "$SHARED/out"');
  assert.is(errors(`${shared}/out`), "");
  assert.is(errors(`${shared}/out/inner`), "");
});

test("a release leaves alone an unchanged directory that a container has replaced with a link", () => {
  for (const target of ["/in/the/container", "$TOP/outside"]) {
    reset();
    const merge = () => call(999, "merge", `${top}/release`, shared, `${top}/dataset/record`);
    assert.is(merge().status, 0);

    shell(
      `rm -r "$SHARED/sub"; ln -s "${target}" "$SHARED/sub"; echo second >release/page; mkdir -p release/subs/empty`,
    );
    assert.is(merge().stderr, "");
    assert.is(shell('cat "$SHARED/page"; ls -A outside; ls "$SHARED/subs"'), "second\nempty\n");
  }
});

test.run();
