import "../features.ts";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import {
  composeApplication,
  exampleApplication,
  filesFor,
  packagesOn,
  warningsOn,
} from "../../src/bootstrap/init/application.ts";
import { parseDescription } from "../../src/bootstrap/init/description.ts";
import {
  clusterNameOf,
  draftMachines,
  explainDraft,
  type FoundMachine,
  formatClusterFile,
} from "../../src/bootstrap/init/draft.ts";
import {
  createFiles,
  excludeFromGit,
  excludeFromImages,
  findComposeFiles,
} from "../../src/bootstrap/init/files.ts";
import { inspectForDraft } from "../../src/bootstrap/init/inspect.ts";
import {
  dnsRecords,
  explainRecords,
  planProxy,
  proxySettings,
  withUpdater,
} from "../../src/bootstrap/init/proxy.ts";
import { createReport, type Run } from "../../src/bootstrap/run.ts";
import { openStateDirectory } from "../../src/bootstrap/state-dir.ts";
import type { GlobalOptions } from "../../src/cli/arguments/global-options.ts";
import { chooseApplication, describeProjects, runInit } from "../../src/cli/machines/init-run.ts";
import { leaseForRoundTrip } from "../../src/core/lease/tolerance.ts";
import { choosePool } from "../../src/features/datasets/setup/pool-size.ts";
import {
  explainSync,
  syncObstacles,
  syncWarningsOn,
  withSync,
} from "../../src/features/sync-volumes/setup/suggestion.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import { systemClock } from "../../src/util/clock.ts";
import { describeError, FlotillaError } from "../../src/util/error.ts";
import { shellScript } from "../../src/util/shell-script.ts";
import { parseToml } from "../../src/util/toml.ts";
import { sshServer } from "../cli/ssh-server.ts";
import { missing, testUnless } from "../needs.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-init-"));
test.after(() => rmSync(root, { recursive: true }));
const newDirectory = () => mkdtempSync(join(root, "d"));

const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

/** Machines 1 to `count`, with the lines of describe.sh. `#` stands for the machine's number. */
const machinesOf = (count: number, host: string, ...lines: string[]): FoundMachine[] =>
  Array.from({ length: count }, (_, index) => {
    const own = (text: string) => text.replaceAll("#", String(index + 1));
    const description = parseDescription(own([...lines, "default-route eth0"].join("\n")));
    return { ...description, host: own(host), user: "root", port: 22, hostKey };
  });

const onLan = (count: number, ...lines: string[]) =>
  machinesOf(count, "10.0.0.#", "reached-at 10.0.0.#", ...lines);

test("the cluster uses a network that the machines share, and a private one if there is any", () => {
  const outer = ["reached-at 192.0.2.#", "address 192.0.2.#/24 eth0"];
  for (const [why, second, ...lines] of [
    ["only a public network", "192.0.2.2", ...outer],
    ["a second network", "10.1.0.2", ...outer, "address fd00::#/64 eth1", "address 10.1.0.#/16 eth1"],
    ["separate second networks", "192.0.2.2", ...outer, "address 10.#.0.1/16 eth1"],
    ["a provider's address on the public interface", "192.0.2.2", ...outer, "address 10.9.0.#/16 eth0"],
    ["bridges of containers", "192.0.2.2", ...outer, "address 172.17.0.#/16 docker0"],
    ["NAT", "172.31.0.2", "reached-at 172.31.0.#", "address 10.1.0.#/16 eth1"],
    ["forwarded ports", "192.168.56.2", "reached-at 10.0.2.15", "address 192.168.56.#/24 eth1"],
    ["loopback", "10.0.0.2", "reached-at 127.0.1.#", "address 10.0.0.#/24 eth0"],
    ["IPv6", "2001:db8::2", "reached-at 2001:db8::#"],
  ] as const) {
    assert.is(draftMachines(machinesOf(3, "host#", ...lines))[1]?.address, second, why);
  }

  assert.throws(() => draftMachines(machinesOf(2, "host#", "reached-at 10.0.2.15")), /distinct IP address/);
});

