import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { askScript, interpretCopies } from "../../../../src/features/volumes/scripts/drivers.ts";
import { parseCopies } from "../../../../src/features/volumes/state/replicas.ts";
import { FlotillaError } from "../../../../src/util/error.ts";

const question = {
  ...{ mount: "mnt-db.mount", driver: { name: "mine", volume: "db", limitS: 60 } },
  limitS: 15,
};

const ended = (exitCode: number | undefined, stdout = "", stderr = "") =>
  interpretCopies({ exitCode, stdout, stderr }, question);

const codeOf = (answer: ReturnType<typeof ended>) =>
  answer.kind === "failed" ? answer.problem.code : answer.kind;

test("a driver prints a line for each copy", () => {
  assert.equal(parseCopies("m2 rebuilding 12 entries\nm1 whole\n\n198.18.1.13 away 4096 bytes\n"), [
    { name: "198.18.1.13", state: "away", left: { amount: 4096, unit: "bytes" } },
    { name: "m1", state: "whole", left: null },
    { name: "m2", state: "rebuilding", left: { amount: 12, unit: "entries" } },
  ]);
});

test("nonsense is called that", () => {
  for (const [output, message] of [
    ["", /no replicas are listed/],
    ["m1 fine", /unexpected line "m1 fine"/],
    ["m1 rebuilding many entries", /unexpected line "m1 rebuilding many/],
    ["<xml>", /unexpected line "<xml>"/],
    ["m1 whole\nm1 away", /m1 is listed twice/],
    ["m whole\n".repeat(40), /more than 32 lines/],
    [`${"x".repeat(5000)}`, /unexpected line "x{80}"/],
  ] as const) {
    assert.throws(
      () => parseCopies(output),
      (error: unknown) =>
        error instanceof FlotillaError && error.code === "driver-nonsense" && message.test(error.message),
    );
  }
});

test("how the driver ended says what it means", () => {
  assert.is(codeOf(ended(0, "m1 whole\n")), "reported");
  assert.is(codeOf(ended(0, "Segmentation fault\n")), "driver-nonsense");
  assert.is(codeOf(ended(4)), "silent");
  assert.is(codeOf(ended(2, "", "no such thing\n")), "volume-missing");
  assert.is(codeOf(ended(137)), "driver-timeout");
  assert.is(codeOf(ended(undefined)), "driver-timeout");
  assert.is(codeOf(ended(121)), "driver-missing");
  assert.is(codeOf(ended(122)), "driver-timeout");

  const answer = ended(1, "", "first\nit is broken\n");
  assert.match(answer.kind === "failed" ? answer.problem.message : "", /status 1\): it is broken$/);
});

test("bash understands the script", () => {
  assert.is(spawnSync("bash", ["-n"], { input: askScript, encoding: "utf8" }).stderr, "");
});

test.run();
