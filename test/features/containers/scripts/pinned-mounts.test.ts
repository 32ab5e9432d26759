import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript } from "../../../../src/features/containers/scripts/compose.ts";
import { withPinnedMounts } from "../../../../src/features/containers/scripts/pinned-mounts.ts";

const data = "/var/lib/flotilla-compose/shop/directories";

/** The pins and the options of a container whose neighbour has the options `other`. `~` is the project's directory. */
function installed(own: string, other: string, script = composeScript()) {
  const records = [own, other].map((options, index) => ({
    name: String(index),
    text: `ExecStartPre=sh shop.prepare.sh step\nExecStart=podman run ${options.replaceAll("~", data)}\n`,
    files: [{ text: script }],
  }));

  const units = new Map(records.map((record) => [record.name, record]));
  const { text } = withPinnedMounts({ state: { units }, catalog: { group: () => ["0", "1"] } }, records[0]);

  return [
    ...text
      .replaceAll(data, "~")
      .replaceAll("/run/flotilla-mounts/%N/", "PIN")
      .match(/(?<=(allowing|pin_mount|run) ).*/g),
  ];
}

test("a source below writable directories is mounted through a pin", () => {
  assert.equal(installed("-v ~/a/b:/b:z -v ~/a/b/c:/c:ro,z", "-v ~/a:/a:z"), [
    'PIN0 "~/a" "~/a/b"',
    'PIN1 "~/a" "~/a/b" "~/a/b/c"',
    "-v PIN0:/b:z -v PIN1:/c:ro,z",
  ]);
  assert.equal(installed('"--volume=~/a\\x20b/$$c:/c:ro"', '"--volume=~/a b:/a"'), [
    'PIN0 "~/a b" "~/a b/$$c"',
    '"--volume=PIN0:/c:ro"',
  ]);
});

test("other mounts, and those of an edited script, stay as they are", () => {
  const own = "-v ~/ab/c:/c";
  for (const other of ["-v ~/a:/a", "-v ~/ab:/a:ro,z", own]) assert.equal(installed(own, other), [own]);
  assert.equal(installed(own, "-v ~/ab:/a", "edited"), [own]);
});

test("a Unicode space, which Quadlet does not quote, stays within its argument", () => {
  const own = "-v ~/a:/a --env TITLE=a\u3000b\u00a0c image";
  assert.equal(installed(own, ""), [own]);
});

test("links may lead to what all writers of the directory can reach with the same access", () => {
  const writer = "-v ~/a:/a -v ~/b:/b -v /mnt/media:/media:ro";
  assert.is(
    installed("-v ~/a/x:/x:ro -v ~/own:/own", writer)[0],
    '"/mnt/media:~/b" pin_mount PIN0 "~/a" "~/a/x"',
  );
  assert.is(installed("-v ~/a/x:/x", writer)[0], '"~/b" pin_mount PIN0 "~/a" "~/a/x"');
  assert.is(installed("-v ~/a/x:/x -v ~/a:/a", writer)[0], 'PIN0 "~/a" "~/a/x"');
});

test.run();
