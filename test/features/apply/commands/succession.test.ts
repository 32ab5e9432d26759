import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { replacedBy } from "../../../../src/features/apply/commands/succession.ts";

test("a removed unit shares a successor only if it has the whole name of the replaced unit", () => {
  const text = "[Service]\nExecStart=/bin/db\n";
  const removed = Object.entries({
    "db.service": text,
    "dump.service": "[Service]\nExecStart=sh -c 'systemctl reload db.service'\n",
    "shop.service": "[Unit]\nAfter=mariadb.service my-db.service\n[Service]\nExecStart=/bin/shop\n",
  }).map(([name, text]) => ({ name, text, desired: "launched" }));

  const unit = parseUnit("new.service", text);
  const changes = [{ name: unit.name, local: { unit }, contents: "new", desired: "launched" }];
  const replaced = [...replacedBy({ changes, removed }).keys()].map(({ name }) => name);
  assert.equal(replaced, ["db.service", "dump.service"]);
});

test.run();
