import { once } from "node:events";
import * as http from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { rebalanceAnswer } from "../../../../src/features/maintenance/routes.ts";
import { served } from "../../../api/served.ts";

test("whoever asks for a plan at the same time as others gets it, also after one who has left", async () => {
  const cluster = await served(["m1", "m2"]);
  const drain = (isDrained: boolean) => cluster.ask("POST", "/v1/machines/m2/drain", { body: { isDrained } });
  assert.is((await drain(true)).status, 200);

  const service = "[Service]\nExecStart=/bin/x\n";
  await cluster.start({ "a.service": service, "b.service": service, "c.service": service });
  assert.is((await drain(false)).status, 200);

  const left = http.get({ socketPath: cluster.socket, path: "/v1/rebalance" }).on("error", () => {});
  await once(left, "finish");
  left.destroy();

  const answers = await Promise.all([1, 2, 3].map(() => cluster.ask("GET", "/v1/rebalance")));
  for (const { json } of answers) {
    assert.equal(
      rebalanceAnswer.parse(json).moves.map(({ units, from, to }) => [units, from.id, to.id]),
      [[["a.service"], "m1", "m2"]],
    );
  }

  await cluster.end();
});

test.run();