test("a private network counts if each machine has a /32 and a route to the others", () => {
  const bin = newDirectory();
  const ip = `case $* in
  *address*) printf '%s\\n' "2: eth0 inet 192.0.2.$N/32 scope global" "3: eth1 inet 10.0.0.$N/32 scope global" ;;
  *default) echo 'default via 172.31.1.1 dev eth0' ;;
  *"match 10.0.0.$N dev eth1") echo '10.0.0.0/16 via 10.0.0.1 proto dhcp' ;;
  esac`;

  for (const [name, text] of Object.entries({ ip, podman: "", systemctl: "exit 3" })) {
    writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }

  const machines = ["2", "3"].map((N) => {
    const env = { N, PATH: `${bin}:/usr/bin:/bin`, SSH_CONNECTION: `198.51.100.1 50000 192.0.2.${N} 22` };
    const script = shellScript("bootstrap/scripts/describe.sh");
    const output = execFileSync("sh", ["-c", script], { env, encoding: "utf8" });
    return { ...parseDescription(output), host: `192.0.2.${N}`, user: "root", port: 22, hostKey };
  });
  assert.equal(
    draftMachines(machines).map(({ address }) => address),
    ["10.0.0.2", "10.0.0.3"],
  );
});

testUnless(missing("ssh-keygen"))("a failed login names what the operator can change", async () => {
  const server = await sshServer();

  const hintOf = async (key: string, jump?: Run["jump"]) => {
    const machine = [{ address: "127.0.0.1", port: server.port, member: true, host_key: server.hostKey }];
    const report = createReport(() => {}, 0);
    const run: Partial<Run> = {
      file: parseClusterFile({ name: "a", machine, ssh: { jump: jump && "gate" } }, "cluster.toml"),
      state: openStateDirectory(newDirectory(), "a", true),
      keys: { given: undefined, listed: join(server.home, ".ssh", key) },
      configuredKnownHosts: () => ({ files: [], refuseRevoked: () => undefined }),
      logInWithSsh: () => Promise.reject(new FlotillaError("ssh-missing", "cannot run ssh")),
      ...{ jump, report, clock: systemClock, signal: new AbortController().signal, progress: () => {} },
    };
    assert.is(await inspectForDraft(run as Run, composeApplication), undefined);
    return report.failures[0]?.hint ?? "";
  };

  try {
    assert.match(await hintOf("host"), /USER@HOST.*--ssh-identity-file.*ssh-agent.*AllowUsers/);

    // Like root on a cloud image, the server admits the key and runs no command.
    assert.match(await hintOf("id_ed25519"), "USER@HOST");

    const dial = async () =>
      new Duplex({
        read() {
          this.destroy(new FlotillaError("tunnel-failed", "refused"));
        },
        write: () => {},
      });

    assert.match(await hintOf("id_ed25519", { dial, proxyCommand: "" }), "check that gate reaches port");
  } finally {
    server.end();
  }
});

test("a password in a login is refused, and not repeated", async () => {
  for (const login of ["root:hunter2@127.0.0.1", "ssh://root:a@hunter2@127.0.0.1:22"]) {
    const message = await runInit([login], {}, {} as GlobalOptions).then(() => "", describeError);
    assert.match(message, "password");
    assert.not.match(message, "hunter2");
  }
});

test("the example admits clients from every network that init takes for private", () => {
  const { text = "" } = exampleApplication().files.find(({ path }) => path.endsWith(".service")) ?? {};
  assert.match(text, /^IPAddressAllow=localhost .*100\.64\.0\.0\/10/m);
});

