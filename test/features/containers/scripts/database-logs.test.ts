import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript } from "../../../../src/features/containers/scripts/compose.ts";
import { withDatabaseLogs } from "../../../../src/features/containers/scripts/database-logs.ts";

const data = "/var/lib/flotilla-compose/shop/directories";

/** The arguments of the added steps. `~` is the project's directory, in which only `store` is a file. */
function steps(options: string, script = composeScript()) {
  const step = "ExecStartPre=sh shop.prepare.sh";
  const stored = `${step} data_file ~/store x\n${step} other_volumes x\nExecStart=podman run ${options}\n`;
  const { text } = withDatabaseLogs({ text: stored.replaceAll("~", data), files: [{ text: script }] });
  return [...(text.replaceAll(data, "~").match(/(?<=database_log ).*/g) ?? [])];
}

test("a writable file of the dataset or of the machine gets a place for its log", () => {
  assert.equal(steps('-v ~/store:/data/store:z "--volume=/srv/a\\x20b:/a b"'), [
    '"~/store" "/data/store" "z"',
    '"/srv/a b" "/a b" ""',
  ]);
});

test("other mounts, and those of an edited script, get none", () => {
  for (const options of [
    "-v ~/store:/store:ro,z",
    "-v ~/directory:/store",
    "-v ~/store:/acme.json",
    "-v /run/app:/store",
    "-v ~/store:/data/a/store -v volume:/data",
    "-v ~/store:/store -v ~/log:/store-wal",
  ]) {
    assert.equal(steps(options), [], options);
  }

  assert.equal(steps("-v ~/store:/store", "edited"), []);
});

test.run();
