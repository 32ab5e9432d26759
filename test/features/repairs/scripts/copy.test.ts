import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { buffer } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openSource, storeArchive } from "../../../../src/features/repairs/commands/local-files.ts";
import { copyCommand, NO_SNAPSHOT } from "../../../../src/features/repairs/scripts/copy.ts";
import { testUnless } from "../../../needs.ts";

// Both ends of cp, without SSH between them.

let root = "";
const shell = (script: string) => execFileSync("sh", ["-ec", script], { cwd: root });

const tree = (path: string) =>
  String(shell(`find ${path} -mindepth 1 -printf '%P:%y\\n' | LC_ALL=C sort | xargs`)).trim();

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/flotilla-cp-`);
  shell("mkdir -p from/sub to outside; echo new >from/sub/f; echo new >from/f; echo old >outside/f");
});

test.after.each(() => rmSync(root, { recursive: true }));

function onMachine(call: string[], input?: Buffer) {
  const [program = "", ...args] = copyCommand(...call);
  return spawnSync(program, args, { input });
}

/** These return the error, if any. */
const store = (archive: Buffer, target: string, name: string) =>
  storeArchive(`${root}/${target}`, name, (unpack) => {
    const { stdin, ended } = unpack();
    stdin.end(archive);
    return ended;
  }).then(() => "", String);

const directions = {
  out: (source: string, target: string, bytes?: number) =>
    store(
      onMachine(["send_path", `${root}/${source}`]).stdout.subarray(0, bytes),
      target,
      source.split("/").at(-1)!,
    ),
  in: async (source: string, target: string, bytes?: number) => {
    const { name, kind, pack } = openSource(`${root}/${source}`);
    const archive = (await buffer(pack().stdout)).subarray(0, bytes);
    return String(onMachine(["receive_path", `${root}/${target}`, name, kind], archive).stderr);
  },
};

const expectOutsideUnchanged = () => assert.is(`${tree("outside")} ${shell("cat outside/f")}`, "f:f old\n");

for (const [direction, copy] of Object.entries(directions)) {
  for (const [source, target, expected] of [
    ["from/f", "to", "f:f"],
    ["from/f", "to/g", "g:f"],
    ["from/sub", "to", "sub/f:f sub:d"],
    ["from/sub", "to/new/", "new/f:f new:d"],
    ["from/sub/.", "to", "f:f"],
    ["from/f", "to/new/", ""],
    ["from/f", "to/new/f", ""],
  ] as const) {
    test(`${direction}: ${source} to ${target} gives ${expected || "an error"}`, async () => {
      assert.match(await copy(source, target), expected ? /^$/ : /directory/);
      assert.is(tree("to"), expected);
    });
  }

  test(`${direction}: backslashes in paths are literal`, async () => {
    shell("mkdir 'a\\n' 'b\\t'; echo new >'a\\n/f\\n'");
    for (const source of ["a\\n/f\\n", "a\\n"]) assert.is(await copy(source, "b\\t"), "");
    assert.is(String(shell("cat 'b\\t/f\\n' 'b\\t/a\\n/f\\n'")), "new\nnew\n");
  });

  test(`${direction}: a merge keeps other files and the mode of the target`, async () => {
    shell("mkdir to/sub; touch to/sub/other; chmod 710 to");
    assert.is(await copy("from/.", "to"), "");
    assert.is(`${tree("to")} ${shell("stat -c%a to")}`, "f:f sub/f:f sub/other:f sub:d 710\n");
  });

  test(`${direction}: links in the target are not followed`, async () => {
    for (const source of ["from/.", "from/sub", "from/f"]) {
      shell("rm -rf to/*; ln -s ../outside to/sub; ln -s ../outside/f to/f");
      await copy(source, "to");
      expectOutsideUnchanged();
    }
  });

  test(`${direction}: a broken transfer leaves the previous file`, async () => {
    shell("seq 9999 >from/f");
    for (const source of ["from/f", "from/."]) {
      assert.match(await copy(source, "outside", 20_480), "EOF");
      expectOutsideUnchanged();
    }
  });

  test(`${direction}: a special file, or a link to one, is not replaced`, async () => {
    shell("mkfifo to/pipe; ln -s pipe to/stdout");
    for (const target of ["to/pipe", "to/stdout"]) {
      assert.match(await copy("from/f", target), "is neither a regular file nor a directory");
    }

    assert.is(tree("to"), "pipe:p stdout:l");
  });

  test(`${direction}: a merge includes hidden files and read-only directories`, async () => {
    shell("touch from/.a from/..b; mkdir -m 555 from/empty");
    assert.is(await copy("from/.", "to"), "");
    assert.is(tree("to"), tree("from"));
  });
}

testUnless(process.getuid?.() === 0 ? undefined : "needs root")(
  "a merge as root keeps the owners of replaced files",
  async () => {
    shell("mkdir to/sub; touch to/sub/f; chown 33:34 to/sub/f");
    assert.is(await directions.in("from/.", "to"), "");
    assert.is(String(shell("stat -c%u:%g to/sub/f; cat to/sub/f")), "33:34\nnew\n");
  },
);

test("a copy into a service is refused beside a log that it does not replace", async () => {
  shell("echo log >to/f-wal; : >to/f-journal");
  for (const source of ["from/f", "from/."]) {
    assert.match(await directions.in(source, "to"), /^f-wal would remain.*\n$/);
    assert.is(tree("to"), "f-journal:f f-wal:f");
  }

  shell("echo log >from/f-wal");
  assert.is(await directions.in("from/.", "to"), "");
});

test("no archive writes outside the target", async () => {
  shell('ln -s "$PWD/outside" link; ln from/f hard');
  for (const members of [
    "--transform=s,from,../../outside, from/f",
    '--transform="s,from,$PWD/outside," from/f',
    "--transform=s,^from,link, link from/f",
    '--transform="s,from,$PWD/outside,R;s,from/sub/f,hard," from/f hard from/sub/f',
    "from link",
  ]) {
    await store(shell(`tar -cP ${members}`), "to/copy", "copy");
    expectOutsideUnchanged();
    assert.is(String(shell("rm -rf to/copy; ls -A to")), "");
  }
});

test("links in saved data do not lead to other files of the machine", async () => {
  shell(
    "mkdir -p copies/1_2_3_TZ_abcd1234_m1; ln -s ../../../outside from/link; mv from copies/1_2_3_TZ_abcd1234_m1/data",
  );

  const send = (id: string, path: string) => onMachine(["send_btrfs", `${root}/copies`, id, path]);
  assert.match(String(send("abcd", "/link/f").stderr), "leads out of the saved data");
  assert.is(send("1234", "/f").status, NO_SNAPSHOT);
  assert.is(await store(send("abcd", "/link").stdout, "to", "link"), "");
  assert.is(tree("to"), "link:l");
});

test.run();