test("up to three machines are members, and names are distinct", () => {
  const membersOf = (count: number) => draftMachines(onLan(count)).filter(({ isMember }) => isMember).length;
  assert.equal([1, 2, 3, 4, 9].map(membersOf), [1, 2, 3, 3, 3]);

  const namesOf = (hostName: string) =>
    draftMachines(onLan(2, `host-name ${hostName}`)).map(({ name }) => name);

  assert.equal(namesOf("web#.example.org"), ["web1", "web2"]);
  for (const useless of ["debian", "10.0.0.#", "a+#"]) assert.equal(namesOf(useless), ["m1", "m2"]);

  assert.equal(["harbour", "_my shop.v2", "港", ""].map(clusterNameOf), [
    "harbour",
    "my-shop-v2",
    "cluster",
    "cluster",
  ]);
});

test("earlyoom is off if it does not suit one of the machines, and the file says why", () => {
  const machines = [onLan(2)[0], onLan(2, "earlyoom-obstacle uses ZFS")[1]] as FoundMachine[];
  const text = formatClusterFile({
    name: "harbour",
    machines: draftMachines(machines),
    pool: { size: "8G", reason: null },
    packagesOf: () => [],
  });

  assert.is(parseClusterFile(parseToml(text), "cluster.toml").earlyoom, false);
  assert.match(text, "because m2 uses ZFS");
});

test("earlyoom is on only if no machine has services of its own", () => {
  const system = ["ssh.service", "systemd-journald.service", "session-4.scope", "serial-getty@ttyS0.service"];

  const fileWith = (...lines) =>
    formatClusterFile({
      name: "harbour",
      machines: draftMachines([onLan(2)[0], onLan(2, ...lines)[1]]),
      pool: { size: "8G", reason: null },
      packagesOf: () => [],
    });

  assert.match(fileWith(...system.map((unit) => `running-unit ${unit}`)), /^earlyoom = true$/m);
  for (const line of [
    "running-unit mosquitto.service",
    "running-unit docker-1f.scope",
    "lingering-user ann",
  ]) {
    assert.match(
      fileWith(line),
      /could kill .* on m2; to accept that, set earlyoom = true.*\nearlyoom = false$/m,
    );
  }
});

test("bootstrap reads from the cluster file what init has found", () => {
  const [first, second] = onLan(2, "package-manager apt-get") as [FoundMachine, FoundMachine];
  const other = { ...second, host: "b.example.org", user: "ops", port: 2222, packageManager: "dnf" };
  const text = formatClusterFile({
    name: "harbour",
    identity: '/keys/a "b"',
    jump: "gate",
    machines: draftMachines([first, other]),
    pool: { size: "8G", reason: null },
    packagesOf: (machine) => packagesOn(exampleApplication(), machine),
  });

  const file = parseClusterFile(parseToml(text), "cluster.toml");
  assert.equal(file.pool, { kind: "file", bytes: 8 * 2 ** 30 });
  assert.equal([file.memory_reserve, file.earlyoom], ["320M", true]);
  assert.equal([file.pool_interval, file.lease], ["10s", { ttlMs: 9_000, graceMs: 1_500 }]);
  assert.equal(
    [file.name, file.identityFile, file.jump, file.packages],
    ["harbour", '/keys/a "b"', "gate", ["restic"]],
  );
  assert.equal(
    file.machines.map((one) => [
      one.address,
      one.publicAddress,
      one.user,
      one.port,
      one.packages,
      one.hostKey,
    ]),
    [
      ["10.0.0.1", undefined, "root", 22, ["redis-server"], hostKey],
      ["10.0.0.2", "b.example.org", "ops", 2222, ["redis"], hostKey],
    ],
  );
});

const disk = (sizeGib: number, freeGib: number, type = "ext4"): string =>
  `disk ${type} ${sizeGib * 2 ** 30} ${freeGib * 2 ** 30}`;

const poolOf = (...outputs: string[]) =>
  choosePool(outputs.map((output, index) => ({ ...parseDescription(output), name: `m${index + 1}` })));

test("the pool fits the smallest machine, and leaves room for images", () => {
  assert.is(poolOf(disk(80, 75), disk(20, 17, "xfs")).size, "8G");
  assert.is(poolOf(disk(10, 7)).size, "2G");
  assert.is(poolOf(disk(1000, 110)).size, "10G");
  assert.is(poolOf(disk(4000, 3900)).size, "100G");
});

