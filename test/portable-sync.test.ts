import { readdirSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";

const root = new URL("..", import.meta.url);

const filesWith = (pattern) =>
  ["src", "templates"]
    .flatMap((folder) =>
      readdirSync(new URL(folder, root), { recursive: true }).map((file) => `${folder}/${file}`),
    )
    .filter(
      (file) => /\.(ts|sh|njk|toml)$/.test(file) && pattern.test(readFileSync(new URL(file, root), "utf8")),
    );

test("no script runs `sync FILE`, which flushes every file system with uutils: use -d or -f", () =>
  assert.equal(filesWith(/(?:^\s*|[;&|{"] |then |do )sync (?:-- )?["$/.]/m), []));

test("no script gives date a width for nanoseconds, which uutils ignores or misreads: cut %N", () =>
  assert.equal(filesWith(/\bdate .*%\dN/), []));

test("no script runs `cp -n`, with which uutils skips an existing directory with all its contents", () =>
  assert.equal(filesWith(/^[^#\n]*\bcp -[a-z]*n/m), []));

test("no command relies on timeout to send SIGKILL first, which uutils may not: use killedAfter", () =>
  assert.equal(filesWith(/^[^#*\n]*\btimeout[", ]+(-s[", ]*|--signal=)KILL/m), []));

test("no script gives tee more than one echo, because that of uutils 0.8 ends after a short read: use sed -u", () =>
  assert.equal(filesWith(/^[^#\n]*(?<!\becho "[^"\n]*" \|) tee /m), []));

test.run();
