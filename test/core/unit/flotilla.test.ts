import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const optionsOf = (lines: string) => parseUnit("app@2.service", `[X-Flotilla]\n${lines}\n`).flotilla;

test("Exclusive and After", () => {
  const { exclusive, after } = optionsOf("Exclusive=yes\nAfter=a.service b@%i.service\nAfter=a.service");
  assert.is(exclusive, true);
  assert.equal(after, ["a.service", "b@2.service"]);
  assert.is(optionsOf("").exclusive, undefined);
  assert.equal(optionsOf("").after, []);
  assert.is(optionsOf("Exclusive=no").exclusive, false);
  assert.is(optionsOf("Exclusive=no\nExclusive=").exclusive, undefined);
  assert.equal(optionsOf("After=a.service\nAfter=\nAfter=b.service").after, ["b.service"]);
});

test("limits, spread and reservations", () => {
  const options = optionsOf("MaxPerMachine=2\nSpreadBy=zone\nMemory=512M\nCPU=50%");
  assert.is(options.maxPerMachine, 2);
  assert.is(options.spreadBy, "zone");
  assert.equal(options.needs, { memoryBytes: 512 * 1024 ** 2, cpuMilli: 500 });
  assert.is(optionsOf("MaxPerMachine=2\nMaxPerMachine=").maxPerMachine, undefined);
  assert.equal(optionsOf("").needs, { memoryBytes: 0, cpuMilli: 0 });
});

test("what becomes of a failed unit, and where a stopped one returns to", () => {
  const { onFailure, onFailureLimit, sticky } = optionsOf("OnFailure=move\nOnFailureLimit=5\nSticky=yes");
  assert.equal([onFailure, onFailureLimit, sticky], ["move", 5, true]);

  const none = optionsOf("");
  assert.equal([none.onFailure, none.onFailureLimit, none.sticky], [undefined, 3, false]);
  assert.throws(() => optionsOf("OnFailure=restart"), /invalid value: OnFailure=restart/);
});

test("what a unit saves, and how old that may get", () => {
  assert.equal(optionsOf("Backup=app.service\nBackupMaxAge=30min").backup, {
    ...{
      of: "app.service",
      maxAgeMs: 1_800_000,
      verifyMs: undefined,
      repository: undefined,
      isForStopped: false,
      excludesFiles: false,
      isForMachine: false,
    },
  });

  const where = `Backup=app.service\n[Service]\nEnvironment=BACKUP_STOPPED=no BACKUP_COPY= "RESTIC_REPOSITORY=s3:https://h/a b"`;
  assert.equal(optionsOf(where).backup, {
    ...{ of: "app.service", maxAgeMs: undefined, verifyMs: undefined },
    ...{ repository: "s3:https://h/a b", isForStopped: true, excludesFiles: false, isForMachine: true },
  });

  const verified = optionsOf("Backup=app.service\nBackupVerify=7d");
  assert.is(verified.backup?.verifyMs, 7 * 86_400_000);
  assert.is(optionsOf("").backup, undefined);
  assert.throws(() => optionsOf("Backup=app"), /invalid value: Backup=app/);
  assert.throws(() => optionsOf("Backup=a.service\nBackupMaxAge=soon"), /BackupMaxAge=soon/);
  assert.throws(() => optionsOf("BackupMaxAge=1h"), /BackupMaxAge= has no effect without Backup=/);
  assert.throws(() => optionsOf("BackupVerify=1d"), /BackupVerify= has no effect without Backup=/);
  assert.throws(() => optionsOf("Backup=a.service\nBackupVerify=0"), /invalid value: BackupVerify=0/);
});

test("a unit that runs once is a oneshot that does not remain", () => {
  const runsOnce = (lines: string) => parseUnit("a.service", `[Service]\n${lines}`).runsOnce;
  assert.is(runsOnce("Type=oneshot\n"), true);
  assert.is(runsOnce("Type=oneshot\nRemainAfterExit=yes\n"), false);
  assert.is(runsOnce("Type=simple\n"), false);
  assert.is(runsOnce(""), false);
});

test("what counts instances is for instances, and nothing places a global unit", () => {
  const parse = (name: string, text: string) => () => parseUnit(name, `[X-Flotilla]\n${text}`);
  assert.throws(parse("app.service", "MaxPerMachine=1\n"), /is valid only in template instances/);
  assert.throws(parse("app.service", "SpreadBy=zone\n"), /is valid only in template instances/);
  assert.not.throws(parse("app@.service", "MaxPerMachine=1\nSpreadBy=zone\n"));
  assert.throws(parse("app.service", "Memory=1G\n[X-Fleet]\nGlobal=yes\n"), /cannot be used with Global=/);
});

test("a mistake is an error with its line", () => {
  for (const [lines, code, message] of [
    ["\nExclusiv=yes", "flotilla-option-unknown", "unknown option Exclusiv= in [X-Flotilla]"],
    ["\nExclusive=maybe", "flotilla-option-invalid", "invalid value: Exclusive=maybe"],
    ["\nMaxPerMachine=0", "flotilla-option-invalid", "invalid value: MaxPerMachine=0"],
    ["\nMemory=much", "flotilla-option-invalid", "invalid value: Memory=much"],
    ["\nCPU=-1", "flotilla-option-invalid", "invalid value: CPU=-1"],
    ["\nAfter=redis", "flotilla-option-invalid", "After= requires valid unit names"],
    ['\nAfter="a.service', "unit-file-invalid", "unbalanced quotes in After="],
  ] as const) {
    assert.throws(
      () => optionsOf(lines),
      (error: unknown) =>
        error instanceof FlotillaError &&
        error.code === code &&
        error.message === message &&
        error.at === "app@2.service:3" &&
        error.hint !== undefined,
    );
  }
});

test("the error names quotes that make a value invalid", () => {
  for (const line of ['Data="/var/lib/notes"', "OnFailure='move'", 'Exclusive="yes"']) {
    assert.throws(
      () => optionsOf(line),
      ({ hint }) => hint.startsWith("remove the quotes"),
    );
  }
});

test.run();
