import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  isOtherFence,
  operatorAddress,
  parseClusterFile,
  readClusterFile,
  readDevice,
} from "../../src/bootstrap/cluster-file.ts";
import { exampleClusterFile } from "../../src/bootstrap/example.ts";
import { judgeLease, leaseSettings, parseWithLease } from "../../src/bootstrap/lease.ts";
import { standardLease } from "../../src/core/lease/tolerance.ts";
import { describeError } from "../../src/util/error.ts";

const read = (text: string) => parseClusterFile(parseWithLease(text), "cluster.toml");

const fault = (text: string): string => {
  try {
    read(text);
  } catch (error) {
    return describeError(error);
  }

  throw new Error("it was accepted");
};

const one = '[[machine]]\naddress = "192.0.2.1"\nmember = true\n';

test("defaults", () => {
  assert.equal(read(`name = "harbour"\n${one}`), {
    name: "harbour",
    directory: process.cwd(),
    memberPort: 7400,
    identityFile: undefined,
    api: {},
    lease: { ttlMs: undefined, graceMs: undefined },
    machines: [
      {
        name: "192.0.2.1",
        address: "192.0.2.1",
        port: 22,
        user: "root",
        isMember: true,
        metadata: {},
        hostKey: undefined,
        clockPpm: undefined,
        packages: [],
      },
    ],
    packages: [],
  });
});

test("a machine's own user and port go before those of [ssh]", () => {
  const { machines } = read(
    `name = "h"\n[ssh]\nuser = "ops"\nport = 2022\n${one}[[machine]]\naddress = "db.example"\nuser = "root"\nport = 22\n`,
  );
  assert.equal(
    machines.map(({ user, port }) => `${user}:${port}`),
    ["ops:2022", "root:22"],
  );
});

test("a fault has its line: a key that is missing, where it belongs", () => {
  const faultIn = (text: string): string => {
    try {
      parseClusterFile(parse(text), "cluster.toml", text);
    } catch (error) {
      return describeError(error);
    }

    throw new Error("it was accepted");
  };

  assert.is(faultIn(one), "cluster.toml: line 1: name is missing");
  assert.is(
    faultIn(`name = "h"\n${one}\n[[machine]]\nname = "w1"\n\n[[machine]]\naddress = "b"\nport = 0\n`),
    "cluster.toml: line 6: machine[1].address is missing; line 11: machine[2].port: Too small: expected number to be >=1",
  );
  assert.match(faultIn(`name = "h"\n${one}[dns]\nzones = "x"\n`), /line 6: dns: unknown key "zones"/);
});

test("an IPv6 address is the same however it is written", () => {
  const addressOf = (address: string) =>
    read(`name = "h"\n${one.replace("192.0.2.1", address)}`).machines[0]?.address;

  assert.is(addressOf("2001:0DB8:0:0::1"), "2001:db8::1");
  assert.is(addressOf("2001:db8::1"), "2001:db8::1");
});

test("the example is accepted", () => {
  const { machines } = read(exampleClusterFile);
  assert.equal(
    machines.map(({ name, isMember }) => `${name} ${isMember}`),
    ["m1 true", "m2 true", "m3 true", "worker.example.org false"],
  );
});

test("the example sets the lease of init, and a file without one gets a warning", () => {
  const { lease } = read(exampleClusterFile);
  assert.equal(lease, { ttlMs: standardLease.ttlMs, graceMs: standardLease.graceMs });
  assert.is(judgeLease(lease), undefined);
  assert.is(judgeLease({ ttlMs: 2400 }), undefined);
  assert.match(judgeLease(read(`name = "h"\nlease.grace_ms = 900\n${one}`).lease).message, "short lease");
});

