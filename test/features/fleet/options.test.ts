import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitFile } from "../../../src/core/unit/file.ts";
import { unitHash } from "../../../src/core/unit/unit.ts";
import { optionsOf, renderOptions, type UnitOption } from "../../../src/features/fleet/routes/options.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const read = (text: string) => parseUnitFile(text, "test");

test("a unit survives the way to fleet's options and back, whatever is in its file", async () => {
  const line = fc.oneof(
    fc.constantFrom("[Unit]", "[Service]", "[X-Fleet]", "# a comment", "; another", "", "[Install]"),
    fc
      .tuple(
        fc.constantFrom("ExecStart", "Environment", "Description", "After"),
        fc.string({ unit: fc.constantFrom("a", " ", "=", "\\", '"', "%i", "\t", "#", "[", "]", "é") }),
      )
      .map(([key, value]) => `${key} = ${value}`),
    fc.constantFrom("ExecStart=/bin/sh -c \\\n  'a' \\\n# in between\n  b", "X=\\", "A=1\\\\"),
  );

  await fc.assert(
    fc.property(fc.array(line, { maxLength: 12 }), (lines) => {
      const text = `[Unit]\n${lines.join("\n")}\n`;
      const file = (() => {
        try {
          return read(text);
        } catch {
          return undefined; // No unit file: nobody could have submitted it.
        }
      })();
      if (!file) return;

      const rendered = renderOptions(optionsOf(file));
      assert.is(unitHash(read(rendered)), unitHash(file));
      assert.equal(optionsOf(read(rendered)), optionsOf(read(renderOptions(optionsOf(read(rendered))))));
    }),
    { numRuns: 1_000 },
  );
});

test("options that come in are written as they are, or refused", async () => {
  const odd = fc.constantFrom(" ", "=", "\\", "\\\n", "\n", "[", "]", "#", ";", "\r", "\0");
  const unit = fc.oneof({ weight: 12, arbitrary: fc.constantFrom("a", "B") }, { weight: 1, arbitrary: odd });
  const part = fc.string({ unit, minLength: 1 });
  const name = fc.oneof({ weight: 9, arbitrary: fc.constantFrom("A", "B") }, { weight: 1, arbitrary: part });

  const option = fc.record({
    name,
    section: fc.constantFrom("Unit", "Service", "X-Fleet", "Install", "Socket", "a]b"),
    value: part,
  });

  const trim = (text: string) => text.replace(/\r\n?/g, "\n").replace(/^[ \t\n]+|[ \t\n]+$/g, "");
  let written = 0;
  await fc.assert(
    fc.property(fc.array(option, { minLength: 1, maxLength: 4 }), (options) => {
      let text: string;
      try {
        text = renderOptions(options);
      } catch (error) {
        assert.ok(error instanceof FlotillaError && error.code === "unit-option-invalid", String(error));
        return;
      }

      written++;
      const sections = [...new Set(options.map(({ section }) => section))];
      const grouped = sections.flatMap((section) => options.filter((one) => one.section === section));
      assert.equal(
        optionsOf(read(text)),
        grouped.map(({ name, section, value }) => ({ name, section, value: trim(value) })),
      );
    }),
    { numRuns: 1_000 },
  );

  assert.ok(written > 100, `only ${written} were valid`);
});

test("a value brings in no options of its own", () => {
  const sneaky: UnitOption[] = [
    { section: "Service", name: "ExecStart", value: "/bin/true\nUser=root" },
    { section: "Service]\nUser=root\n[Service", name: "A", value: "1" },
    { section: "Service", name: "#A", value: "1" },
    { section: "Service", name: "A=B", value: "1" },
    { section: "", name: "A", value: "1" },
  ];

  for (const option of sneaky) {
    assert.throws(
      () => renderOptions([option, { section: "Service", name: "Restart", value: "always" }]),
      (error: unknown) => error instanceof FlotillaError && error.code === "unit-option-invalid",
    );
  }
});

test("a value that ends in a backslash does not swallow the option after it", () => {
  const options = [
    { section: "Service", name: "A", value: "1\\" },
    { section: "Service", name: "B", value: "2" },
  ];

  const back = optionsOf(read(renderOptions(options)));
  assert.equal(
    back.map(({ name, value }) => `${name}=${value}`),
    ["A=1\\", "B=2"],
  );
});

test("continuation lines stay as they were written", () => {
  const value = "/bin/sh -c \\\n  'echo a'";
  const text = renderOptions([{ section: "Service", name: "ExecStart", value }]);
  assert.is(text, `[Service]\nExecStart=${value}\n`);
});

test.run();
