// A new leader answers requests before it has connected to the machines. They are then neither unreachable nor done.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { lead } from "../../src/core/leader/leader.ts";
import { createRequests } from "../../src/core/leader/requests/requests.ts";
import { sleep } from "../../src/util/clock.ts";
import { served } from "../api/served.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const client = await buildClient();
test.after(client.remove);

const text = "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n";

/** For how many rounds after the request the leader is still connecting to m2. A client that does not wait ends sooner. */
const SLOW_ROUNDS = 100;

/**
 * Runs a command on a global unit just after an election. The connection to m2 is slow, and fails unless `isReachable`. Returns
 * the result, and the unit's state on m2 when the command ended.
 */
async function afterElection(verb, { desired, isReachable }) {
  const cluster = await served(["m1", "m2"], { front: { leading: () => leading } });
  const { consensus, machineRequests, options, replica } = cluster;

  await cluster.requests.submit([{ name: "agent.service", text }], { desired }, "submit");
  await cluster.pass(1000);

  const restore = ["m1", "m2"].map(cluster.cutOff);
  cluster.leader.end();
  const [m1, m2] = restore.map((reconnect) => reconnect());

  let rounds = 0;
  const connect = async ({ id }, { onRegistered }) => {
    while (id === "m2" && rounds < SLOW_ROUNDS) await sleep(cluster.clock, 1);
    if (id === "m2" && !isReachable) throw new Error("no response within 3 s");

    const { link } = id === "m1" ? m1 : m2;
    await onRegistered(link.registration);
    return link;
  };

  const leader = lead({ ...options, connect });
  const leading = { leader, requests: createRequests(leader), consensus, machineRequests };

  const ticking = setInterval(() => {
    if (replica.state.units.get("agent.service")?.desired !== desired) rounds++;
    void cluster.pass(rounds < SLOW_ROUNDS ? 1 : 100);
  }, 20);

  try {
    const endpoint = `unix://${cluster.socket}`;
    const result = await runClient(client.file, [verb, "agent.service"], { endpoint });
    return { ...result, state: m2.active.get("agent.service") };
  } finally {
    clearInterval(ticking);
    leader.end();
    await cluster.end();
  }
}

test("destroy waits for a machine to which the leader is still connecting", async () => {
  const { exitCode, stderr, state } = await afterElection("destroy", {
    desired: "launched",
    isReachable: true,
  });
  assert.is(exitCode, 0, stderr);
  assert.is.not(state, "active");
  assert.is(stderr, "");
});

test("destroy names the machine if that connection fails", async () => {
  const { exitCode, stderr } = await afterElection("destroy", { desired: "launched", isReachable: false });
  assert.is(exitCode, 0, stderr);
  assert.match(
    stderr,
    /^Warning: m2.* is unreachable; agent.service will be stopped there when it reconnects\n$/,
  );
});

test("start waits for a machine to which the leader is still connecting", async () => {
  const { exitCode, stderr, state } = await afterElection("start", { desired: "loaded", isReachable: true });
  assert.is(exitCode, 0, stderr);
  assert.is(state, "active");
});

test("start ends without the machine if that connection fails", async () => {
  const { exitCode, stderr, state } = await afterElection("start", { desired: "loaded", isReachable: false });
  assert.is(exitCode, 0, stderr);
  assert.is.not(state, "active");
});

test.run();