test("a lease that a script adds to a generated file overrides the generated one", () => {
  const fromInit = `name = "h"\n${leaseSettings(standardLease).join("\n")}\n[ssh]\n${one}`;
  for (const file of [fromInit, fromInit.replaceAll("\n", "\r\n"), exampleClusterFile]) {
    for (const text of [
      `${file}[lease]\nttl_ms = 5000\n`,
      `${file.replace(/^#.*/gm, "")} [ lease ] # ours\nttl_ms = 5000\n`,
      `lease.ttl_ms = 5000\n${file}`,
      `lease = { ttl_ms = 5000 }\n${file}`,
      file.replace("[ssh]", "lease.ttl_ms = 5000\n[ssh]"),
      file.replace("[ssh]", "[lease]\nttl_ms = 5000\n[ssh]"),
      file.replace("ttl_ms = 9000", "ttl_ms = 5000"),
    ]) {
      assert.equal(read(text).lease, { ttlMs: 5000, graceMs: 1500 }, text);
    }

    const delayed = read(`${file}[lease]\nfailover_delay = "5s"\n`);
    assert.equal(delayed.lease, { ttlMs: 9000, graceMs: 1500, failoverDelayMs: 5000 });
    assert.match(fault(`${file}[lease]\n[lease]\n`), "redefine");
    assert.match(fault(`lease = 5\n${file}`), "lease");
    assert.match(fault(`${file}lease.ttl_ms = 1\n[lease]\n`), 'unknown key "lease"');
  }

  const wrong = `${fromInit}[lease]\nttl_ms = "x"`;
  assert.throws(() => parseClusterFile(parseWithLease(wrong), "f", wrong), /line 14: lease.ttl_ms/);
});

test("with every key of the example switched on it is accepted, but for the sample key", () => {
  const all = exampleClusterFile
    .replace(/^# (?=[a-z_]+ = |\[(?:lease|api|dns|webhook)\])/gm, "")
    // With a mesh, a machine that has both addresses has the first in the mesh.
    .replace('address = "192.0.2.12"', 'address = "10.77.0.2"');
  assert.is(
    fault(all),
    "cluster.toml: machine[3].host_key: must be an SSH public key, such as ssh-ed25519 AAAA...",
  );

  const { lease, api } = read(all.replace(/^host_key.*$/m, ""));
  assert.equal(lease, { ttlMs: 2400, graceMs: 500, failoverDelayMs: 30_000 });
  assert.equal(api, { rate: 500, connections: 1000, http_port: 7402 });
});

test("a fencing device is an agent or a command, with its secrets in files", () => {
  const fenceOf = (fence: string) => read(`name = "h"\n${one}fence = ${fence}\n`).machines[0]?.fence;
  assert.equal(fenceOf('{ agent = "fence_virsh", set = { plug = "m1" }, secret = { password = "@f" } }'), {
    ...{ run: { kind: "agent", name: "fence_virsh" }, settings: { plug: "m1" } },
    ...{ secrets: { password: "@f" }, delayMs: 0 },
  });
  assert.equal(fenceOf('{ command = "pdu $1 7", delay_ms = 500 }')?.run, {
    kind: "command",
    line: "pdu $1 7",
  });

  const faultOf = (fence: string) => fault(`name = "h"\n${one}fence = ${fence}\n`);
  assert.match(faultOf("{}"), "machine[0].fence: must set exactly one of agent and command");
  assert.match(faultOf('{ agent = "rm" }'), "machine[0].fence.run.name: must be the name of a fence agent");
  assert.match(faultOf('{ agent = "fence_x", secret = { password = "tide" } }'), 'must name a file: "@FILE"');
});

test("the secrets of a device are read from beside cluster.toml", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-fence-"));
  writeFileSync(join(directory, "password"), "tide\n");

  const run = { kind: "agent", name: "fence_x" } as const;
  const listed = { run, settings: {}, secrets: { password: "@password" }, delayMs: 0 };
  assert.equal(readDevice(listed, directory).secrets, { password: "tide" });
  assert.throws(
    () => readDevice({ ...listed, secrets: { password: "@no" } }, directory),
    /cannot read the secret file/,
  );

  rmSync(directory, { recursive: true });
  assert.is(isOtherFence(listed, { ...listed, secrets: ["password"] }), false);
  assert.is(isOtherFence(listed, { ...listed, secrets: ["password"], delayMs: 1 }), true);
  assert.is(isOtherFence(listed, null), true);
});

test("a pool is a file of some size or a device, for all machines or for one", () => {
  const file = read(`name = "h"\npool = { size = "1.5G" }\n${one}pool = { device = "/dev/sdb" }\n`);
  assert.equal(file.pool, { kind: "file", bytes: 1536 * 2 ** 20 });
  assert.equal(file.machines[0]?.pool, { kind: "device", path: "/dev/sdb" });

  const faultOf = (pool: string) => fault(`name = "h"\npool = ${pool}\n${one}`);
  for (const pool of ["{}", '{ size = "1G", device = "/dev/sdb" }']) {
    assert.match(faultOf(pool), "pool: must set exactly one of size and device");
  }

  for (const size of ['"20"', '"20GB"', '"-1G"', '"511M"', "20"]) {
    assert.match(faultOf(`{ size = ${size} }`), 'pool.size: must be a size of at least 512M, such as "20G"');
  }

  assert.match(faultOf('{ device = "sdb" }'), "pool.device: must be the path of a block device");
});

