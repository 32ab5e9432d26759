import "../../features.ts";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseEnvironmentFile } from "../../../src/core/unit/environment-file.ts";
import { parseUnitWith } from "../../../src/core/unit/unit.ts";
import { refuseMissingPassword } from "../../../src/features/datasets/options/backup.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { missing, testUnless } from "../../needs.ts";

test("a line that systemd ignores or changes is named, without its contents", () => {
  for (const [text, line, expected] of [
    ["\uFEFFA=hunter2\n", 1, "byte-order mark"],
    ["# the database\r\n\r\nexport A=hunter2\r\n", 3, '"export"'],
    ["A='1\n2'\nB=hunter2\\cd\n", 3, "backslash"],
    ["A=hunter2\\\nB=1\n", 1, "backslash"],
    ["A=hunter2 # production\n", 1, "comment after"],
    ["A='hunter2' #production\n", 1, "comment after"],
    ["A=hunter2 #production\n", 1, "comment after"],
    ["A= # unused\n", 1, "comment after"],
    ["A=1\nB='hunter2\nC=1\n", 2, "not closed"],
    ['A="hunter2\nB="two"\n', 1, "not closed"],
    ["A: hunter2\n", 1, "NAME=VALUE"],
    ["# C:\\\nA=hunter2\n", 1, "the comment"],
  ]) {
    const { faults } = parseEnvironmentFile(text);
    assert.equal(
      faults.map((fault) => fault.line),
      [line],
      text,
    );
    assert.match(faults[0].message, expected);
    assert.not.match(faults[0].message, "hunter2");
  }
});

test("correct files have no fault", () => {
  for (const text of [
    "",
    "A=a\\$b\\ c \\\n  d\n",
    "# C:\\\n\nA=1",
    "A=#fff\nB='a # b'\nC=pa#ss\nD=a\\ #b\n",
    "A=it's\r\n; note\r\n",
    'A=\'a\\b\'\n B = "c\\"d"',
    'KEY="a\nb=="\nC=$D #5\n',
  ]) {
    assert.equal(parseEnvironmentFile(text).faults, [], text);
  }
});

// This generator uses the parser of EnvironmentFile=, and prints the variables with a shell's quoting.
const generator = "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator";

testUnless(missing(generator))("systemd finds the same variables", async () => {
  const pieces = fc.constantFrom(
    "\nN=",
    "\nN=",
    "\nexport N=",
    "\n N =",
    "\n",
    "\r\n",
    " ",
    "'",
    '"',
    "\\",
    "a",
    "b",
    "=",
    "\uFEFF",
  );

  const texts = (
    await fc.sample(fc.array(pieces, { minLength: 3, maxLength: 12, size: "max" }), { seed: 1, numRuns: 500 })
  ).map((parts, file) => `N=${parts.join("")}`.replace(/N/g, (_, at) => `V${file}_${at}`));

  const directory = mkdtempSync(join(tmpdir(), "flotilla-environment-"));
  try {
    mkdirSync(join(directory, "environment.d"));
    for (const [file, text] of texts.entries()) {
      writeFileSync(join(directory, `environment.d/${file}.conf`), text);
    }

    const printed = execFileSync(generator, {
      env: { XDG_CONFIG_HOME: directory },
      encoding: "utf8",
      stdio: "pipe",
    });

    const unescaped = (value) =>
      value.replace(/\\(.)/g, (_, letter) => ({ n: "\n", r: "\r" })[letter] ?? letter);

    const theirs = [...printed.matchAll(/^V(\d+)(_\d+)="?(.*?)"?$/gm)];
    for (const [file, text] of texts.entries()) {
      assert.equal(
        // The generator drops most empty values.
        [...parseEnvironmentFile(text).variables].filter(
          ([name, value]) => /^V\d+_\d+$/.test(name) && value !== "",
        ),
        theirs
          .filter((one) => one[1] === `${file}` && one[3] !== "")
          .map(([, , at, value]) => [`V${file}${at}`, unescaped(value)]),
        JSON.stringify(text),
      );
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("backups need a password in their secret file, unless it can come from elsewhere", async () => {
  const backup = (await renderArgument("backup.service", ["directory=/a", "repository=/b"])).text;
  const declared = "[Service]\nExecStart=/bin/true\n[X-Flotilla]\nData=/a\nDataBackup=/b\n";

  const check = (unit, text) =>
    refuseMissingPassword(parseUnitWith("a.service", unit, [{ kind: "file", name: "restic.env", text }]));

  for (const unit of [backup, declared]) {
    for (const text of [
      "",
      "RESTIC_PASSWORD=\n",
      "export RESTIC_PASSWORD=a\n",
      "\uFEFFRESTIC_PASSWORD=a\n",
    ]) {
      assert.throws(() => check(unit, text), /restic.env sets no password/);
    }

    for (const text of ["RESTIC_PASSWORD=a\r\n", "RESTIC_PASSWORD_FILE=/etc/key"]) check(unit, text);
  }

  for (const line of ["EnvironmentFile=/etc/more.env", "Environment=RESTIC_PASSWORD_COMMAND=/bin/ask"]) {
    check(`${backup}[Service]\n${line}\n`, "");
  }
});

test.run();