test("one small disk among three or more makes a witness", () => {
  const rolesOf = (...freeGib: number[]) => {
    const found = freeGib.map((free, index) => onLan(index + 1, disk(free + 2, free))[index]);
    const machines = draftMachines(found);
    const text = formatClusterFile({ name: "a", machines, pool: { size: "8G" }, packagesOf: () => [] });

    return parseClusterFile(parseToml(text), "cluster.toml")
      .machines.map(({ isWitness, isMember }) => (isWitness ? "witness" : isMember ? "member" : "worker"))
      .join(" ");
  };

  assert.is(rolesOf(5, 75, 75), "witness member member");
  assert.is(rolesOf(75, 75, 75, 5), "member member worker witness");

  for (const free of [
    [75, 5],
    [75, 5, 5],
    [8, 8, 6],
    [75, 75, 20],
  ]) {
    assert.not.match(rolesOf(...free), "witness");
  }
});

test("a witness is a member without a pool, and needs other machines", () => {
  const witness = { address: "10.0.0.3", witness: true };
  const other = { address: "10.0.0.1", member: true };
  const parse = (...machine: object[]) => parseClusterFile({ name: "a", machine }, "cluster.toml");
  assert.ok(parse(witness, other).machines[0].isMember);
  assert.throws(() => parse({ ...witness, member: false }, other), /member: must not be false/);
  assert.throws(() => parse({ ...witness, pool: { size: "2G" } }, other), /pool: must not be set/);
  assert.throws(() => parse(witness), /all machines are witnesses/);
});

test("a machine without a pool gets one like those of an earlier cluster", () => {
  const used = `${disk(80, 4)}\npool exists\npool-bytes ${37 * 2 ** 30}`;
  assert.is(poolOf(used, used, disk(80, 60)).size, "37G");
  assert.match(poolOf(used, used, disk(40, 30)).reason, "m3 has no room for the 37G");
});

test("if one machine cannot have a pool, none gets one, and the cluster file says why", () => {
  for (const [output, reason] of [
    [disk(10, 6), "m2 has only 6G free"],
    [disk(1000, 60), "m2 has only 60G free"],
    [disk(80, 75, "zfs"), "m2 cannot preallocate"],
    ["disk ext4 - -", "m2 does not report"],
    [`${disk(80, 75)}\npool exists`, "m2 already has one"],
    [`${disk(80, 75)}\npool-lacks loop devices`, "m2 lacks loop devices"],
  ] as const) {
    const pool = poolOf(disk(80, 75), output);
    const machines = draftMachines(onLan(2));
    const text = formatClusterFile({
      name: "a",
      identity: undefined,
      jump: undefined,
      machines,
      pool,
      packagesOf: () => [],
    });
    assert.match(text, reason);
    assert.is(parseClusterFile(parseToml(text), "cluster.toml").pool, undefined);
  }

  assert.is(poolOf(disk(80, 75, "btrfs")).reason, "/var/lib is on btrfs already");
});

test("a machine that cannot run the application draws a warning", () => {
  const warningsOf = (...lines: string[]) =>
    warningsOn(composeApplication, parseDescription(lines.join("\n")))
      .map(({ message }) => message)
      .join();

  const apt = "package-manager apt-get";
  assert.is(warningsOf(apt, "system debian 13", "podman 5.4.2+ds1-2"), "");
  assert.is(warningsOf(apt, "system debian 13", "podman (none)"), "");
  assert.is(warningsOf(apt, "system debian 12", "podman 6.0.1"), "");
  assert.match(warningsOf(apt, "system debian 12", "podman 4.3.1+ds1-8"), "debian 12 has 4.3");
  assert.is(warningsOf(apt, "system ubuntu 24.04"), "");
  assert.match(warningsOf(apt, "system ubuntu 22.04"), "need Podman 4.9");
  assert.match(warningsOf("package-manager dnf", "system rocky 9.4"), "does not include restic");
  assert.match(warningsOf(apt, "docker active"), "Docker is running");
  assert.match(warningsOf("system flatcar 4081"), "cannot install packages");
});

