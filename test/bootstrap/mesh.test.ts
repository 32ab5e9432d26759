import { test } from "uvu";
import * as assert from "uvu/assert";
import { clientOf } from "../../src/bootstrap/authority.ts";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { parseFirewall } from "../../src/bootstrap/firewall.ts";
import { parseDescription } from "../../src/bootstrap/init/description.ts";
import { draftMachines, formatClusterFile } from "../../src/bootstrap/init/draft.ts";
import { withMeshRejections } from "../../src/bootstrap/init/inspect.ts";
import { adviseOnFirewalls } from "../../src/bootstrap/mesh/checks.ts";
import { formatConfig, formatFiles, type Peer, parseConfig } from "../../src/bootstrap/mesh/files.ts";
import { type MeshSurvey, parseMeshSurvey } from "../../src/bootstrap/mesh/machine.ts";
import { planRotation } from "../../src/bootstrap/mesh/mesh.ts";
import {
  describeChange,
  formerSources,
  isConnected,
  judgeFilter,
  type MeshNode,
  peersOf,
} from "../../src/bootstrap/mesh/plan.ts";
import {
  type Enrolled,
  judgeCandidate,
  judgeCopy,
  judgeOverlap,
  judgeReuse,
  judgeSnapshot,
} from "../../src/bootstrap/mesh/refusals.ts";
import { chooseMesh, explainMesh, findOuterAddress, offerMesh } from "../../src/bootstrap/mesh/suggestion.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { loginCommand } from "../../src/core/machine/ssh/shell.ts";
import { systemClock } from "../../src/util/clock.ts";
import { FlotillaError } from "../../src/util/error.ts";
import { parseToml } from "../../src/util/toml.ts";
import { localLogin } from "../core/machine/ssh/local-login.ts";

const SUBNET = "10.77.0.0/16";
const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

const fileOf = (machines: readonly object[], mesh: unknown = SUBNET) =>
  parseClusterFile(
    { name: "a", mesh, machine: machines.map((one) => ({ member: true, ...one })) },
    "cluster.toml",
  );

const file = fileOf(
  [1, 2, 3].map((n) => ({ name: `m${n}`, address: `10.77.0.${n}`, public_address: `192.0.2.${n}` })),
);

/** One machine for each list of further lines of describe.sh. */
const draft = (...machines: string[][]) =>
  draftMachines(
    machines.map((lines, index) => {
      const host = `192.0.2.${index + 1}`;
      const common = [
        `reached-at ${host}`,
        `address ${host}/24 eth0`,
        "default-route eth0",
        "package-manager apt-get",
      ];

      return { ...parseDescription([...lines, ...common].join("\n")), host, user: "root", port: 22, hostKey };
    }),
  );

const able = "wireguard kernel";

test("init writes a mesh for machines that have only public addresses in common", () => {
  const { mesh, machines } = chooseMesh(
    draft([able, "ssh-listener 0.0.0.0", "ssh-listener [::]"], [able, "ssh-listener *"]),
    [],
    [],
  );

  const pool = { size: "1G" };
  const how = { name: "a", identity: undefined, jump: undefined, pool, isSync: false, packagesOf: () => [] };
  const written = parseClusterFile(
    parseToml(formatClusterFile({ ...how, machines, mesh: mesh.subnet })),
    "c",
  );

  assert.is(written.mesh, SUBNET);
  assert.equal(
    written.machines.map(({ address, publicAddress }) => `${address} ${publicAddress}`),
    ["10.77.0.1 192.0.2.1", "10.77.0.2 192.0.2.2"],
  );
  assert.match(explainMesh(mesh, 2)[0], /share no private network.*UDP port 7400/);
  assert.match(explainMesh(mesh, 1)[0], /only a public address.*add later/);
});

test("init writes no mesh on a private network, and says what else prevents one", () => {
  const shared = chooseMesh(
    draft([able, "address 10.0.0.1/24 eth1"], [able, "address 10.0.0.2/24 eth1"]),
    [],
    [],
  );
  assert.equal(shared.mesh, { subnet: null, obstacle: null });

  const tunnelled = draft([able]).map((machine) => ({ ...machine, host: "127.0.0.1" }));
  for (const [{ mesh, machines }, reason] of [
    [chooseMesh(draft([able], []), [], []), "the kernel of m2 has no WireGuard"],
    [chooseMesh(draft([able]), ["m1"], []), "m1 is already a member"],
    [chooseMesh(draft([able, "ssh-listener 192.0.2.1"]), [], []), "sshd on m1 listens only at 192.0.2.1"],
    [chooseMesh(tunnelled, [], []), "cannot reach m1 at 127.0.0.1"],
    [chooseMesh(draft([able, "network 10.0.0.0/8"]), [], ["172.16.0.0/12"]), "no subnet"],
  ] as const) {
    assert.is(mesh.subnet, null);
    assert.is(machines[0]?.address, "192.0.2.1");
    assert.match(explainMesh(mesh, 2)[0], reason);
  }
});

