import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openDisk } from "../../../src/core/raft/disk.ts";
import { MessageType } from "../../../src/core/raft/engine.ts";
import { foundMember } from "../../../src/core/raft/log-file.ts";
import { openMember } from "../../../src/core/raft/member.ts";
import type { Transport, TransportHandler } from "../../../src/core/raft/transport.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { silentLog } from "../../../src/util/log.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-busy-"));
test.after(() => rmSync(root, { recursive: true }));

const ids = ["m1.0", "m2.0", "m3.0"];
const COMMANDS = 500;

/** What a leader does for each command that is agreed on. */
const WORK_MS = 2;

test("a leader sends heartbeats while it applies a thousand commands that were agreed on at once", async () => {
  const handlers = new Map<string, TransportHandler>();
  let busy: string | undefined;
  let heartbeats = 0;

  const transportOf = (id: string): Transport => ({
    open: async (handler) => void handlers.set(id, handler),
    setPeers: () => {},
    send: (message) => {
      if (message.type === MessageType.MsgHeartbeat && id === busy) heartbeats++;
      setImmediate(() => handlers.get(message.to)?.receive(message));
    },
    close: async () => void handlers.delete(id),
  });

  const apply = (id: string) => () => {
    const endMs = performance.now() + (id === busy ? WORK_MS : 0);
    while (performance.now() < endMs);
  };

  const members = await Promise.all(
    ids.map(async (id) => {
      const disk = openDisk(join(root, id));
      await foundMember(disk, {
        members: ids.map((each) => ({ id: each, address: `${each}:1` })),
        state: "",
      });

      return openMember({
        ...{ id, disk, transport: transportOf(id), clock: systemClock, random: Math.random, log: silentLog },
        stateMachine: { apply: apply(id), snapshot: () => "", restore: () => {} },
        onFatal: (error) => {
          throw error;
        },
        onRemoved: () => assert.unreachable(),
      });
    }),
  );

  const leader = await new Promise<(typeof members)[number]>((resolve) => {
    for (const member of members) member.onRole(({ role }) => role === "leader" && resolve(member));
  });
  await leader.confirmLeadership();
  busy = leader.id;
  await Promise.all(Array.from({ length: COMMANDS }, (_, n) => leader.propose(`command ${n}`.padEnd(250))));
  busy = undefined;
  await Promise.all(members.map((member) => member.close()));

  // Two followers, and one round in 100 ms of this second; a slow host has more of them.
  assert.ok(heartbeats >= 8, `${heartbeats} heartbeats`);
});

test.run();
