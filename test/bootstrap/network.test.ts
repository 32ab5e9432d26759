import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { promisify } from "node:util";
import { parse } from "smol-toml";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { isRateLimited, parseFirewall } from "../../src/bootstrap/firewall.ts";
import { isRisky, judgeBlocked, judgeLimits, requiredPaths } from "../../src/bootstrap/network.ts";
import { shellScript } from "../../src/util/shell-script.ts";
import { missing, testUnless } from "../needs.ts";

const file = parseClusterFile(
  parse(`name = "h"
dns = {}
machine = [
  { name = "m1", address = "192.0.2.1", public_address = "m1.example", member = true },
  { name = "m2", address = "192.0.2.2", member = true },
  { name = "w", address = "w.example", port = 2222 },
]`),
  "cluster.toml",
);

const paths = requiredPaths(file, file.machines);
const pathsTo = (name) => paths.filter(({ to }) => to.name === name);

test("members connect to every sshd and to each other, machines to DNS, and the operator to the API", () => {
  const inWords = (name) =>
    pathsTo(name).map(
      ({ from, protocol, host, port }) => `${from?.name ?? "operator"} ${protocol} ${host}:${port}`,
    );

  assert.equal(inWords("w"), ["m1 tcp w.example:2222", "m2 tcp w.example:2222"]);
  assert.equal(inWords("m1"), [
    ...["m1 tcp 192.0.2.1:22", "m2 tcp 192.0.2.1:22", "m2 tcp 192.0.2.1:7400", "m2 tcp 192.0.2.1:7401"],
    "operator tcp m1.example:7401",
    ...["tcp", "udp"].flatMap((protocol) =>
      ["m1", "m2", "w"].map((name) => `${name} ${protocol} 192.0.2.1:53`),
    ),
  ]);
});

const judge = (firewall, more = {}) =>
  judgeBlocked(
    pathsTo("m1")
      .filter(({ from, port }) => from?.name === "m2" && port >= 7400)
      .map((path) => ({
        ...path,
        source: "192.0.2.2",
        destination: "192.0.2.1",
        error: "timed out",
        ...more,
      })),
    parseFirewall(firewall),
  );

test("the missing rules are written for the firewall that the machine has", () => {
  assert.equal(judge("firewall ufw").commands, [
    "ufw prepend allow proto tcp from 192.0.2.2 to any port 7400,7401",
  ]);
  assert.equal(
    judge("interface 192.0.2.1 eth1\nfirewall firewalld\nzone eth0 public\nzone eth1 work").commands,
    [7400, 7401].flatMap((port) =>
      ["", " --permanent"].map(
        (lasting) =>
          `firewall-cmd --zone=work --add-rich-rule='rule family="ipv4" source address="192.0.2.2" port port="${port}" protocol="tcp" accept'${lasting}`,
      ),
    ),
  );

  const nftables = "firewall nftables\nnft-chain ip four in\nnft-chain inet both in";
  assert.equal(judge(nftables, { source: "2001:db8::2" }).commands, [
    "nft 'insert rule inet both in ip6 saddr 2001:db8::2 tcp dport { 7400, 7401 } accept'",
  ]);
  assert.equal(judge(""), {
    message:
      "cannot connect to TCP port 7400 (Raft) from m2: timed out; TCP port 7401 (API) from m2: timed out",
    hint: "in the firewall of the machine or of your provider, allow TCP port 7400 from 192.0.2.2; TCP port 7401 from 192.0.2.2",
  });
});

test("a name that does not resolve is not blamed on the firewall", () => {
  const { commands, hint } = judge("firewall ufw", { error: "Name or service not known" });
  assert.equal(
    [commands, hint],
    [undefined, "check that m2 can resolve and route the machine's address in cluster.toml"],
  );
});