test("behind NAT, init writes a mesh if the private addresses do not connect, and otherwise offers one", async () => {
  const behindNat = async (...pairs: [host: string, inner: string][]) => {
    const found = pairs.map(async ([host, inner]) => {
      const description = parseDescription(
        `${able}\nmesh-tools installed\nreached-at ${inner}\naddress ${inner}/24 eth0`,
      );
      return { ...description, host, outerAddress: await findOuterAddress(host, description) };
    });

    return draftMachines(await Promise.all(found));
  };

  const subnetFor = (machines) => chooseMesh(machines, [], []).mesh.subnet;
  const pair = await behindNat(["192.0.2.1", "10.0.0.4"], ["192.0.2.2", "10.0.0.5"]);
  assert.is(subnetFor(pair), null);
  assert.is(subnetFor(pair.map((machine) => ({ ...machine, isIsolated: true }))), SUBNET);
  assert.is(subnetFor(await behindNat(["192.0.2.1", "10.0.0.4"], ["192.0.2.2", "10.0.0.4"])), SUBNET);

  assert.match(
    offerMesh(pair.slice(0, 1), []).join(),
    /network of 10.0.0.4.*"10.77.0.0\/16".*"10.77.0.1" for m1/,
  );
  assert.equal(offerMesh(await behindNat(["10.0.0.4", "10.0.0.4"]), []), []);
  assert.equal(offerMesh(await behindNat(["192.0.2.1", "10.0.0.4"], ["192.0.2.1", "10.0.0.5"]), []), []);
});

test("the subnet avoids the routes of every machine, and further networks", () => {
  const routed = draft([able, "network 10.77.9.1"], [able, "network 10.78.0.0/15"]);
  assert.is(chooseMesh(routed, [], ["10.80.1.0/24"]).mesh.subnet, "10.81.0.0/16");
  assert.is(chooseMesh(draft([able, "network 10.0.0.0/8"]), [], []).mesh.subnet, "172.16.0.0/16");
  assert.match(judgeOverlap("10.88.0.0/16", parseMeshSurvey(""))?.message ?? "", "overlaps 10.88.0.0/16");
});

test("init keeps the addresses of a mesh that machines have", () => {
  const left = draft([able], [able, "address 10.80.0.1/16 flmesh"], [able, "address 10.80.0.3/16 flmesh"]);
  assert.equal(
    chooseMesh(left, ["m2"], []).machines.map(({ address }) => address),
    ["10.80.0.2", "10.80.0.1", "10.80.0.3"],
  );
});

test("a table with only a public address gets the same mesh address in every release", () => {
  const [machine] = fileOf([{ address: "192.0.2.12" }]).machines;
  assert.equal(
    [machine?.name, machine?.publicAddress, machine?.address],
    ["192.0.2.12", "192.0.2.12", "10.77.47.7"],
  );
});

