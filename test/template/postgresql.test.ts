import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../src/template/settings.ts";
import { parseUnit } from "../../src/unit/unit.ts";

// What the cluster sees of the template; e2e/storage/postgresql.test.ts has the server itself.

test("it moves with its mount, and its files come with it", async () => {
  const sets = ["mount=/mnt/my data", "port=5433", "password=first", "hba=hba.conf"];
  const { name, text } = await renderArgument("postgresql.service", sets);
  const unit = parseUnit(name, text);
  assert.ok(unit.mountsFor.includes("/mnt/my data"));
  assert.equal(unit.requires, ["mnt-my\\x20data.mount"]);
  assert.equal(
    unit.flotilla.files.map((file) => [file.name, file.isSecret, file.mode]),
    [
      ["hba.conf", false, 0o644],
      ["first", true, 0o600],
    ],
  );
  assert.match(text, "hba_file=%t/flotilla-files/%n/hba.conf");
  assert.match(JSON.stringify(unit.flotilla.health?.check), "/pg_isready -q -h /run/postgresql -p 5433");
});

test("nothing is archived, and no password is asked for, unless it is said", async () => {
  const { text } = await renderArgument("postgresql.service", []);
  assert.not.match(text, /archive|flotilla-files|Secret=|File=|restore/);
});

test.run();
