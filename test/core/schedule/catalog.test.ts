import "../../features.ts";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createCatalog } from "../../../src/core/schedule/catalog.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";

const names = [
  "a.service",
  "b.service",
  "c.socket",
  "d.target",
  "mnt.mount",
  "web@1.service",
  "web@.service",
];

const sections: Readonly<Record<string, string>> = {
  service: "[Service]\nExecStart=/bin/x\n",
  socket: "[Socket]\nListenStream=80\nService=a.service\n",
  mount: "[Mount]\nWhat=/dev/x\nWhere=/mnt\n",
};

const ties = fc.constantFrom(
  "",
  "[Unit]\nRequires=b.service\n",
  "[Unit]\nBindsTo=web@1.service\n",
  "[Unit]\nRequiresMountsFor=/mnt/data\n",
  "[Install]\nWantedBy=d.target\n",
  "[Install]\nRequiredBy=d.target\n",
  "[X-Fleet]\nMachineOf=a.service\n",
  "[X-Fleet]\nGlobal=true\n",
);

const change = fc.record({ name: fc.constantFrom(...names), tie: ties, isGone: fc.boolean() });

test("a group is one list for all that are in it, and what a new catalog would say, whatever came and went", async () => {
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 20 }), (changes) => {
      const catalog = createCatalog();
      for (const { name, tie, isGone } of changes) {
        const unit = parseUnit(name, `${sections[name.split(".")[1] ?? ""] ?? ""}${tie}`);
        if (isGone) catalog.delete(name);
        else catalog.set(unit);

        const anew = createCatalog();
        for (const other of names.flatMap((one) => catalog.get(one) ?? [])) anew.set(other);

        // From the other end, so that each group is found from another unit than in the first.
        const expected = new Map([...names].reverse().map((one) => [one, anew.group(one)]));
        for (const one of names) {
          assert.equal(catalog.group(one), expected.get(one));
          if (!catalog.get(one) || catalog.globals.has(one)) continue;
          for (const member of catalog.group(one)) assert.is(catalog.group(member), catalog.group(one));
        }
      }
    }),
  );
});

test.run();
