import "../../features.ts";
import { existsSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillaOptions } from "../../../src/core/unit/flotilla.ts";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { features } from "../../../src/features/list.ts";
import { data } from "../../features/datasets/option-samples.ts";
import { samples as coreSamples, plain, service } from "./option-samples.ts";

const samples = { ...coreSamples };

for (const { name } of features) {
  if (existsSync(new URL(`../../features/${name}/option-samples.ts`, import.meta.url))) {
    Object.assign(samples, (await import(`../../features/${name}/option-samples.ts`)).samples);
  }
}

const messagesOf = ({ warnings }) => warnings.map(({ message }) => message).join("\n");
const meaningOf = ({ flotilla, volume }) => JSON.stringify({ flotilla, volume });

for (const { name: key, repeat = "replaces" } of flotillaOptions().values()) {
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

    for (const value of [first, second]) {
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
    }
  });
}

const warningsOf = (lines, { name, head } = plain) => messagesOf(parseUnit(name, `${head}${lines}\n`));

test("a second word of a path stays part of it, with a warning", () => {
  for (const value of ["/a /b", "/a,/b", "/a:/b"]) {
    assert.match(warningsOf(`Data=${value}\nDataStandby=yes`), "each directory needs its own Data= line");
  }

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
  ]) {
    assert.is(warningsOf(line, data), "", line);
  }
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