test("faults of the mesh's addresses name the key", () => {
  const first = { name: "a", address: "10.77.0.1", public_address: "192.0.2.1" };
  for (const mesh of [
    true,
    "10.77.0.0/24",
    "10.77.1.0/16",
    "198.51.0.0/16",
    "10.077.0.0/16",
    "10.07.0.0/16",
  ]) {
    assert.throws(() => fileOf([first], mesh), /mesh.*private IPv4 subnet of 16 bits/);
  }

  for (const [second, fault] of [
    [{ address: "10.77.0.2" }, /public_address: must be set/],
    [{ address: "10.77.0.2", public_address: "10.77.0.9" }, /outside the mesh/],
    [{ address: "10.1.0.2", public_address: "192.0.2.2" }, /10.1.0.2 is not a host's address in the mesh/],
    [{ address: "10.77.0.0", public_address: "192.0.2.2" }, /not a host's address/],
    [{ address: "10.77.0.1", public_address: "192.0.2.2", port: 23 }, /10.77.0.1 is listed more than once/],
    [{ address: "10.77.0.2", public_address: "192.0.2.1" }, /each machine of a mesh needs its own/],
  ] as const) {
    assert.throws(() => fileOf([first, second]), fault);
  }
});

const peer = (n: number, publicKey = `key${n}`): Peer => ({
  address: `10.77.0.${n}`,
  publicKey,
  endpoint: `192.0.2.${n}`,
});

/** Machine `n`, up to date with these peers. */
function nodeOf(n: number, peers: readonly Peer[], changes: Partial<MeshSurvey> = {}): MeshNode {
  const prefixed = (key: string, text: string) => text.replace(/.*\n/g, `${key} $&`);
  const { config, unit } = formatFiles(file, peer(n), peers, true);
  const survey = [
    prefixed("config", config) + prefixed("unit", unit),
    ...["xfrm available", "blocks 0.0.0.0/0", ...peers.map(({ endpoint }) => `admits ${endpoint}`)],
    ...[able, `saved-key key${n}`, "boot enabled", `public-key key${n}`, "listen-port 7400"],
    ...peers.map(({ publicKey, address }) => `allowed-ips ${publicKey}\t${address}/32`),
  ];

  return { ...peer(n), mesh: { ...parseMeshSurvey(survey.join("\n")), ...changes } };
}

test("an absent machine stays a peer while the cluster needs it, or cannot be asked", () => {
  const [old, added] = [nodeOf(1, [peer(3), peer(4)]), nodeOf(2, [])];
  const nodes = [old, added];

  assert.equal(peersOf(old, nodes, ["10.77.0.3"], true), [peer(2), peer(3)]);
  assert.equal(peersOf(added, nodes, ["10.77.0.3"], true), [peer(1), peer(3)]);
  assert.equal(peersOf(old, nodes, [], false), [peer(2), peer(3), peer(4)]);
  assert.equal(
    peersOf(added, nodes, [], false),
    [peer(1)],
    "a removed peer does not spread from a machine that was away",
  );
});

test("a replacement takes the place of the former key", () => {
  const old = nodeOf(1, [peer(2, "former")]);
  const peers = peersOf(old, [old, nodeOf(2, [])], ["10.77.0.2"], false);
  assert.equal(peers, [peer(2)]);
  assert.is(describeChange(file, old, peers), "change the mesh's peers: update m2");
});

test("an interface that does not follow its files is a change", () => {
  const peers = [{ ...peer(2), endpoint: "2001:db8::2" }];
  const { running } = nodeOf(1, peers).mesh;
  const admission = (n: number, isAnyPort = false) => ({ source: `2001:db8::${n}/128`, isAnyPort });

  assert.equal(parseConfig(formatConfig(file, peer(1), peers)), {
    cluster: "a",
    address: "10.77.0.1",
    peers,
  });
  assert.is(describeChange(file, nodeOf(1, peers), peers), undefined);
  assert.match(describeChange(file, nodeOf(1, peers, { running: undefined }), peers), "start flotilla-mesh");

  for (const changes of [
    { filter: { isBlocking: false, admitted: [admission(2)] } },
    { filter: { isBlocking: true, admitted: [] } },
    { filter: { isBlocking: true, admitted: [admission(2), admission(3)] } },
    { filter: { isBlocking: true, admitted: [admission(2, true)] } },
    { running: { ...running, publicKey: "former" } },
    { running: { ...running, peers: [] } },
    { isEnabled: false },
    { unitText: "" },
  ]) {
    assert.is(describeChange(file, nodeOf(1, peers, changes), peers), "bring the mesh up to date");
  }
});

test("the filter is not added where it would cut a link that works", () => {
  const judge = (source: string, endpoint = "192.0.2.2") => {
    const { sources } = parseMeshSurvey(`endpoints key2\t${source}`);
    const peers = [{ ...peer(2), endpoint }];
    return judgeFilter(file, nodeOf(1, peers, { sources }), peers)?.message ?? "added";
  };

  assert.is(judge("192.0.2.2:7400"), "added");
  assert.is(judge("[2001:db8::2]:7400", "2001:db8:0::2"), "added");
  assert.match(judge("192.0.2.9:7400"), "m2 sends from 192.0.2.9:7400");
  assert.match(judge("192.0.2.2:1024"), "m2 sends from 192.0.2.2:1024");
  assert.match(judgeFilter(file, nodeOf(1, [], { filter: undefined }), []).hint, "xfrm_user");
});

test("only a machine behind NAT admits any port, and only from a peer that is known not to be", () => {
  const filesOf = (own: boolean | undefined, other: boolean | undefined) =>
    formatFiles(file, { ...peer(1), isBehindNat: own }, [{ ...peer(2), isBehindNat: other }], true);

  for (const own of [true, false, undefined]) {
    for (const other of [true, false, undefined]) {
      const isAnyPort = filesOf(own, other).unit.includes("src 192.0.2.2 proto udp dport");
      assert.is(isAnyPort, own === true && other === false);
    }
  }

  assert.match(filesOf(false, true).config, "PersistentKeepalive = 1\n");
  assert.is(parseConfig(filesOf(true, false).config).peers[0].isBehindNat, false, "kept for an absent peer");
});

test("a machine that has inherited the public address of a former peer does not block itself", () => {
  const heir = { ...nodeOf(1, [peer(2), peer(3)]), endpoint: "192.0.2.3" };
  assert.not.match(formatFiles(file, heir, [peer(2), peer(3)], true).unit, "192.0.2.3");
  assert.equal(formerSources(heir, [peer(2), peer(3)]), ["192.0.2.3"]);
});

test("a copy cannot be listed while its original runs", () => {
  const judge = (endpoint: string, status: string, bootId: string) => {
    const listed = { ...nodeOf(2, []), endpoint, facts: { machineId: "m2", bootId } };
    return judgeCopy(listed, [nodeOf(1, [peer(2)])], { machines: [{ id: "m2", status, bootId: "first" }] });
  };

  assert.match(judge("192.0.2.9", "ready", "second").message, "still runs at 192.0.2.2");
  assert.not(judge("192.0.2.9", "suspect", "second"), "moved");
  assert.not(judge("192.0.2.9", "ready", "first"), "a second address");
  assert.not(judge("192.0.2.2", "ready", "second"), "just rebooted");
});

test("a firewall that is enabled later gets the rules for the interface and for the tunnels", () => {
  const run = runOf();
  const sites = ["firewall ufw", "firewall ufw\nmesh-rule", ""].map((output, index) => ({
    ...nodeOf(index + 1, []),
    machine: file.machines[index],
    firewall: parseFirewall(output),
  }));

  adviseOnFirewalls(run, sites);
  assert.equal(
    run.report.warnings.flatMap(({ commands }) => commands),
    [
      "ufw prepend allow in on flmesh",
      "ufw prepend allow proto udp from 192.0.2.2 to any port 7400",
      "ufw prepend allow proto udp from 192.0.2.3 to any port 7400",
    ],
  );
});

test("a dry run tests no connections of a machine that the others do not admit yet", () => {
  const returned = nodeOf(3, [peer(1), peer(2)]);
  const nodes = [nodeOf(1, [peer(2)]), nodeOf(2, [peer(1)]), returned, nodeOf(4, [], { running: undefined })];
  assert.equal(
    nodes.map((node) => isConnected(node, nodes)),
    [true, true, false, false],
  );
});

test("a machine is refused if joining would cut it or another off", () => {
  const judge = (mesh: MeshSurvey, machines: Enrolled["machines"] = [], isForeign = false) => {
    const candidate = { machine: file.machines[0], machineId: "own", mesh, isForeign };
    return (
      judgeCandidate(file, candidate, { machines, addresses: [], leftBehind: [] })?.message ?? "admitted"
    );
  };

  const blank = parseMeshSurvey(able);
  const holder = { id: "other", name: "old", address: "10.77.0.1" };

  assert.match(judge(nodeOf(2, []).mesh), "10.77.0.2, which cannot change to 10.77.0.1");
  assert.match(judge(nodeOf(1, []).mesh, [], true), "in the mesh of cluster a");
  assert.match(judge(blank, [{ ...holder, status: "ready" }]), "old has the address");
  assert.is(judge(blank, [{ ...holder, status: "lost" }]), "admitted");
  assert.match(judge(parseMeshSurvey("")), "no WireGuard");
});

test("a copy is not advised to take the address of its original", () => {
  const hintFor = (id: string) =>
    judgeCandidate(
      file,
      { machine: file.machines[0], machineId: "own", mesh: nodeOf(2, []).mesh, isForeign: false },
      {
        machines: [{ id, name: "m2", address: "10.77.0.2", status: "ready" }],
        addresses: [],
        leftBehind: [],
      },
    )?.hint;

  assert.match(hintFor("other"), /^m2 has that address.*copy/);
  assert.match(hintFor("own"), /^set address/);
});

test("an absent machine's address goes to no other machine while it is a peer", () => {
  const survivor = nodeOf(1, [peer(2)]);
  const other = { ...nodeOf(2, []), publicKey: "", endpoint: "192.0.2.9", facts: { machineId: "new" } };
  const rescued = ["10.77.0.2"];
  const machines = [{ id: "old", address: "10.77.0.2", status: "lost" }];

  assert.match(judgeReuse(other, [survivor], rescued, undefined)?.message ?? "", "machine at 192.0.2.2");
  assert.ok(judgeReuse(other, [survivor], [], { machines }), "lost, and not removed yet");

  assert.not(judgeReuse(other, [survivor], [], { machines: [] }), "removed while it was reachable");
  assert.not(judgeReuse(other, [nodeOf(1, [])], rescued, undefined), "after a rotation");
  assert.not(judgeReuse({ ...other, endpoint: "192.0.2.2" }, [survivor], rescued, undefined), "reinstalled");
  assert.not(judgeReuse({ ...other, publicKey: "key2" }, [survivor], rescued, undefined), "moved");
});

test("a new machine cannot have the address of a machine in the snapshot", () => {
  const known = [1, 2, 3, 4].map((n) => ({ id: `old${n}`, address: `10.77.0.${n}` }));

  const sitesOf = (...ids: string[]) =>
    ids.map((machineId, index) => ({ machine: file.machines[index], facts: { machineId } }));

  const problem = judgeSnapshot(file, sitesOf("old1", "new2", "new3"), known);
  assert.match(problem?.message ?? "", "addresses of m2 (10.77.0.2), m3 (10.77.0.3)");
  assert.match(problem?.hint ?? "", "such as 10.77.0.5, 10.77.0.6;");
  assert.not(judgeSnapshot(file, sitesOf("old1", "old2"), known));
  assert.not(judgeSnapshot({ ...file, mesh: undefined }, sitesOf("new1"), known));
});

const runOf = () => ({
  file,
  report: createReport(() => {}, 0),
  signal: new AbortController().signal,
  progress: () => {},
});

/** A connection that runs the result of `replace` instead of each command. */
function mockLogin(replace: (command: string) => string) {
  const login = localLogin();
  return {
    ...login,
    client: {
      exec: (command, opened) => login.client.exec(loginCommand(["sh", "-c", replace(command)]), opened),
    },
  };
}

test("init writes no mesh if sshd admits the members only at their public addresses", async () => {
  const chosenWith = async (allowed: string) => {
    const settings = `printf 'next\\nallowusers root@${allowed}\\n%.0s' 1 2 3`;
    const connection = mockLogin((command) =>
      command.includes("printenv") ? "echo 192.0.2.200 5000 192.0.2.1 22" : settings,
    );

    const drafted = draft([able], [able]);
    const logins = drafted.map((machine) => ({ machine, connection }));
    return chooseMesh(await withMeshRejections(runOf(), logins, drafted, [], []), [], []).mesh;
  };

  assert.match((await chosenWith("192.0.2.*")).obstacle ?? "", "on m1, AllowUsers in sshd_config excludes");
  assert.is((await chosenWith("192.0.2.*,10.77.*")).subnet, SUBNET);
});

test("a rotation neither begins nor continues without all sessions", async () => {
  const rotate = async (hasSessions: boolean, awaiting: string) => {
    const keyed: string[] = [];
    const sites = file.machines.map((machine, index) => ({
      ...nodeOf(index + 1, []),
      machine,
      survey: { logBytes: 1 },
      firewall: parseFirewall(""),
      connection: mockLogin((command) => {
        const ending = command.slice(command.lastIndexOf("esac"));
        if (ending.includes("make-key")) {
          keyed.push(machine.name);
          return `echo next${index}`;
        }

        return ending.includes("await") ? awaiting : `printf 'config [Interface]\\n'`;
      }),
    }));

    const run = runOf();
    const plan = planRotation(run, sites, [], hasSessions);
    const result =
      plan !== undefined &&
      (await plan.apply().then(
        () => true,
        ({ code }) => code,
      ));
    return [result, keyed.join(), run.report.failures.length];
  };

  assert.equal(await rotate(true, "true"), [true, "m1,m2,m3", 0]);
  assert.equal(await rotate(false, "true"), [false, "", 1]);
  assert.equal(await rotate(true, "echo key3"), ["mesh-failed", "m1", 0]);
  assert.equal(await rotate(true, "false"), ["mesh-failed", "m1", 0]);
});

test("the workstation does not try a member's address in the mesh", async () => {
  const hostsTried = async (mesh: string | undefined): Promise<string[]> => {
    const hosts = new Set<string>();

    const dial = async ({ host }): Promise<never> => {
      hosts.add(host);
      throw new FlotillaError("endpoint-unreachable", "no answer");
    };

    const run = { file: { ...file, mesh }, clock: systemClock, jump: { dial } };
    const client = clientOf(run, { operator: {} }, file.machines[0], [], { retryForMs: 0 });
    assert.match(await client.call("GET /v1/version").catch(({ code }) => code), "unreachable");
    return [...hosts].sort();
  };

  assert.equal(await hostsTried(SUBNET), ["192.0.2.1"]);
  assert.equal(await hostsTried(undefined), ["10.77.0.1", "192.0.2.1"]);
});

test.run();
