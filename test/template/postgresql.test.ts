import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { renderArgument } from "../../src/template/settings.ts";

// What the cluster sees of the template; e2e/storage/postgresql.test.ts has the server itself.

test("it moves with its mount, and its files come with it", async () => {
  const sets = ["mount=/mnt/my data", "port=5433", "password=first", "hba=hba.conf", "programs=/opt/pg/"];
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
  assert.match(
    JSON.stringify(unit.flotilla.health?.check),
    "/opt/pg/pg_isready -q -h /run/postgresql -p 5433",
  );
});

test("nothing is archived, and no password is asked for, unless it is said", async () => {
  const { text } = await renderArgument("postgresql.service", []);
  assert.not.match(text, /archive|flotilla-files|Secret=|File=|restore/);
});

for (const template of ["postgresql.service", "postgresql@.service"]) {
  const refusal = (set) =>
    renderArgument(template, [set]).then(
      () => assert.unreachable(`${set} was accepted`),
      (error) => `${error.code}: ${error.message}`,
    );

  test(`${template}: each database brings its secret file`, async () => {
    const { name, text } = await renderArgument(template, ["databases=shop", "databases=my-wiki_2"]);
    assert.equal(
      parseUnit(name, text).flotilla.files.map((file) => [file.name, file.isSecret]),
      [
        ["shop.password", true],
        ["my-wiki_2.password", true],
      ],
    );
    assert.match(text, "%t/flotilla-files/%n/shop.password %t/flotilla-files/%n/my-wiki_2.password");
  });

  test(`${template}: reserved and malformed names, and relative programs, are refused`, async () => {
    const reserved = ["postgres", "template1", "public", "none", "pg_shop", "flotilla_replication"];
    for (const name of [...reserved, "", "Shop", "1st", "a,b", "a b", "a'b", "a/b", "a".repeat(64)]) {
      assert.match(await refusal(`databases=${name}`), /^template-parameter-invalid: databases=/);
    }

    assert.match(await refusal("programs=bin"), "is not of type path");
    assert.match(await refusal("mount="), "is not of type path");
  });
}

test.run();
