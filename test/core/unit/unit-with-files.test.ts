import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type GivenFile, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const service = "[Service]\nExecStart=/bin/x\n";
const dropIn = (name: string, text: string): GivenFile => ({ kind: "drop-in", name, text });
const file = (name: string, text: string): GivenFile => ({ kind: "file", name, text });

function refusal(text: string, given: readonly GivenFile[]): string {
  try {
    parseUnitWith("x.service", text, given);
  } catch (error) {
    if (error instanceof FlotillaError) return `${error.at} ${error.code}`;
    throw error;
  }

  return "accepted";
}

test("drop-ins count as systemd reads them: behind the unit file, in the order of their names", () => {
  const unit = parseUnitWith("x.service", `${service}[Unit]\nDescription=one\nRequires=a.service\n`, [
    dropIn("20-b.conf", "[Unit]\nDescription=three\n"),
    dropIn("10-a.conf", "[Unit]\nDescription=two\nRequires=b.service\n[X-Fleet]\nConflicts=x@*\n"),
  ]);
  assert.is(unit.description, "three");
  assert.equal(unit.requires, ["a.service", "b.service"]);
  assert.equal(unit.fleet.conflicts, ["x@*"]);
  assert.equal(
    unit.attachments.map(({ name }) => name),
    ["10-a.conf", "20-b.conf"],
  );
});

test("a message names the drop-in and its line", () => {
  const { warnings } = parseUnitWith("x.service", `# long\n${service}`, [
    dropIn("10-a.conf", "[Unit]\nDescription=a\n"),
    dropIn("20-b.conf", "# first\n[X-Fleet]\nNonsense=1\n"),
  ]);
  assert.equal(
    warnings.map(({ at }) => at),
    ["x.service.d/20-b.conf:3"],
  );
  assert.is(refusal(service, [dropIn("a.conf", "[Unit\n")]), "x.service.d/a.conf:1 unit-file-invalid");
});

test("the hash covers what came with it, and of a secret nothing but its name", () => {
  const hashOf = (text: string, ...given: GivenFile[]) => parseUnitWith("x.service", text, given).hash;
  const plain = hashOf(service);
  const withDropIn = hashOf(service, dropIn("a.conf", "[Service]\nNice=5\n"));
  assert.is.not(withDropIn, plain);
  assert.is(hashOf(service, dropIn("a.conf", "# new\n[Service]\nNice=5\n")), withDropIn);

  const named = `${service}[X-Flotilla]\nFile=a.env\n`;
  assert.is.not(hashOf(named, file("a.env", "A=1\n")), hashOf(named, file("a.env", "A=2\n")));

  const secret = `${service}[X-Flotilla]\nSecret=a.env\n`;
  assert.is(hashOf(secret, file("a.env", "A=1\n")), hashOf(secret, file("a.env", "A=2\n")));
});

test("modes: root alone, unless the unit says otherwise; drop-ins may be read by all", () => {
  const text = `${service}[X-Flotilla]\nFile=a.env b.conf:0644\nSecret=c.key\n`;
  const given = [file("a.env", ""), file("b.conf", ""), file("c.key", "k"), dropIn("d.conf", "")];
  assert.equal(
    parseUnitWith("x.service", text, given).attachments.map(({ name, mode, isSecret }) => [
      name,
      mode,
      isSecret,
    ]),
    [
      ["d.conf", 0o644, false],
      ["a.env", 0o600, false],
      ["b.conf", 0o644, false],
      ["c.key", 0o600, true],
    ],
  );
});

test("what is refused", () => {
  const named = `${service}[X-Flotilla]\nFile=a.env\n`;
  assert.is(refusal(named, []), "x.service attachment-missing");
  assert.is(refusal(service, [file("a.env", "")]), "x.service attachment-unnamed");
  assert.is(refusal(service, [dropIn("zzz.conf", "")]), "x.service.d/zzz.conf attachment-invalid");
  assert.is(refusal(service, [dropIn("a.txt", "")]), "x.service.d/a.txt attachment-invalid");
  assert.is(refusal(service, [dropIn("../a.conf", "")]), "x.service.d/../a.conf attachment-invalid");
  assert.is(refusal(named, [file("a.env", "x\0y")]), "a.env attachment-invalid");
  assert.is(refusal(named, [file("a.env", "x".repeat(300_000))]), "x.service attachment-too-large");
  assert.is(refusal(named, [file("a.env", ""), file("a.env", "")]), "x.service attachment-invalid");

  for (const bad of ["File=../x", "File=a.env:99", "File=%i.env", "Secret=a:0644"]) {
    assert.is(refusal(`${service}[X-Flotilla]\n${bad}\n`, []), "x.service:4 flotilla-option-invalid", bad);
  }
});

test.run();
