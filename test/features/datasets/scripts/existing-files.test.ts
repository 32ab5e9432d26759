import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { inspectPaths } from "../../../../src/features/containers/scripts/inspect-paths.ts";
import { lookAhead } from "../../../../src/features/readiness/scripts.ts";
import { localConnection } from "../../../bootstrap/local-connection.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-files-"));
test.after(() => rmSync(root, { recursive: true }));

for (const directory of ["package/metrics", "in use/deep"])
  mkdirSync(join(root, directory), { recursive: true });
writeFileSync(join(root, "in use/deep/file"), "");
writeFileSync(join(root, "database"), "SQLite format 3\0\x10\0");
writeFileSync(join(root, "other.db"), "\0\0bolt");
symlinkSync("in use", join(root, "link"));

const connection = localConnection("root", ["env"]);

test("only files count as a service's data, also behind the link of DynamicUser=", async () => {
  const questions = ["absent", "package", "in use", "link"].map((name) => `files ${join(root, name)}`);
  const { answers } = await lookAhead(connection, [], [], questions, 60);
  assert.equal(
    questions.map((question) => answers.get(question)),
    ["empty", "empty", "present", "present"],
  );
});

test("a project's paths are told apart by what they hold", async () => {
  const paths = ["package", "in use", "database", "other.db", "in use/deep/file"].map((name) =>
    join(root, name),
  );
  assert.equal(
    (await inspectPaths(connection, paths)).map(({ holds }) => holds),
    ["directories", "other", "sqlite", "bytes", "other"],
  );
});

test.run();
