import { test } from "uvu";
import * as assert from "uvu/assert";
import type { MachineView } from "../../src/api/contract/machine.ts";
import type { MemberView } from "../../src/api/contract/member.ts";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { planEnrolment } from "../../src/bootstrap/enrolment.ts";
import { planLease } from "../../src/bootstrap/lease.ts";
import { hashOfText } from "../../src/bootstrap/member-files.ts";
import { type PreparedMember, planMembers, planStarts } from "../../src/bootstrap/membership.ts";
import type { Quorum } from "../../src/bootstrap/plan.ts";
import { type Planned, planMachines } from "../../src/bootstrap/plan.ts";
import type { Survey } from "../../src/bootstrap/survey.ts";
import { judgeMembership } from "../../src/bootstrap/unlisted.ts";
import type { MachineFile } from "../../src/core/lease/machine-files.ts";
import { parseHostKey } from "../../src/core/machine/ssh/host-key.ts";

const platform = "Linux x86_64";

const nothing: Survey = {
  prefix: "/usr/local",
  platform,
  clockOffsetS: 0,
  node: "/usr/bin/node",
  identity: undefined,
  logBytes: 0,
  release: undefined,
  sshKey: undefined,
  nextSshKey: undefined,
  formerSshKey: undefined,
  hashes: new Map(),
  isActive: false,
  isEnabled: false,
  isStale: false,
  authorizedKeys: "",
};

const files: readonly MachineFile[] = [
  { path: "/etc/flotilla/flotillad.toml", text: "name", mode: 0o644 },
  { path: "/etc/flotilla/member.key", text: "key", mode: 0o600 },
];

const done: Survey = {
  ...nothing,
  release: "1.0-a",
  sshKey: "ssh-ed25519 M1",
  isActive: true,
  isEnabled: true,
  hashes: new Map(files.map(({ path, text }) => [path, hashOfText(text)])),
  authorizedKeys: "ssh-ed25519 M1 flotilla harbour m1\n",
};

const prepare = (...machines: Planned[]): string[] => prepareWith(false, machines);

const prepareWith = (isRotatingSshKeys: boolean, machines: readonly Planned[]): string[] =>
  planMachines("harbour", { release: "1.0-a", isRotatingSshKeys }, machines).map(
    (step) => `${step.on}: ${step.what}`,
  );

test("a blank member and a machine that only runs units", () => {
  assert.equal(
    prepare({ name: "m1", survey: nothing, files }, { name: "w", survey: nothing, files: undefined }),
    [
      "m1: generate an SSH key",
      "m1: install Flotilla 1.0-a",
      "m1: write /etc/flotilla/flotillad.toml, /etc/flotilla/member.key",
      "m1: enable flotillad at boot",
      "m1: authorize the SSH key of m1",
      "w: authorize the SSH key of m1",
    ],
  );
});

test("nothing differs", () => {
  assert.equal(prepare({ name: "m1", survey: done, files }), []);
});

test("damage or a lost Node causes a repair, but an upgrade of Node does not", () => {
  const isRepaired = (change: Partial<Planned>) =>
    prepare({ name: "m1", survey: done, files, ...change }).some((step) => step.includes("repair"));

  assert.ok(isRepaired({ survey: { ...done, isDamaged: true } }));
  assert.ok(isRepaired({ node: { sources: [], replaces: undefined } }));
  assert.not(isRepaired({ node: { sources: [], replaces: "v22.0.0" } }));
});

test("only what differs", () => {
  const hashes = new Map([...done.hashes, ["/etc/flotilla/member.key", "other"]]);
  const survey = { ...done, hashes, release: "0.9-b" };
  const worker = { ...nothing, authorizedKeys: "ssh-ed25519 OLD flotilla harbour m1\n" };
  assert.equal(prepare({ name: "m1", survey, files }, { name: "w", survey: worker, files: undefined }), [
    "m1: install Flotilla 1.0-a, replacing 0.9-b",
    "m1: write /etc/flotilla/member.key",
    "w: authorize the SSH key of m1",
  ]);
});

test("SSH keys are rotated: every machine accepts the next one before it is taken, and the one of before until the end", () => {
  const [m1, w] = [
    { name: "m1", survey: done, files },
    { name: "w", survey: { ...nothing, authorizedKeys: done.authorizedKeys }, files: undefined },
  ];
  assert.equal(prepareWith(true, [m1, w]), [
    "m1: generate a new SSH key",
    "m1: switch to the new SSH key",
    "m1: authorize the SSH key of m1",
    "w: authorize the SSH key of m1",
  ]);

  const interrupted = { ...done, nextSshKey: "ssh-ed25519 M1NEXT" };
  assert.equal(prepare({ ...m1, survey: interrupted }, w), [
    "m1: switch to the new SSH key",
    "m1: authorize the SSH key of m1",
    "w: authorize the SSH key of m1",
  ]);

  const both = "ssh-ed25519 M1 flotilla harbour m1\nssh-ed25519 M1NEXT flotilla harbour m1\n";
  const taken = {
    ...done,
    sshKey: "ssh-ed25519 M1NEXT",
    formerSshKey: "ssh-ed25519 M1",
    authorizedKeys: both,
  };
  assert.equal(prepare({ ...m1, survey: taken }), []);
});

