import { readdirSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";

test("no script runs `sync FILE`, which flushes every file system with uutils: use -d or -f", () => {
  const root = new URL("..", import.meta.url);
  const bare = /(?:^\s*|[;&|{] |then |do )sync (?:-- )?["$/.]/m;
  const wrong = ["src", "templates"]
    .flatMap((folder) =>
      readdirSync(new URL(folder, root), { recursive: true }).map((file) => `${folder}/${file}`),
    )
    .filter(
      (file) => /\.(ts|sh|njk|toml)$/.test(file) && bare.test(readFileSync(new URL(file, root), "utf8")),
    );
  assert.equal(wrong, []);
});

test.run();