test("errors name the file and the key", () => {
  const cases: readonly (readonly [string, string])[] = [
    [`name = "h"`, "machine is missing"],
    [`name = "h h"\n${one}`, "name: must contain only letters, digits and '-'"],
    [`name = "h"\nprot = 1\n${one}`, 'unknown key "prot"'],
    [`name = "h"\n${one}port = 0\n`, "machine[0].port: Too small: expected number to be >=1"],
    [
      `name = "h"\n${one}name = "a b"\n`,
      "machine[0].name: must be up to 63 letters, digits, '.', '_' and '-'",
    ],
    [`name = "h"\n${one}user = "a b"\n`, "machine[0].user: is not a valid user name"],
    [
      `name = "h"\n[[machine]]\naddress = "192.0.2.1"\n`,
      'machine: 1 to 5 machines must have "member = true", found 0',
    ],
    [
      `name = "h"\n${one}${one}`,
      "machine.name: 192.0.2.1 is listed more than once; machine.address: 192.0.2.1 port 22 is listed more than once",
    ],
    [
      `name = "h"\n[[machine]]\naddress = "db.example"\nmember = true\n`,
      'machine.address: a member requires an IP address, but "db.example" is a host name',
    ],
  ];

  for (const [text, message] of cases) assert.is(fault(text), `cluster.toml: ${message}`);
});

test("a member with a host name is refused with the lines to write", () => {
  const text = `name = "h"\n${one.replace("192.0.2.1", "db.example")}`;
  assert.throws(
    () => parseClusterFile(parse(text), "cluster.toml", text),
    ({ message, hint }) =>
      /^line 3: /.test(message) && /address = "IP".*public_address = "db.example"/.test(hint),
  );
});

test("the operator may reach a machine at another address, and through a jump host", () => {
  const file = read(`name = "h"\n[ssh]\njump = "ops@gate:2222"\n${one}public_address = "m1.example"\n`);
  assert.equal([file.jump, file.machines.map(operatorAddress)], ["ops@gate:2222", ["m1.example"]]);
  assert.is(read(`name = "h"\n${one}public_address = "192.0.2.1"\n`).machines[0].publicAddress, undefined);

  for (const jump of ["a,b", "-oProxyCommand=x", ""]) {
    assert.match(fault(`name = "h"\n[ssh]\njump = "${jump}"\n${one}`), "ssh.jump: must be one host");
  }
});

test("the SSH key is relative to the file, and absolute afterwards", () => {
  const keyOf = (identity) =>
    parseClusterFile(parse(`name = "h"\n[ssh]\nidentity = "${identity}"\n${one}`), "/site/cluster.toml")
      .identityFile;

  assert.equal(["keys/id", "/keys/id", "~/id"].map(keyOf), [
    "/site/keys/id",
    "/keys/id",
    join(homedir(), "id"),
  ]);

  // As in release 0.5.0, a file that only the current directory has is found.
  assert.is(keyOf("package.json"), join(process.cwd(), "package.json"));
});

test("six members are too many", () => {
  const six = Array.from({ length: 6 }, (_, i) => one.replace("192.0.2.1", `192.0.2.${i}`)).join("");
  assert.is(
    fault(`name = "h"\n${six}`),
    'cluster.toml: machine: 1 to 5 machines must have "member = true", found 6',
  );
});

test("a file that is not there", () => {
  assert.throws(
    () => readClusterFile("/nonexistent/cluster.toml"),
    (error: Error) => /^\/nonexistent\/cluster.toml: file not found$/.test(describeError(error)),
  );
});

test("each unknown key has its own line, and one of the top level is told its place", () => {
  const text = `name = "h"\npakages = []\n${one}earlyoom = true\nmemory_reserve = "1G"\nprot = 1\n`;
  const advice = "(it belongs at the top, before the first table)";
  const expected = [
    `line 6: machine[0]: unknown key "earlyoom" ${advice}`,
    `line 7: machine[0]: unknown key "memory_reserve" ${advice}`,
    'line 8: machine[0]: unknown key "prot"',
    'line 2: unknown key "pakages"',
  ];

  assert.throws(
    () => parseClusterFile(parseWithLease(text), "f", text),
    ({ message }: Error) => message === expected.join("; "),
  );
});

test.run();
