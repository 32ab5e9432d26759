import "../../../../features.ts";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseEnvironmentFile } from "../../../../../src/core/unit/environment-file.ts";
import { splitCommand } from "../../../../../src/features/containers/decisions/compose/quoting.ts";
import { convert, web } from "./project.ts";

// test/e2e/units/compose.test.ts passes such words through the real generator and systemd.

const word = fc.string({ unit: fc.constantFrom(..."an;%{}$\"'\\ \t\n\r#=`é\x01\x7f"), maxLength: 8 });

const yaml = (value: unknown): string =>
  JSON.stringify(value).replaceAll("$", "$$$$").replaceAll("\x7f", "\\x7f");

/** Reads a command line by systemd.syntax(7) and systemd.service(5). */
function readCommand(line: string, variables: ReadonlyMap<string, string>): string[] {
  const controls: Record<string, string> = { n: "\n", t: "\t", r: "\r" };
  return (line.match(/"(?:\\.|[^"\\])*"|[^ ]+/g) ?? []).map((given) => {
    assert.not(given === ";" || given === '";"' || given === '""');

    return given
      .replace(/^"(.*)"$/s, "$1")
      .replace(/\\(?:x(..)|(.))/g, (_, hex, one) =>
        hex ? String.fromCharCode(Number.parseInt(hex, 16)) : (controls[one] ?? one),
      )
      .replace(/%(.?)/gs, (_, one) => (one === "%" ? "%" : "SPECIFIER"))
      .replace(/\$(?:(\$)|\{(\w+)\})?/g, (_, dollar, name) => dollar ?? variables.get(name) ?? "VARIABLE");
  });
}

test("the words of a command reach the container unchanged, also those from variables", async () => {
  await fc.assert(
    fc.property(fc.array(word, { maxLength: 4 }), word, (words, secret) => {
      const file = web(`command: [${[...words.map(yaml), "$SECRET"]}]`);
      const { values, text } = convert({ "compose.yaml": file }, { SECRET: secret });
      const { variables } = parseEnvironmentFile(
        `${values("shop-web.container", "Environment").join("\n")}\n${text("shop-web.values")}`,
      );
      assert.equal(readCommand(values("shop-web.container", "Exec").join(), variables), [...words, secret]);
    }),
  );
});

test("an environment variable reaches the container unchanged", async () => {
  await fc.assert(
    fc.property(word, (value) => {
      const { text } = convert({ "compose.yaml": web(`environment: { A: ${yaml(value)} }`) });
      const ofPodman = /^A=([^\r\n]*)\n$/.exec(text("shop-web.env"))?.[1];
      assert.is(ofPodman ?? parseEnvironmentFile(text("shop-web.multiline")).variables.get("A"), value);
    }),
  );
});

test("a command is split as Compose splits it", async () => {
  assert.equal(splitCommand(`a\\ b "c \\"\\d"'e\\' '' \\\n f`)?.words, ["a b", 'c "de\\', "", "f"]);

  await fc.assert(
    fc.property(fc.array(word), (words) =>
      assert.equal(
        splitCommand(words.map((one) => `'${one.replaceAll("'", "'\\''")}'`).join(" "))?.words,
        words,
      ),
    ),
  );
});

test.run();
