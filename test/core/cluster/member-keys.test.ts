import { test } from "uvu";
import * as assert from "uvu/assert";
import { isRevoked, revokedSshKeys } from "../../../src/core/cluster/credentials.ts";
import { loadState, saveState } from "../../../src/core/cluster/state.ts";
import { testCluster } from "./state.ts";

test("whatever a member ever showed opens nothing once it is revoked; others keep theirs", () => {
  const { state, do: act } = testCluster("m1");
  const keys = (n: string) => ({ certificate: `AB:${n}`, sshKey: `ssh-ed25519 ${n}` });
  for (const [member, n] of [
    ["a.1", "1"],
    ["a.1", "2"],
    ["a.1", "2"],
    ["b.1", "3"],
  ] as const) {
    act({ kind: "member-keys", member, keys: keys(n) });
  }

  assert.is(state.memberKeys.get("a.1")?.length, 2);
  assert.not.ok(isRevoked(state, "AB:1"));

  act({ kind: "revoke-member", member: "a.1" });
  act({ kind: "revoke-member", member: "a.1" });

  assert.equal(
    ["AB:1", "AB:2", "AB:3", undefined].map((one) => isRevoked(state, one)),
    [true, true, false, false],
  );
  assert.equal(revokedSshKeys(state), ["ssh-ed25519 1", "ssh-ed25519 2"]);
  assert.equal(revokedSshKeys(loadState(saveState(state))), revokedSshKeys(state));
  assert.is(state.events.filter(({ kind }) => kind === "member-revoked").length, 1);
});

test.run();
