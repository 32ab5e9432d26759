import { test } from "uvu";
import * as assert from "uvu/assert";
import { served } from "../api/served.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
test.after(client.remove);

/** The advice after the removal of an unreachable machine, at whose address the cluster has a member. */
async function adviceFor({ isReplaced, status }) {
  const cluster = await served(["m1", "m2"]);

  try {
    const [leader] = cluster.consensus.members();
    const { address } = cluster.replica.state.machines.get("m2");
    cluster.consensus.members = () => [leader, { ...leader, id: "m2.1", address: `${address}:7400` }];
    cluster.consensus.health = (id) => ({ status: id === "m2.1" ? status : "up", lag: 0 });

    cluster.cutOff("m2");
    await cluster.pass(100_000);
    cluster.leader.controllers.get("m2").isReplaced = isReplaced;

    const { exitCode, stderr } = await runClient(client.file, ["machine", "remove", "m2", "--no-block"], {
      endpoint: `unix://${cluster.socket}`,
    });
    assert.is(exitCode, 0, stderr);
    return stderr;
  } finally {
    await cluster.end();
  }
}

test("the healthy member of a reinstalled machine is not to be removed", async () => {
  const advice = await adviceFor({ isReplaced: true, status: "up" });
  assert.match(advice, "to enrol it again");
  assert.not.match(advice, "member remove");
});

test("a member that is down, or whose machine is still the same, is", async () => {
  assert.match(await adviceFor({ isReplaced: true, status: "down" }), "member remove m2.1");
  assert.match(await adviceFor({ isReplaced: false, status: "up" }), "member remove m2.1");
});

test.run();
