import { parse } from "smol-toml";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  advanceCaRotation,
  beginCaReplacement,
  ensureCredentials,
  writeIssued,
} from "../../src/bootstrap/authority.ts";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { expectSameMembers, identifyCluster } from "../../src/bootstrap/recovery.ts";
import { openStateDirectory, withPassphrase } from "../../src/bootstrap/state-dir.ts";

const file = parseClusterFile(
  parse(`name = "harbour"
machine = [{ name = "m1", address = "192.0.2.1", member = true }, { name = "m2", address = "192.0.2.2", member = true }]`),
  "cluster.toml",
);

const holder = (
  index,
  { cluster = "c", clusterName = "harbour", name = `m${index + 1}`, isActive = true } = {},
) => ({
  machine: file.machines[index],
  survey: { identity: { cluster, id: `${name}.0123456789abcdef` }, isActive },
  sshPublicKey: `ssh-ed25519 AAAA flotilla ${clusterName} ${name}\n`,
});

test("only the cluster that the file describes is recovered", () => {
  const { cluster, lender } = identifyCluster(file, [holder(0, { isActive: false }), holder(1)]);
  assert.equal([cluster, lender.machine.name], ["c", "m2"]);

  const refuses = (holders, why) => assert.throws(() => identifyCluster(file, holders), why);
  refuses([], /m1, m2 could not be inspected, or has no data/);
  refuses([holder(0), holder(1, { cluster: "d" })], /do not belong to one cluster/);

  refuses(
    [holder(0, { clusterName: "pier" }), holder(1)],
    /192.0.2.1 is member m1 of cluster pier, not member m1 of harbour/,
  );

  refuses([holder(0), holder(1, { name: "m3" })], /is member m3 of cluster harbour, not member m2/);
  refuses(
    [0, 1].map((index) => holder(index, { isActive: false })),
    /no member is running/,
  );
});

test("a member that the file omits prevents the recovery", () => {
  const members = [2, 1, 3].map((n) => ({ id: `m${n}.0123456789abcdef`, address: `192.0.2.${n}:7400` }));
  expectSameMembers([holder(0), holder(1)], members.slice(0, 2));
  assert.throws(
    () => expectSameMembers([holder(0), holder(1)], members),
    /m3 at 192.0.2.3, but cluster.toml lists others/,
  );
});

const inMemory = () => openStateDirectory("/nonexistent/harbour.flotilla", "harbour", true);

const credentialsOf = (state, rotated = []) =>
  ensureCredentials(state, file, { rotated: new Set(rotated), blank: new Set() }, new Date());

const countCas = ({ operator }) => operator.ca.split("BEGIN").length - 1;

test("the members keep their certificates until all trust the new CA, also if the loss interrupted a rotation", async () => {
  const lost = inMemory();
  const first = await credentialsOf(lost);
  const second = await credentialsOf(lost, ["ca"]);
  const state = inMemory();

  // A refused bootstrap has left keys of its own.
  await credentialsOf(state);
  for (const [name, credentials] of first.members) writeIssued(state, `member-${name}`, credentials);
  writeIssued(state, "operator", first.members.get("m1"));
  await beginCaReplacement(state, "harbour", [first.operator.ca, second.operator.ca], new Date());

  const passes = [];
  for (let pass = 0; pass < 3; pass++) {
    passes.push(await credentialsOf(state));
    advanceCaRotation(state);
  }

  assert.equal(passes.map(countCas), [3, 3, 1]);
  const isKept = ({ members }) => members.get("m2").cert === first.members.get("m2").cert;
  assert.equal(passes.map(isKept), [true, false, false]);
  assert.is.not(passes[1].operator.cert, passes[0].operator.cert);
  assert.is(passes[2].operator.cert, passes[1].operator.cert);
});

test("an encrypted directory takes the cluster's id, too", () => {
  const state = withPassphrase(inMemory(), "open sesame");
  state.adopt("c");
  assert.equal([state.cluster, state.founding()], ["c", "done"]);
});

test.run();
