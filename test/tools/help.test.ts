import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";

const recipes = readFileSync("justfile", "utf8").matchAll(/^([\w-]+) \*[A-Z]+:.*\n +@(.+) (?:\{\{|"\$@")/gm);

for (const [, name, command] of recipes) {
  test(`just ${name} --help prints its usage`, () => {
    const help = execFileSync("sh", ["-c", `${command} --help`], { encoding: "utf8" });
    assert.match(help, new RegExp(`^(usage:| {6}) just ${name} `, "im"));
  });
}

test.run();
