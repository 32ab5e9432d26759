import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../../src/util/shell-script.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-`);
test.after(() => rmSync(directory, { recursive: true }));

test("incomplete input replaces neither the firewall's script nor its settings", () => {
  const script = shellScript("features/containers/scripts/firewall-start.sh").replace(
    "/run/flotilla-firewall",
    directory,
  );

  const start = (settings, input) =>
    spawnSync("sh", ["-c", `systemctl() { :; }\n${script}`, "sh", settings, "5"], { input }).status;

  assert.equal([start("first", "whole"), start("late", ""), start("cut", "wh")], [0, 1, 1]);
  assert.is(readFileSync(`${directory}/firewall.sh`, "utf8"), "whole");
  assert.is(readFileSync(`${directory}/settings`, "utf8"), "first\n");
});

test.run();
