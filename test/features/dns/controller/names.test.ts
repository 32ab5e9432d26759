import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Leading } from "../../../../src/api/routes/leading.ts";
import { createNames } from "../../../../src/features/dns/controller.ts";
import { leading } from "../../../core/leader/leading.ts";

test("while members elect, an exclusive unit's name is told late, and refused at once by a member that is cut off for long", async () => {
  const cluster = await leading("m1");
  const { consensus, replica } = cluster;
  await cluster.start({ "web.service": "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n" });

  let leader: Leading | undefined;
  let attempts = 0;
  const alone = { ...consensus, status: () => ({ ...consensus.status(), leader: "" }) };

  const { find } = createNames({
    ...{ consensus: alone, replica, findMember: () => undefined },
    leading: () => (++attempts > 3 ? leader : undefined),
  });

  leader = cluster as unknown as Leading;
  const found = await find("web");
  assert.equal(found.kind === "found" && found.places.map(({ address }) => address), ["192.0.2.49"]);

  leader = undefined;
  assert.equal(await find("web"), { kind: "unknown" });

  const before = attempts;
  assert.equal(await find("web"), { kind: "unknown" });
  assert.is(attempts, before + 1);
});

test.run();
