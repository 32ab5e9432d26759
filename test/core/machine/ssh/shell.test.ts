import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bridgeCommand } from "../../../../src/core/machine/ssh/channel.ts";
import { asRoot, commandLine } from "../../../../src/core/machine/ssh/shell.ts";
import { journalCommand, statusCommand } from "../../../../src/core/machine/systemd/journal.ts";

test("commands are these, exactly", () => {
  assert.match(commandLine(asRoot("root", bridgeCommand)), /^sh -c 'i=0\n/);
  assert.match(
    commandLine(asRoot("ops", bridgeCommand)),
    /^sudo -n sh -c 'i=0\n[^']+\nexec systemd-stdio-bridge --bus-path=unix:path=\/run\/systemd\/private'$/,
  );

  const journal = { units: ["foo@1.service"], lines: 10, output: "short", follow: true };
  assert.is(
    commandLine(journalCommand(journal)),
    "journalctl --quiet --no-pager --unit=foo@1.service --lines=10 --output=short --follow",
  );
  assert.is(
    commandLine(statusCommand("a\\x2db.service")),
    "systemctl status --full --no-pager --lines=10 -- 'a\\x2db.service'",
  );
  assert.is(commandLine(["echo", "", "it's", "$HOME"]), "echo '' 'it'\\''s' '$HOME'");
});

test("a shell gives back every argument as it was", async () => {
  const argument = fc.string({ unit: "binary", maxLength: 20 }).map((text) => text.replaceAll("\0", ""));
  await fc.assert(
    fc.property(fc.array(argument, { maxLength: 5 }), (argv) => {
      const line = commandLine(["printf", "%s\\0", ...argv, "end"]);
      const output = execFileSync("/bin/sh", ["-c", line], { encoding: "utf8" });
      assert.is(output, [...argv, "end", ""].join("\0"));
    }),
    { numRuns: 60 },
  );
});

test.run();
