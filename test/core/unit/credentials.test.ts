import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseEndpoint } from "../../../src/api/client/endpoint.ts";
import { unifiedDiff } from "../../../src/cli/output/diff.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { describeError } from "../../../src/util/error.ts";
import { parseToml } from "../../../src/util/toml.ts";

const warningsFor = (repository) =>
  [
    `[X-Flotilla]\nData=/srv/a\nDataBackup=${repository}`,
    `Environment=A=1 "RESTIC_REPOSITORY=${repository}"`,
  ].flatMap((lines) => parseUnit("a.service", `[Service]\nExecStart=/bin/true\n${lines}\n`).warnings);

test("a password in a repository's URL is a fault, whose message does not repeat it", () => {
  const warnings = warningsFor("rest:https://me:hunter2@192.0.2.1/a");
  assert.is(warnings.length, 2);

  for (const { message, code } of warnings) {
    assert.is(code, "fault");
    assert.match(message, /every user.*secret file/);
    assert.not.match(message, "hunter2");
  }
});

test("a user name or a port is no password", () => {
  for (const repository of ["sftp://me@192.0.2.1:22/a", "sftp:me@nas:a", "rest:https://192.0.2.1:8000/a@b"]) {
    assert.equal(warningsFor(repository), [], repository);
  }
});

test("no error, warning or diff repeats the password of a URL", () => {
  const said = (act) => {
    try {
      return JSON.stringify(act());
    } catch (error) {
      return `${error.message} ${error.hint} ${describeError(error)}`;
    }
  };

  const parse = (lines) =>
    parseUnit("a.service", `[Service]\nExecStart=/bin/true\n[X-Flotilla]\n${lines}\n`).warnings;

  for (const password of ["hunter2", "a@hunter2", "a/hunter2"]) {
    const url = `http://ci:${password}@example.org/a`;
    for (const text of [
      said(() => parse(`Artifact=${url}`)),
      said(() => parse(`Data=/a\nDataBackup=rest:${url}/%H\nDataStandby=yes`)),
      said(() => parse(`HealthCheck=${url}`)),
      said(() => parseEndpoint(url, {})),
      describeError(new Error("failed", { cause: new TypeError(`cannot reach ${url}`) })),
      unifiedDiff(`Artifact=${url} 1\n`, `Artifact=${url} 2\n`, "a", "b").join("\n"),
    ]) {
      assert.match(text, "http://***@example.org/a");
      assert.not.match(text, "hunter2");
    }
  }
});

test("a syntax error in TOML does not quote the webhook beside it", () => {
  for (const line of [
    'url = "https://example.org/hunter2"',
    'headers = { Authorization = "Bearer hunter2" }',
  ]) {
    assert.throws(
      () => parseToml(`[webhook]\n${line}\nlabel = unquoted\n`),
      ({ message }) => message.includes("label = unquoted") && !message.includes("hunter2"),
    );
  }

  assert.throws(
    () => parseToml('[webhook.headers]\nX-Auth = "hunter2"\nX-Other = unquoted\n'),
    ({ message }) => message.includes("X-Other =") && !message.includes("hunter2"),
  );
});

test("other URLs are quoted as they are", () => {
  for (const url of [
    "https://example.org:8443/a@1.tgz",
    "https://[::1]/a@b",
    "ssh://git@example.org:22/a@b",
  ]) {
    assert.is(describeError(new Error(url)), url);
  }
});

test.run();
