import { test } from "uvu";
import * as assert from "uvu/assert";
import { revokedSshKeys } from "../../../src/core/cluster/credentials.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { served } from "../served.ts";

test("no member is added at what is no address: every member would go on dialling it", async () => {
  const cluster = await served(["m1"]);
  const added: string[] = [];
  Object.assign(cluster.consensus, {
    addLearner: async (id: string, address: string) => void added.push(`${id} ${address}`),
  });

  const add = (address: string) =>
    cluster.ask("POST", "/v1/members", { body: { id: "m2.0123456789abcdef", address } });

  const refused = await add("bar");
  assert.equal([refused.status, refused.json.error.code], [400, "member-address-invalid"]);
  assert.is((await add("m2:7400")).status, 200);
  assert.equal(added, ["m2.0123456789abcdef m2:7400"]);
  await cluster.end();
});

test("a member that cannot be removed keeps its keys: without them the only one would lose every machine", async () => {
  const cluster = await served(["m1"]);
  const member = "m1.0123456789abcdef";
  const keys = { certificate: "AB:CD", sshKey: "ssh-ed25519 AAAA" };
  await cluster.leader.propose({ kind: "member-keys", member, keys });

  const refuse = async () => {
    throw new FlotillaError("last-member", "the last voting member cannot be removed");
  };

  Object.assign(cluster.consensus, { remove: refuse, checkRemoval: refuse });
  const refused = await cluster.ask("DELETE", `/v1/members/${member}?revoke=1`);
  assert.is(refused.json.error.code, "last-member");
  assert.equal(revokedSshKeys(cluster.replica.state), []);

  Object.assign(cluster.consensus, { remove: async () => {}, checkRemoval: async () => {} });
  assert.is((await cluster.ask("DELETE", `/v1/members/${member}?revoke=1`)).status, 200);
  assert.equal(revokedSshKeys(cluster.replica.state), [keys.sshKey]);
  await cluster.end();
});

test.run();
