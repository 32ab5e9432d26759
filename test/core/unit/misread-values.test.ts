import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillaOptions } from "../../../src/core/unit/flotilla.ts";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";

const service = (lines = "", name = "a.service") => ({
  name,
  head: `[Service]\nExecStart=/bin/true\n[X-Flotilla]\n${lines}`,
});
const mount = (lines = "") => ({
  name: "mnt.mount",
  head: `[Mount]\nWhat=/dev/sdb\nWhere=/mnt\n[X-Flotilla]\n${lines}`,
});
const plain = service();
const instance = service("", "a@1.service");
const data = service("Data=/d\nDataStandby=restic\n");
const health = service("HealthCheck=tcp:1\n");
const backup = service("Backup=b.service\n");
const times = ["10s", "20s"];
const flags = ["yes", "no"];

/** For each option: a unit in which it is valid, two values, and for a keyed option a value with the key of the first. */
const samples = {
  Exclusive: [plain, ...flags],
  FailoverDelay: [plain, ...times],
  MinHealthyTime: [plain, ...times],
  Access: [mount(), "local", "exclusive"],
  Driver: [mount("Volume=v\n"), "loop", "ebs"],
  Volume: [mount("Driver=loop\n"), "v", "w"],
  DriverTimeout: [mount("Driver=loop\nVolume=v\n"), "10", "20"],
  After: [plain, "b.service", "c.service"],
  MaxPerMachine: [instance, "1", "2"],
  SpreadBy: [instance, "zone", "rack"],
  Memory: [plain, "1G", "2G"],
  CPU: [plain, "1", "2"],
  File: [plain, "a", "b", "a:0644"],
  Secret: [plain, "a", "b", "a"],
  Data: [service("DataStandby=yes\n"), "/a", "/b"],
  DataKind: [data, "redis", "freeze"],
  DataBackup: [data, "/srv/a", "/srv/b"],
  DataStandby: [service("Data=/d\n"), "btrfs", "restic"],
  DataSecret: [data, "a.env", "b.env"],
  DataInterval: [data, ...times],
  DataBackupInterval: [service("Data=/d\nDataStandby=yes\nDataBackup=/r\n"), ...times],
  DataKeep: [data, "daily=7", "monthly=12", "daily=8"],
  DataHook: [data, "before /bin/a", "after /bin/b", "before /bin/c"],
  Backup: [plain, "b.service", "c.service"],
  BackupMaxAge: [backup, ...times],
  BackupVerify: [backup, ...times],
  MaxDataLoss: [plain, ...times],
  ReplicationKey: [backup, ...flags],
  Address: [plain, "2001:db8::5", "192.0.2.10", "2001:DB8:0::5/64"],
  Port: [plain, "dns:53", "dns:53/udp", "DNS:54/tcp"],
  Role: [plain, "a exec:/bin/a", "b http:1", "a http:2"],
  Restore: [plain, "b.service", "c.service"],
  OnFailure: [plain, "stay", "move"],
  OnFailureLimit: [plain, "1", "2"],
  HealthCheck: [plain, "exec:/bin/a", "http:1/a"],
  HealthInterval: [health, ...times],
  HealthTimeout: [health, ...times],
  HealthRetries: [health, "1", "2"],
  HealthStartPeriod: [health, ...times],
  OnUnhealthy: [health, "restart", "move"],
  PrimaryHook: [service("Data=/d\n", "a@1.service"), "postgresql", "/bin/hook"],
  PrimaryFencing: [service("Data=/d\nPrimaryHook=postgresql\n", "a@1.service"), "lease", "standbys"],
  Artifact: [plain, "a", "b.tar"],
  Upstream: [plain, "A=a.service", "B=b.service", "A=c.service"],
  Route: [service("Port=a:1 b:2\n"), "a.test", "b.test/b"],
  Proxy: [plain, "shared", "private"],
  ProxyRoute: [service("Proxy=shared\n"), "a.test=a.service", "b.test=b.service"],
  ProxyCertificate: [service("Proxy=shared\n"), "a.pem", "b.pem"],
  AddressHook: [service("Address=192.0.2.10\n"), "a.sh", "b.sh"],
  Sticky: [plain, ...flags],
};

