import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, unlinkSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript, placeholderScript } from "../../../src/features/containers/scripts/compose.ts";
import { nestedMountsOf } from "../../../src/features/containers/scripts/pinned-mounts.ts";
import { judgeCertainStart, judgeStart } from "../../../src/features/readiness/decisions/start.ts";
import { lookAhead, parseAnswers } from "../../../src/features/readiness/scripts.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { localConnection } from "../../bootstrap/local-connection.ts";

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

test("a mount behind a forbidden link on the current machine is an obstacle", () => {
  const data = "/var/lib/flotilla-compose/shop/directories/data";

  const definition = (mounts) => ({
    text: `ExecStart=podman run ${mounts}\n`,
    attachments: [{ name: "shop.prepare.sh", text: placeholderScript() }],
  });

  const units = {
    web: definition(`-v "${data}/5%% off:/media"`),
    app: definition(`-v ${data}:/data -v /usr/lib:/lib`),
  };

  const catalog = { get: (name) => units[name], group: () => Object.keys(units) };
  const [{ paths }] = nestedMountsOf({ catalog }, "web");
  const name = paths.replaceAll("/var/lib", directory);
  const check = { unit: "web", needs: [{ kind: "link", name }] };
  const local = data.replace("/var/lib", directory);

  mkdirSync(local, { recursive: true });
  for (const [target, count] of [
    ["not-yet-there", 0],
    ["/usr/lib", 0],
    ["/usr", 1],
    ["../other", 1],
  ]) {
    symlinkSync(target, `${local}/5% off`);
    const options = { input: composeScript(), encoding: "utf8", stdio: "pipe" };
    const answers = parseAnswers(execFileSync("bash", ["-s", "check_links", `link ${name}`], options));
    unlinkSync(`${local}/5% off`);
    assert.is(judgeStart([check], new Map(), answers).obstacles.length, count, target);
    assert.is(judgeCertainStart(check, answers).obstacles.length, count, target);
    assert.equal(judgeStart([check], answers, undefined).obstacles, []);
  }
});

test("one inspection answers questions about both files and links", async () => {
  const questions = [`file ${directory}/absent`, `link ${directory}:${directory}/media::${directory}`];
  const { answers } = await lookAhead(localConnection("root", ["env"]), [], [], questions, 60);
  assert.equal(
    questions.map((question) => answers.get(question)),
    ["missing", "accepted"],
  );
});

test.run();