test("Podman 4 gets the packages for its networks", () => {
  const on = (system: string) =>
    packagesOn(composeApplication, parseDescription(`package-manager apt-get\nsystem ${system}`));

  assert.equal(on("ubuntu 24.04"), [...on("debian 13"), "netavark", "iptables"]);
});

testUnless(missing("git"))("the password is new, private, and ignored by git", () => {
  const [directory, other] = [newDirectory(), newDirectory()];
  for (const one of [directory, other]) createFiles(one, exampleApplication().files);

  const secretIn = (one: string) => readFileSync(join(one, "app/store.env"), "utf8");
  assert.match(secretIn(directory), /^REDISCLI_AUTH=\w{48}\n$/);
  assert.is.not(secretIn(directory), secretIn(other));
  assert.is(statSync(join(directory, "app/store.env")).mode & 0o777, 0o600);

  const git = (...args: string[]) =>
    execFileSync("git", args, { cwd: directory, encoding: "utf8", stdio: "pipe" });

  git("init");
  assert.is(git("ls-files", "--others", "--exclude-standard"), "app/.gitignore\napp/store.service\n");
});

test("Compose files count one level down, unless the directory has its own", () => {
  const directory = newDirectory();
  const paths = [
    "wiki/docker-compose.yml",
    "shop/compose.yaml",
    ".dev/compose.yaml",
    "a/b/compose.yaml",
    "c",
  ];

  createFiles(
    directory,
    paths.map((path) => ({ path, text: "" })),
  );

  assert.equal(findComposeFiles(directory), ["shop/compose.yaml", "wiki/docker-compose.yml"]);
  writeFileSync(join(directory, "compose.yaml"), "");
  assert.equal(findComposeFiles(directory), ["compose.yaml"]);
});

/** What init chooses in a directory with these files. */
function choiceFor(files: Readonly<Record<string, string>>) {
  const before = process.cwd();
  process.chdir(newDirectory());

  try {
    createFiles(
      ".",
      Object.entries(files).map(([path, text]) => ({ path, text })),
    );

    const proxy = planProxy(".", findComposeFiles("."));
    const { files: created, packages, directories } = chooseApplication(findComposeFiles("."), proxy, false);
    return { ...proxy, directories, created: created.map(({ path }) => path), packages: packages["apt-get"] };
  } finally {
    process.chdir(before);
  }
}

const plainProject = "services:\n  web:\n    image: nginx\n";

test("the example is explained if it is written beside a project", () => {
  const linesFor = (path) => describeProjects([path], choiceFor({ [path]: plainProject }).created).join("\n");

  assert.match(linesFor("shop/compose.yaml"), "app/ is only an example");
  assert.not.match(linesFor("compose.yaml"), "app/");
});

test("a project with routes gets a proxy, unless there is one", () => {
  const project = {
    "compose.yaml": `${plainProject}    x-flotilla: { routes: [$SITE, $SITE/api, "http://b.test"], port: 80 }\n`,
    ".env": "SITE=A.test\n",
  };

  const { hosts, created, packages } = choiceFor(project);
  assert.equal([hosts, created, packages.at(-1)], [["a.test", "b.test"], ["flotilla.toml"], "caddy"]);

  const own = choiceFor({ ...project, "proxy/flotilla.toml": '[[render]]\ntemplate = "caddy.service"\n' });
  assert.equal([own.created, own.notes], [[], []]);

  const taken = choiceFor({ ...project, "flotilla.toml": "" });
  assert.equal([taken.created, taken.notes.length], [[], 1]);

  for (const text of [plainProject, "services: [", ""]) {
    assert.not.ok(choiceFor({ "compose.yaml": text }).packages.includes("caddy"));
  }
});

