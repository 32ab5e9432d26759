import { test } from "uvu";
import * as assert from "uvu/assert";
import { followMemberKeys } from "../../../../src/core/leader/members.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

test("the deletion of a removed member's key is repeated until it succeeds, with one warning", async () => {
  const cluster = testCluster("m1");
  cluster.state.revokedKeys.set("b", [{ certificate: null, sshKey: "ssh-ed25519 AAAA" }]);

  const warnings = [];
  const context = testContext(cluster, { log: (level, text) => level === "warning" && warnings.push(text) });
  const attempts = [];

  const dropKeys = async (keys) => {
    if (attempts.push(keys) < 3) throw new Error("the disk is full");
    return 1;
  };

  context.controllers.set("m1", { link: { dropKeys } });
  const part = followMemberKeys({ ...context, consensus: { members: () => [], onMembers: () => () => {} } });
  part.look(["m1"]);
  await context.clock.advance(3_600_000);
  part.end();
  assert.equal(attempts, Array(3).fill(["ssh-ed25519 AAAA"]));
  assert.equal(warnings, ["could not delete the SSH keys of removed members: the disk is full"]);
});

test.run();
