import { test } from "uvu";
import * as assert from "uvu/assert";
import { wantedOn } from "../../../../src/core/reconcile/wanted.ts";
import { leading } from "../../../core/leader/leading.ts";

test("a pruned network is created again without the labels that only its own unit can expand", async () => {
  const create = "/usr/bin/podman network create --ignore";
  const { start, leader } = await leading("m1");
  await start({
    "net.service": `[Service]\nExecStart=${create} --label a=\${COMPOSE_VALUE_1} --label b=1 --label "c d=\${COMPOSE_VALUE_2}" net\n`,
    "web.service":
      "[Unit]\nRequires=net.service\n[X-Container]\nImage=web\n[Service]\nExecStart=/bin/podman\n",
  });

  assert.match(
    JSON.stringify(wantedOn(leader.view, "m1", "web.service")),
    `pruned.sh ${create} --label b=1 net`,
  );
});

test.run();