test("beside a project in a subdirectory, the example is written if its name is free", () => {
  const { created, packages, directories } = choiceFor({ "shop/compose.yaml": plainProject });
  assert.equal([created.at(-1), directories], ["app/store.service", ["shop"]]);
  assert.ok(packages.includes("redis-server") && packages.includes("podman"));
  assert.equal(choiceFor({ "app/compose.yaml": plainProject }).created, []);
});

test("DNS records have the addresses that visitors can reach", () => {
  const printed = (host: string, ...lines: string[]) =>
    explainRecords(dnsRecords(["a.test", "192.0.2.9"], machinesOf(1, host, ...lines))).slice(2);

  assert.equal(printed("192.0.2.#", "reached-at 10.0.0.#"), ["  a.test. 60 IN A 192.0.2.1"]);
  assert.equal(printed("10.0.0.#", "address 192.0.2.#/24 eth0", "address 2001:db8::#/64 eth0"), [
    "  a.test. 60 IN A 192.0.2.1",
    "  a.test. 60 IN AAAA 2001:db8::1",
  ]);
  assert.match(printed("box", "reached-at 10.0.0.#").join(), /A 10.0.0.1,.*cannot reach private/);
});

test("the updater's entry is ready for use when its comment signs are removed", async () => {
  const file = { path: "flotilla.toml", text: proxySettings };
  const plan = { hosts: ["a.test", "192.0.2.9"], files: [file], notes: [] };

  const settingsFor = (host: string, address: string) => {
    const machines = machinesOf(1, host).map((machine) => ({ ...machine, address }));
    const { text } = withUpdater(file, plan, machines);
    assert.is(parseToml(text).render.length, 1);
    return parseToml(text.slice(text.indexOf("# [[render]]")).replace(/^# /gm, "")).render[0].set;
  };

  const { text } = renderTemplate(
    await findTemplate("dns-records.service"),
    settingsFor("192.0.2.#", "10.0.0.1"),
  );

  assert.match(text, /HOSTS=a.test"? "?ADDRESSES=10.0.0.1=192.0.2.1"? "?TTL=60/);
  assert.is(settingsFor("10.0.0.#", "10.0.0.1").addresses, undefined);
});

test("Alma and Rocky get packages that they have", () => {
  const [nine, ten] = ["rocky 9.4", "almalinux 10.0"].map((system) =>
    parseDescription(`package-manager dnf\nsystem ${system}`),
  );

  const example = exampleApplication();
  assert.equal([packagesOn(example, nine)[0], packagesOn(example, ten)[0]], ["redis", "valkey"]);
  assert.match(
    filesFor(example, [nine, ten]).at(-1).text,
    "$$(command -v redis-server || echo valkey-server) -",
  );
  assert.not.ok(packagesOn(composeApplication, nine).includes("catatonit"));
});

test("the lease grows with a round trip beyond 200 ms", () => {
  assert.equal(
    [0, 200, 300, 9_000].map((ms) => leaseForRoundTrip(ms).ttlMs / 1000),
    [9, 9, 11, 60],
  );
});

test("if one file exists, it is kept and no other is left", () => {
  const directory = newDirectory();
  writeFileSync(join(directory, "last"), "mine");

  const files = ["first", "app/second", "last"].map((path) => ({ path, text: "new" }));
  assert.throws(() => createFiles(directory, files), /cannot create the file/);
  assert.equal(readdirSync(directory), ["last"]);
  assert.is(readFileSync(join(directory, "last"), "utf8"), "mine");
});

test("the lists of files that builds ignore keep their lines, and get each name once", () => {
  const directory = newDirectory();
  assert.equal(excludeFromImages(directory, ["a.flotilla"]), [".dockerignore"]);

  writeFileSync(join(directory, ".containerignore"), "node_modules");
  assert.equal(excludeFromImages(directory, ["a.flotilla"]), [".containerignore"]);
  assert.match(
    readFileSync(join(directory, ".containerignore"), "utf8"),
    /^node_modules\n#.*\na\.flotilla\n$/,
  );
});

test("git ignores the secret files of projects and units", () => {
  const directory = newDirectory();
  const secrets = [
    "restic.env",
    "shop/db.txt",
    "shop/auth.json",
    "shop/prod.vars",
    "units/broker.pw",
    "units/redis.password",
  ];

  createFiles(directory, [
    { path: ".gitignore", text: "*.log" },
    {
      path: "shop/compose.yaml",
      text: "services: { a: { image: a, env_file: prod.vars } }\nsecrets: { db: { file: db.txt } }",
    },
    { path: "units/broker.service.d/a.conf", text: "[X-Flotilla]\nSecret=broker.pw\n" },
    ...secrets.map((path) => ({ path, text: "x" })),
  ]);

  assert.equal([excludeFromGit(directory), excludeFromGit(directory)], [[".gitignore"], []]);

  const git = (...args) => execFileSync("git", ["-C", directory, ...args], { encoding: "utf8" });
  git("init", "-q");
  assert.is(
    git("ls-files", "--others", "--exclude-standard"),
    ".gitignore\nshop/compose.yaml\nunits/broker.service.d/a.conf\n",
  );
});

test("synchronous volumes need the modules and the room on every machine", () => {
  const obstacles = (...lines) =>
    syncObstacles(draftMachines(onLan(2, ...lines, "disk ext4 9000000000 9000000000")));

  assert.match(explainSync(false, obstacles("drbd 8.4.11")), "could use init --storage sync");
  const ubuntu = obstacles("absent-module drbd", "system ubuntu 24.04", "kernel 6.8.0-1-generic");
  assert.match(ubuntu[1], "m2 is missing the kernel module drbd (install linux-image-extra-virtual");

  const hwe = obstacles(
    "absent-module drbd",
    "system ubuntu 24.04",
    "kernel 6.14.0-1-generic",
    "kernel-build #1~24.04.1-Ubuntu",
  );
  assert.match(hwe[0], "linux-generic-hwe-24.04,");
  assert.match(explainSync(false, obstacles("drbd 9.2.1")), "because m1 has DRBD 9.2.1");
  assert.match(obstacles("disk ext4 9000000000 1048576")[0], "has 1M free");
});

test("cluster.toml has a loss limit only if the user has chosen one, and init says what follows", () => {
  for (const [maxDataLoss, note] of [
    [undefined, /wait for it.*\nTo fail over automatically, set max_data_loss/],
    ["0", /wait for it, or for flotillactl data accept-loss/],
    ["1min 30s", /limits that to 1min 30s/],
  ] as const) {
    const machines = draftMachines(onLan(3));
    const draft = { name: "a", machines, maxDataLoss, pool: { size: "8G" }, packagesOf: () => [] };
    assert.is(
      parseClusterFile(parseToml(formatClusterFile(draft)), "cluster.toml").max_data_loss,
      maxDataLoss,
    );
    assert.match(explainDraft(draft).join("\n"), note);
  }

  for (const max_data_loss of ["soon", "", -1, true]) {
    const file = { name: "a", max_data_loss, machine: [{ address: "10.0.0.1" }] };
    assert.throws(() => parseClusterFile(file, "cluster.toml"), /max_data_loss: must be a time/);
  }
});

test("--storage sync writes the packages and the default, and no pool", () => {
  const application = withSync(exampleApplication(true));
  const machines = draftMachines(onLan(3, "package-manager apt-get", "absent-module wireguard"));
  const text = formatClusterFile({
    name: "a",
    machines,
    isSync: true,
    packagesOf: (one) => packagesOn(application, one),
  });

  const file = parseClusterFile(parseToml(text, "cluster.toml"), "cluster.toml");
  assert.equal(
    [file.storage, file.packages.includes("drbd-utils"), /^pool/m.test(text)],
    ["sync", true, false],
  );
  assert.match(application.files.at(-1).text, /^ExecStart=.*--appendfsync always[\s\S]*^DataStandby=sync$/m);
  assert.match(syncWarningsOn(machines[0])[0].hint, "private_network");
});

test.run();
