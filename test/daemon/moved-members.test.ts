import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withMovedMembers } from "../../src/daemon/moved-members.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-moved-`);
process.once("exit", () => rmSync(directory, { recursive: true, force: true }));

test("the file replaces the addresses of the members that it names, while it exists", () => {
  let dialled: string[] = [];
  const transport = withMovedMembers({ setPeers: (peers) => (dialled = [...peers.values()]) }, directory);

  const logged = new Map([
    ["m1.0123456789abcdef", "192.0.2.1:7400"],
    ["m2.0123456789abcdef", "192.0.2.2:7400"],
  ]);

  writeFileSync(`${directory}/moved-members.json`, '{"m2":"198.51.100.2:7400","m3":"198.51.100.3:7400"}');
  transport.setPeers(logged);
  assert.equal(dialled, ["192.0.2.1:7400", "198.51.100.2:7400"]);

  rmSync(`${directory}/moved-members.json`);
  transport.setPeers(logged);
  assert.equal(dialled, [...logged.values()]);
});

test.run();
