import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { judgeCertainStart, judgeStart } from "../../../src/features/readiness/decisions/start.ts";
import { shellScript } from "../../../src/util/shell-script.ts";

const directory = mkdtempSync("/tmp/flotilla-start-check-");
test.after(() => rmSync(directory, { recursive: true }));

/** How many obstacles `ready` reports, and how many of them justify a refusal. */
function countObstacles(kind, name) {
  const question = `${kind} ${name}`;
  const script = shellScript("features/readiness/scripts/start-check.sh");
  const output = execFileSync("bash", ["-c", script], { input: `${question}\n`, encoding: "utf8" });
  const answers = new Map([[question, output.split(" ")[0]]]);
  const check = { unit: "app.service", needs: [{ kind, name }] };
  return [judgeStart([check], answers, undefined), judgeCertainStart(check, answers)].map(
    ({ obstacles }) => obstacles.length,
  );
}

test("a link may lead into data that arrive with the service, so it is no reason to refuse a move", () => {
  symlinkSync("data/release", `${directory}/current`);
  for (const kind of ["program", "file"]) {
    assert.equal(countObstacles(kind, `${directory}/current`), [1, 0]);
    assert.equal(countObstacles(kind, `${directory}/current/bin/app`), [1, 0]);
    assert.equal(countObstacles(kind, `${directory}/other/app`), [1, 1]);
  }
  assert.equal(countObstacles("program", "flotilla-no-such-program"), [1, 1]);
});

test.run();