const member = (
  name: string,
  more: Partial<PreparedMember["survey"]>,
  isChanged = false,
): PreparedMember => ({
  name,
  isChanged,
  address: `${name}:7400`,
  survey: { identity: undefined, logBytes: 0, isActive: false, ...more },
});

const has = (name: string) => ({ identity: { cluster: "C", id: `${name}.1` }, logBytes: 9 });

const view = (id: string, address = `${id.slice(0, 2)}:7400`): MemberView => ({
  ...{ id, address, role: "follower", isVoter: true, status: "up", lag: 0 },
  ...{ version: "1.0", format: 2, certificateEnds: null },
});

const assemble = (quorum: Quorum, members: PreparedMember[], known: MemberView[]): string[] =>
  [...planStarts(quorum, members), ...planMembers(quorum, members, known)].map(
    (step) => `${step.on}: ${step.what}`,
  );

test("a new cluster begins with one member, and the others join it", () => {
  const members = ["m1", "m2", "m3"].map((name) => member(name, {}, true));
  assert.equal(assemble({ kind: "found", on: "m1" }, members, [view("m1.7")]), [
    "m1: create the cluster with this machine as its first member",
    "m1: start flotillad",
    "m2: join as a new member",
    "m3: join as a new member",
  ]);
});

test("members that changed are restarted, stopped ones started", () => {
  const members = [
    member("m1", { ...has("m1"), isActive: true }, true),
    member("m2", has("m2"), true),
    member("m3", { ...has("m3"), isActive: true }),
  ];

  const known = [view("m1.1"), view("m2.1"), view("m3.1")];
  assert.equal(assemble({ kind: "exists", members: ["m1", "m2", "m3"] }, members, known), [
    "m2: start flotillad",
    "m1: restart flotillad",
  ]);
});

test("a member with a stale log is not started, and rejoins before others restart", () => {
  const members = [
    member("m1", { ...has("m1"), isActive: true }, true),
    member("m2", { ...has("m2"), hasStaleLog: true }, true),
  ];

  assert.equal(assemble({ kind: "exists", members: ["m1", "m2"] }, members, [view("m1.1"), view("m2.1")]), [
    "m2: join as a new member, replacing m2.1, whose log no longer matches the cluster's",
    "m1: restart flotillad",
  ]);
});

test("a member that runs but is down is restarted first", () => {
  const members = ["m1", "m2"].map((name) => member(name, { ...has(name), isActive: true }, true));
  const known: MemberView[] = [view("m1.1"), { ...view("m2.1"), status: "down" }];
  assert.is(assemble({ kind: "exists", members: ["m1", "m2"] }, members, known)[0], "m2: restart flotillad");
});

test("of the members that are restarted, the leader is the last", () => {
  const members = ["m1", "m2", "m3"].map((name) => member(name, { ...has(name), isActive: true }, true));
  const known = [{ ...view("m1.1"), role: "leader" }, view("m2.1"), view("m3.1")];
  assert.equal(assemble({ kind: "exists", members: ["m1", "m2", "m3"] }, members, known), [
    "m2: restart flotillad",
    "m3: restart flotillad",
    "m1: restart flotillad",
  ]);
});

test("a member that has lost its data is replaced before the others restart", () => {
  const changed = ["m1", "m2"].map((name) => member(name, { ...has(name), isActive: true }, true));
  const known = [view("m1.1"), view("m2.1"), view("m3.1")];
  assert.equal(
    assemble(
      { kind: "exists", members: ["m1", "m2"] },
      [...changed, member("m3", {}), member("m4", {})],
      known,
    ),
    [
      "m3: join as a new member, replacing m3.1, whose data was lost",
      "m1: restart flotillad",
      "m2: restart flotillad",
      "m4: join as a new member",
    ],
  );
});

test("lost data, another address, an expelled member, a half-way joined one", () => {
  const members = [
    member("m1", { ...has("m1"), isActive: true }),
    member("m2", {}),
    member("m3", { ...has("m3"), isActive: true }),
    member("m4", { ...has("m4"), isActive: true }),
    member("m5", { identity: { cluster: "C", id: "m5.1" }, isActive: true }),
  ];

  const known = [view("m1.1"), view("m2.1"), view("m3.1", "old:7400"), view("m5.1")];
  assert.equal(assemble({ kind: "exists", members: ["m1", "m3", "m4"] }, members, known), [
    "m3: change the member address from old:7400 to m3:7400",
    "m4: m4.1 was removed from the cluster",
    "m2: join as a new member, replacing m2.1, whose data was lost",
    "m5: join as a new member",
  ]);
});

const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAII/u8zIOqLSWNW0X4ojjw0BbLbV2W3BV/qGKFKEioyTf";

