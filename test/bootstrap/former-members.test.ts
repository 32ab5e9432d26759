import { test } from "uvu";
import * as assert from "uvu/assert";
import type { MemberView } from "../../src/api/contract/member.ts";
import {
  expectOneCluster,
  formerMembers,
  hasFormerIdentity,
  originalOf,
} from "../../src/bootstrap/former-members.ts";
import type { TargetMachine } from "../../src/bootstrap/survey.ts";

const cluster = "c1";

const site = (isMember: boolean, survey: Partial<TargetMachine["survey"]>): TargetMachine =>
  ({ machine: { isMember }, survey: { isActive: false, isEnabled: false, ...survey } }) as TargetMachine;

const isRetired = (one: TargetMachine) => formerMembers([one], cluster, [{ id: "w1.1" }]).length === 1;

test("a flotillad that is no member any more is retired where only units are to run", () => {
  const identity = { cluster, id: "w2.2" };

  // As it is between two starts.
  assert.ok(isRetired(site(false, { identity, isEnabled: true })));
  assert.ok(isRetired(site(false, { identity, isActive: true })));
  assert.ok(isRetired(site(false, { isEnabled: true })), "it never became one");
  assert.not(isRetired(site(false, { identity })), "it is stopped already");
  assert.not(isRetired(site(true, { identity, isEnabled: true })), "it is listed as one");

  const others = [
    { cluster, id: "w1.1" },
    { cluster: "c2", id: "w2.2" },
  ];
  for (const identity of others) assert.not(isRetired(site(false, { identity, isActive: true })));
});

test("a disk from before a rejoin is told from that of a member that was removed or replaced elsewhere", () => {
  const restored = {
    machine: { name: "m1", address: "192.0.2.11" },
    survey: { identity: { cluster, id: "m1.1" }, logBytes: 9 },
  } as TargetMachine;

  const isFormer = (more: Partial<MemberView>): boolean =>
    hasFormerIdentity(restored, {
      members: [{ id: "m1.2", address: "192.0.2.11:7400", status: "down", ...more } as MemberView],
    });

  assert.ok(isFormer({}));
  for (const more of [
    { id: "m1.1" },
    { id: "m2.2" },
    { address: "192.0.2.12:7400" },
    { status: "up" },
  ] as const) {
    assert.not(isFormer(more), JSON.stringify(more));
  }
});

test("a member that leads alone while the others miss it is named, instead of them", () => {
  const answer = (...statuses: string[]) => ({
    members: statuses.map((status, index) => ({ id: `m${index + 1}.1`, status }) as MemberView),
  });

  expectOneCluster([answer("up")]);
  expectOneCluster([answer("down", "up", "up")]);
  assert.throws(
    () => expectOneCluster([answer("up"), answer("down", "up", "up")]),
    /m1 has a disk from before/,
  );
});

test("a worker whose flotillad would run as a listed member is its copy", () => {
  const identity = { cluster, id: "m3.3" };
  const member = site(true, { identity, isActive: true });
  const find = (one: TargetMachine) => originalOf(one, [one, member, site(true, {})]);

  assert.is(find(site(false, { identity, isActive: true })), member);
  assert.is(find(site(false, { identity, isEnabled: true })), member);
  assert.not(find(site(false, { identity })));
  assert.not(find(site(false, { isActive: true })));
  assert.not(find(site(false, { identity: { cluster, id: "m3.2" }, isActive: true })));
  assert.not(find(member));
});

test.run();