test("the first rule of ufw that matches decides whether SSH is limited", () => {
  const limit = "limit tcp 22 0.0.0.0/0 any 0.0.0.0/0 OpenSSH - in";

  const isLimited = (...rules) =>
    isRateLimited(
      parseFirewall(`interface 192.0.2.1 eth1\n${rules.map((rule) => `ufw-rule ${rule}\n`).join("")}`),
      {
        ...{ protocol: "tcp", source: "192.0.2.2", destination: "192.0.2.1", port: 22 },
      },
    );

  for (const rule of [
    "allow tcp 22,7400 0.0.0.0/0 any 192.0.2.2 in",
    "allow any any 0.0.0.0/0 any 192.0.2.0/24 in comment=6c616e",
    "allow any 20:30 0.0.0.0/0 any 0.0.0.0/0 in_eth1",
  ]) {
    assert.equal([isLimited(rule, limit), isLimited(limit, rule)], [false, true], rule);
  }

  for (const rule of [
    "allow any any 0.0.0.0/0 any 0.0.0.0/0 in_eth0",
    "allow tcp 22 0.0.0.0/0 any 0.0.0.0/0 out",
    "allow tcp 22 ::/0 any ::/0 in",
    "allow udp 22 0.0.0.0/0 any 0.0.0.0/0 in",
    "route:allow any any 0.0.0.0/0 any 0.0.0.0/0 in",
  ]) {
    assert.equal([isLimited(rule, limit), isLimited(rule)], [true, false], rule);
  }
});

test("connections that count towards a lockout are not tried, and the exemption is advised", () => {
  const risky = (text) =>
    pathsTo("m1")
      .filter((path) => isRisky(path, parseFirewall(text)))
      .map(({ from, port }) => `${from.name} ${port}`);

  const advice = (text) => judgeLimits(pathsTo("m1"), parseFirewall(text));
  const ufw = "firewall ufw\nufw-rule limit tcp 22 0.0.0.0/0 any 0.0.0.0/0 in";
  assert.equal(risky(ufw), ["m2 22"]);
  assert.equal(advice(ufw)[0].commands, ["ufw prepend allow proto tcp from 192.0.2.2 to any port 22"]);
  assert.equal([risky("fail2ban normal"), risky("fail2ban strict")], [[], ["m1 22", "m2 22"]]);
  assert.match(
    advice("fail2ban normal\nfail2ban-ignores ::1")[0].hint,
    "`ignoreip = ::1 192.0.2.1 192.0.2.2`",
  );

  const exempt = "fail2ban strict\nfail2ban-ignores 192.0.2.0/24";
  assert.equal([risky(exempt), advice(exempt)], [[], []]);
});

testUnless(missing("systemd-socket-activate"))(
  "the listeners accept connections until their input ends",
  async () => {
    const [taken, probe] = [createServer(), createServer()];
    for (const server of [taken, probe]) await once(server.listen(0, "127.0.0.1"), "listening");

    const [takenPort, port] = [taken.address().port, probe.address().port];
    await once(probe.close(), "close");

    const addresses = [`127.0.0.1:${port}`, `127.0.0.1:${takenPort}`];
    const listener = spawn("bash", ["-c", shellScript("bootstrap/scripts/listen.sh"), "bash", ...addresses]);

    const connect = async () => {
      const script = shellScript("bootstrap/scripts/connect.sh", { LIMIT_S: 30 });
      return (await promisify(execFile)("bash", ["-c", script, "bash", `tcp/127.0.0.1/${port}`])).stdout;
    };

    try {
      let output = "";
      listener.stdout.on("data", (chunk) => (output += chunk));
      while (!output.endsWith("ready\n")) await once(listener.stdout, "data");
      assert.is(output, "listening\nAddress already in use\nready\n");
      assert.match(await connect(), / open\n$/);
    } finally {
      taken.close();
      listener.stdin.end();
      await once(listener, "close");
    }

    assert.match(await connect(), / Connection refused\n$/);
  },
);

testUnless(missing("ss"))("the test of SSH sends a whole message, and measures the round trip", async () => {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");

  const script = shellScript("bootstrap/scripts/connect.sh", { LIMIT_S: 30 });
  const [chunks, { stdout }] = await Promise.all([
    once(server, "connection").then(([socket]) => socket.toArray()),
    promisify(execFile)("bash", ["-c", script, "bash", `ssh/127.0.0.1/${server.address().port}`]),
  ]).finally(() => server.close());
  assert.match(stdout, / open [\d.]+\n$/);

  const sent = Buffer.concat(chunks);
  const packet = sent.subarray(sent.indexOf("\n") + 1);
  assert.equal([packet.length, packet.readUInt32BE(0)], [20_008, 20_004]);
});

test.run();