const file = parseClusterFile(
  {
    name: "harbour",
    lease: { ttl_ms: 5000 },
    machine: [{ address: "192.0.2.1", name: "m1", member: true, metadata: { disk: "ssd", a: "b" } }],
  },
  "cluster.toml",
);

const machine = file.machines[0]!;
const able = { machineId: "id1", bash: "/bin/bash", flock: "/usr/bin/flock", cgroupKill: "/sys/fs/cgroup" };
const wanted = { machine, hostKey, facts: { ...able, time: { name: "ntpd", slewPpmMax: 500 } } };

const differencesOf = (site: typeof wanted, known: readonly MachineView[]) =>
  planEnrolment([site] as never, known).map(({ because }) => because);

const known: MachineView = {
  ...{
    id: "id1",
    name: machine.name,
    address: "192.0.2.1",
    port: 22,
    user: "root",
    metadata: { a: "b", disk: "ssd" },
  },
  ...{
    status: "ready",
    statusReason: null,
    bootId: null,
    member: "m1.1",
    role: "leader",
    units: 0,
    isExclusiveCapable: true,
  },
  ...{ fingerprint: parseHostKey(hostKey).fingerprint, clockRatePpm: 1500, fence: null, takeoverInMs: null },
  ...{ drain: null, capacity: null, reserved: { memoryBytes: 0, cpuMilli: 0 } },
};

test("machines are enrolled when the cluster does not know them as they are", () => {
  assert.equal(differencesOf(wanted, []), [["new machine"]]);
  assert.equal(differencesOf(wanted, [known]), []);

  const differs = { ...known, port: 2222, metadata: {}, clockRatePpm: 100_000, fingerprint: "SHA256:old" };
  assert.equal(differencesOf(wanted, [differs]), [
    [
      "address changes from 192.0.2.1:2222 to 192.0.2.1:22",
      `host key changes from SHA256:old to ${known.fingerprint}`,
      "metadata changes from (none) to a=b,disk=ssd",
      "clock drift changes from 100000 ppm to 1500 ppm",
    ],
  ]);
});

test("a machine is enrolled again for another name, not for none", () => {
  const nameless = parseClusterFile(
    { name: "harbour", machine: [{ address: "fd00::1", member: true }] },
    "cluster.toml",
  ).machines[0]!;

  const at = { ...known, address: "fd00::1" };

  const because = (machine: typeof nameless, name: string | null) =>
    differencesOf({ ...wanted, machine }, [{ ...at, name }]).flat();

  const plain = { ...nameless, metadata: machine.metadata };
  assert.equal(because(plain, null), []);
  assert.equal(because(plain, "w1"), ["name changes from w1 to fd00--1"]);
  assert.equal(because({ ...plain, name: "w1" }, null), ["name changes from fd00--1 to w1"]);
});

test("the lease is set when it differs", () => {
  assert.equal(planLease(file, { ttlMs: 3000, graceMs: 500 }), { ttlMs: 5000 });
  assert.is(planLease(file, { ttlMs: 5000, graceMs: 900 }), undefined);
});

test("what is not listed is left alone, and named with the commands that remove it", () => {
  const other = { ...known, id: "id9", name: "m9", address: "192.0.2.9" };
  const replaced = { ...known, id: "id8" };
  const seen = [{ id: "id1", address: "192.0.2.1" }];

  const judge = (members, machines, inspected = seen) =>
    judgeMembership(file, { members, machines }, inspected).flatMap((one) => one.commands ?? one.message);

  assert.equal(judge([], [known], []), []);
  assert.equal(judge([], [{ ...other, name: "m1" }], []), [], "its table has a mistaken address");
  assert.equal(judge([], [known, replaced, other]).slice(1), [
    "machine id9 at 192.0.2.9 is enrolled but not listed in cluster.toml",
    "flotillactl machine remove id8",
    "flotillactl machine remove m9",
  ]);
  assert.match(judge([], [{ ...other, name: "m1" }])[0], "its name m1 is used by another machine");
  assert.equal(judge([view("m1.1"), view("m8.1"), { ...view("m9.1"), status: "down" }], [known]), [
    "member m8.1 at m8:7400 is not listed in cluster.toml",
    "member m9.1 at m9:7400 is not listed in cluster.toml",
    "flotillactl member remove m9",
    "flotillactl member remove m8",
  ]);
});

test("the warning about two members counts those that really vote", () => {
  const judge = (listed, voting) => {
    const machines = listed.map((name) => ({ name, isMember: true }));
    const members = voting.map((name) => view(`${name}.1`));
    const problems = judgeMembership({ ...file, machines }, { members, machines: [] }, []);
    return problems.map(({ message }) => message).join("\n");
  };

  assert.not.match(judge(["m1", "m2"], ["m1", "m2", "m3"]), "two members");
  assert.match(
    judge(["m1", "m2"], ["m1", "m2", "m3"]),
    "still has 3 voting members, and cluster.toml lists 2",
  );
  assert.match(judge(["m1"], ["m1", "m2"]), "two members");
  assert.match(judge(["m1", "m2"], []), /two members .* if the other reboots/);
});

test.run();
