import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../src/template/settings.ts";

for (const [template, ...sets] of [
  ["btrfs-backup.service"],
  ["btrfs-restore.service"],
  ["backup.service", "follow=copy.key"],
]) {
  test(`${template} warns of a key that all machines accept`, async () => {
    const warningsWith = async (...more: string[]) =>
      (await renderArgument(template, ["directory=/srv/db", ...more])).warnings;

    assert.match((await warningsWith(...sets)).join(), /^copy.key lets root .*follow=cluster/);
    assert.equal(await warningsWith("follow=cluster"), []);
  });
}

test.run();
