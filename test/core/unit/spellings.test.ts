import "../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";

const textOf = (lines) => `[Service]\nExecStart=/bin/true\n[X-Flotilla]\n${lines}\n`;
const unitOf = (lines) => parseUnit("a.service", textOf(lines));

test("systemd's other spellings mean the same", () => {
  for (const [plain, other] of [
    ["FailoverDelay=30s", "FailoverDelay=30seconds"],
    ["MaxDataLoss=7d", "MaxDataLoss=1w"],
    ["MaxDataLoss=infinity\nMinHealthyTime=500ms", "MaxDataLoss=infinity\nMinHealthyTime=.5s"],
    ["HealthCheck=tcp:80\nHealthInterval=2min", "HealthCheck=tcp:80\nHealthInterval=2 minutes"],
    ["Data=/a\nDataBackup=/b\nDataInterval=1h", "Data=/a\nDataBackup=/b\nDataInterval=1hour"],
    ["Data=/a\nDataBackup=true", "Data=/a\nDataBackup=yes\nDataStandby=no"],
    ["Data=/a\nDataStandby=yes", "Data=/a\nDataStandby=on\nDataBackup=off"],
    ["File=run.sh:0755", "File=run.sh:755"],
  ]) {
    assert.equal(unitOf(other).flotilla, unitOf(plain).flotilla);
  }
});

test("data still need a backup or a standby", () =>
  assert.throws(
    () => unitOf("Data=/a\nDataBackup=no\nDataStandby=no"),
    /requires DataBackup=, DataStandby=/,
  ));

test("a replica set accepts DataStandby=no", () => {
  const parse = (value) =>
    parseUnit("db@1.service", textOf(`PrimaryHook=postgresql\nData=/a\nDataStandby=${value}`));

  assert.is(parse("no").flotilla.primary.data.standby, undefined);
  assert.throws(() => parse("yes"), /cannot be used with PrimaryHook=/);
});

test("a hidden file can be attached", () => {
  const attach = (name) =>
    parseUnitWith("a.service", textOf(`Secret=${name}`), [{ kind: "file", name, text: "" }]);

  assert.is(attach(".env").attachments[0].isSecret, true);

  for (const name of [".", "..", "../a", ".a.new"]) {
    assert.throws(() => attach(name), /not a valid file name/);
  }
});

test("a wrong mode is named as the reason", () => {
  assert.throws(() => unitOf("File=run.sh:+x"), /invalid mode/);
  assert.throws(() => unitOf("Secret=key:0644"), /only root may read a secret/);
});

test("a span that 0.5.0 misread keeps its meaning, with a warning", () => {
  const { flotilla, warnings } = unitOf("MaxDataLoss=0.0005s");
  assert.is(flotilla.maxDataLossMs, 5_000);
  assert.match(warnings[0].message, "is taken as 5000 ms, unlike in systemd");
});

test.run();