const messagesOf = ({ warnings }) => warnings.map(({ message }) => message).join("\n");
const meaningOf = ({ flotilla, volume }) => JSON.stringify({ flotilla, volume });

for (const { name: key, repeat = "replaces" } of flotillaOptions().values())
  test(`${key}= repeats as the table says, and takes no comment unnoticed`, () => {
    assert.ok(samples[key], `add samples for ${key}=`);
    const [{ name, head }, first, second, rival] = samples[key];
    const lines = (...values) => values.map((value) => `${key}=${value}\n`).join("");
    const parse = (...values) => parseUnit(name, head + lines(...values));
    const replaced = new RegExp(`^${key}= takes one value.* on line ${head.split("\n").length};[^\n]*$`);

    const both = parse(first, second);
    if (repeat === "replaces") {
      assert.is(meaningOf(both), meaningOf(parse(second)));
      assert.match(messagesOf(both), replaced);
    } else {
      for (const one of [first, second]) assert.is.not(meaningOf(both), meaningOf(parse(one)));
      assert.is(messagesOf(both), "");
    }
    if (repeat.per) assert.match(messagesOf(parse(first, rival)), replaced);

    const last = repeat.per ? rival : second;
    assert.is(messagesOf(parse(first, "", last)), "", "a reset");
    const dropIn = { kind: "drop-in", name: "a.conf", text: `[X-Flotilla]\n${lines(last)}` };
    assert.is(messagesOf(parseUnit(name, head + lines(first), name, [dropIn])), "", "a drop-in");

    for (const value of [first, second])
      for (const comment of [" # a note", " ; a note", " #note", "\t;note", " #"]) {
        let unit: ReturnType<typeof parse>;
        try {
          unit = parse(value + comment);
        } catch (error) {
          assert.is(error.at, `${name}:${head.split("\n").length}`, error.message);
          continue;
        }
        assert.match(messagesOf(unit), `"${comment.trim()}" is part of the value of ${key}=`);
      }
  });

const warningsOf = (lines, { name, head } = plain) => messagesOf(parseUnit(name, `${head}${lines}\n`));

test("a second word of a path stays part of it, with a warning", () => {
  for (const value of ["/a /b", "/a,/b", "/a:/b"])
    assert.match(warningsOf(`Data=${value}\nDataStandby=yes`), "each directory needs its own Data= line");
  assert.match(warningsOf("DataBackup=/x /y", data), "one repository");
  assert.match(warningsOf("DataBackup=/x# on the NAS", data), '"# on the NAS" is part of the value');
});

test("shell syntax and characters within a word are no comments", () => {
  for (const line of [
    "DataHook=before cd /a; ./dump",
    "DataHook=before if true ; then grep ' # a' \"b ; c\" ; fi",
    "DataHook=verify find . -exec test -s {} \\; && [ $# = 0 ]",
    "HealthCheck=exec:a; b",
    "HealthCheck=http:80/a;b#c",
    "DataBackup=rest:https://192.0.2.1/a#b",
  ])
    assert.is(warningsOf(line, data), "", line);
});

test("the error for a value with a comment says so", () => {
  assert.throws(
    () => warningsOf("Exclusive=yes # one writer"),
    ({ hint }) => hint.startsWith("a comment must be on its own line"),
  );
});

test("keys collide within a line, between File= and Secret=, and within one drop-in", () => {
  assert.match(warningsOf("Port=http:80 http:81"), "takes one value for http");
  assert.match(warningsOf("File=a\nSecret=a"), "takes one value for a");
  const dropIn = { kind: "drop-in", name: "a.conf", text: "[X-Flotilla]\nCPU=1\nCPU=2\n" };
  const [{ at, message }] = parseUnitWith(plain.name, plain.head, [dropIn]).warnings;
  assert.is(at, "a.service.d/a.conf:3");
  assert.match(message, "on line 2");
});

test("a replica set has one data directory", () => {
  const set = service("PrimaryHook=postgresql\n", "a@1.service");
  assert.match(warningsOf("Data=/a\nData=/b", set), "Data= takes one value");
});

test.run();
