import { test } from "uvu";
import * as assert from "uvu/assert";
import { chooseCommands, withOutput } from "./record.ts";

const page = (first: string, second: string) =>
  `Text\n\n\`\`\`console\n$ a\n${first}\`\`\`\n\nMore\n\n\`\`\`console\n$ a b | c\n${second}\`\`\`\n`;

test("a command's output replaces only its own figures", () => {
  assert.is(withOutput(page("", "1\n"), "a", "$& 2\n\n"), page("$& 2\n", "1\n"));
  assert.is(withOutput(page("2\n", "1\n1\n"), "a b | c", "3"), page("2\n", "3\n"));
});

test("only the host that measured the page may record a part of it", () => {
  const [here, elsewhere] = ["Measured with one.", "Measured with another."];
  const measured = `${here}\n${page("", "1\n")}`;
  assert.equal(chooseCommands(measured, [], elsewhere), ["a", "a b | c"]);
  assert.equal(chooseCommands(measured, ["b"], here), ["a b | c"]);
  assert.throws(() => chooseCommands(measured, ["b"], elsewhere), /record all of them/);
});

test.run();
