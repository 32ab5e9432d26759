import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readCluster } from "../../src/api/client/watched-cluster.ts";
import { createMemberAgent } from "../../src/api/server/members.ts";
import { createWatch } from "../../src/api/watch.ts";
import { watchLeaderBy } from "../../src/daemon/leadership.ts";
import { serveTls } from "../../src/daemon/serve.ts";
import { systemClock } from "../../src/util/clock.ts";
import { served } from "../api/served.ts";
import { createAuthority } from "../core/raft/certificates.ts";

const service = "[Service]\nExecStart=/bin/x\n";

test("a member shows what the leader sends it, and finds it again after a lost connection", async () => {
  const authority = await createAuthority();
  const leader = await served(["m1"]);
  await leader.start({ "a.service": service });

  const server = await serveTls(
    { host: "127.0.0.1", port: 0 },
    await authority.issue("m1"),
    10,
    leader.handle,
  );

  const to = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  const call = { to, credentials: await authority.issue("m2"), agent: createMemberAgent() };
  const watch = createWatch({
    clock: systemClock,
    leading: () => undefined,
    watchLeader: watchLeaderBy(() => call),
    agreed: () => ({}),
  });

  const over = new AbortController();
  const told: string[] = [];
  const read = readCluster(({ leader, units }) =>
    told.push(`${leader}: ${[...units.keys()].sort().join(" ")}`),
  );

  const viewing = (async () => {
    for await (const chunk of watch.stream(false, over.signal)) read(chunk.toString());
  })();

  const until = async (wanted: string) => {
    for (let waited = 0; told.at(-1) !== wanted && waited < 200; waited++) {
      await new Promise((resolve) => setTimeout(resolve, 25));
    }

    assert.is(told.at(-1), wanted);
  };

  await until("here: a.service");
  await leader.start({ "b.service": service });
  await until("here: a.service b.service");
  server.closeAllConnections();
  await until("null: a.service b.service");
  await until("here: a.service b.service");
  over.abort();
  await viewing;
  call.agent.destroy();
  server.close();
  await leader.end();
});

test.run();
