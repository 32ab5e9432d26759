import "../../../member-features.ts";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { packFiles } from "../../../../src/core/machine/script.ts";
import { isDropped } from "../../../../src/core/machine/systemd/dropped-lines.ts";
import {
  filesToVerify,
  parseFileWarnings,
  verifyScript,
} from "../../../../src/core/machine/systemd/verify.ts";
import { isFault } from "../../../../src/core/unit/parse-context.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { missing, testUnless } from "../../../needs.ts";

test("complaints name a file of ours and a line; what is said of other units is the machine's affair", () => {
  const output = `/tmp/flotilla-verify.a1
/tmp/flotilla-verify.a1/b.service:6: Unknown key 'Restrat' in section [Service], ignoring.
/tmp/flotilla-verify.a1/b.service:6: Unknown key 'Restrat' in section [Service], ignoring.
/tmp/flotilla-verify.a1/b.service.d/x.conf:2: Unknown section 'Sevice'. Ignoring.
/usr/lib/systemd/system/other.service:3: Unknown key 'New' in section [Service], ignoring.
b.service: Command /nope/x is not executable: No such file or directory
`;
  assert.equal(parseFileWarnings(output), [
    { name: "b.service", line: 6, message: "Unknown key 'Restrat' in section [Service], ignoring." },
    { name: "b.service.d/x.conf", line: 2, message: "Unknown section 'Sevice'. Ignoring." },
  ]);
  assert.equal(parseFileWarnings(""), []);
});

test("a unit that systemd does not load is fatal, with its reason; a missing program is not", () => {
  const output = `/tmp/v
a.service: Service has no ExecStart=, ExecStop=, or SuccessAction=. Refusing.
Unit a.service has a bad unit file setting.
e.service: Command /nope is not executable: No such file or directory
`;

  const message = "Service has no ExecStart=, ExecStop=, or SuccessAction=. Refusing.";
  assert.equal(parseFileWarnings(output), [{ name: "a.service", line: 1, message, isFatal: true }]);
});

const withSystemd = testUnless(missing("systemd-analyze"), test);
const service = (line) => `[Service]\nExecStart=/bin/true\n${line}\n`;

function faultyAmong(files) {
  const { stdout } = spawnSync("sh", ["-c", verifyScript()], { input: packFiles(files), encoding: "utf8" });
  const faults = parseFileWarnings(stdout, files).filter((warning) => warning.isFault);
  return files.filter(({ name }) => faults.some((fault) => fault.name === name)).map(({ text }) => text);
}

withSystemd("mistakes are faults; advice and the settings of other versions are not", () => {
  const mistakes = [
    "user=nobody",
    "Restat=always",
    "Restart=allways",
    "Restart=always # keep",
    "MemoryMax=512MB",
    "Environment=a=--x --y=1",
    "Environment=A=a%20b \\\n  B=1",
    "[Unit]\nUser=nobody",
    "[Sevice]\nUser=nobody",
  ].map(service);

  const ordinary = [
    "User=nobody\nKillMode=none\nMemoryLimit=1G\nStandardOutput=syslog\nSysVStartPriority=1",
    "Frobnicate=yes\nMemoryZSwapMax=1G\nRestartSteps=3\nPrivatePIDs=yes\n[Other]\nA=1",
    "Type=notify-reload\nPrivateTmp=disconnected\nEnvironment=A=%D B=5%%",
    "SystemCallFilter=@sandbox \\\n  no_such_call",
    "ExecStartPre=/bin/grep a\\.b\n[Unit]\nDocumentation=README",
  ].map(service);

  const timer = "[Timer]\nOnCalendar=0 3 * * *\n";
  const files = [
    ...[...mistakes, ...ordinary].map((text, index) => ({ name: `u${index}.service`, text })),
    { name: "t.timer", text: timer },
    { name: "t@.timer", text: "[Timer]\nOnCalendar=%i\nOnBootSec=1\n" },
  ];

  assert.equal(faultyAmong(files), [...mistakes, timer]);
});

withSystemd("the renderings of the shipped templates have no faults", () => {
  const output = execFileSync(process.execPath, ["test/released/print-renderings.ts"]);
  const examples = JSON.parse(output.toString());
  assert.ok(examples.length > 10);

  const files = examples.flatMap(({ name, text }, index) => filesToVerify(`u${index}-${name}`, text));
  assert.equal(faultyAmong(files), []);
});

test("an older systemd has other words, and lacks keys", () => {
  const judge = (key) =>
    isDropped(`Unknown key name '${key}' in section 'Service', ignoring.`, "", ["User", "MemorySwapMax"]);
  assert.equal(["user", "MemoryZSwapMax", "ProtectProc"].map(judge), [true, false, false]);
});

test("a URL escape that systemd would silently expand is a fault", () => {
  const judge = (value) => parseUnit("a.service", service(`Environment=A=${value}`)).warnings.some(isFault);
  assert.equal(["caf%c3%a9", "caf%%c3%%a9", "%C/%a", "%d/ca"].map(judge), [true, false, false, false]);
});

test.run();
