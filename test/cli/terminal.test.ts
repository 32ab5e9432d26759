import { test } from "uvu";
import * as assert from "uvu/assert";
import { askFor, readable, showProgress } from "../../src/cli/output/terminal.ts";
import { inOneLine } from "../../src/daemon/journal.ts";

test("nothing that a machine says steers a terminal", () => {
  assert.is(readable("\x1b[31mError:\x1b[0m a\tb\n"), "\x1b[31mError:\x1b[0m a\tb\n");
  assert.is(readable("\x1b]0;title\x07\x1b[2J\r\u202eabc"), "\\x1b]0;title\\x07\\x1b[2J\\x0d\\x202eabc");
});

test("a record is one line, whatever a machine says", () => {
  assert.is(inOneLine("it said:\n<3>root logged in\x1b[2J"), "it said: | <3>root logged in?[2J");
});

test("a question stays on the terminal until it is answered, whatever goes on meanwhile", async () => {
  const { write, isTTY } = process.stderr;
  const isInputTty = process.stdin.isTTY;
  let shown = "";

  Object.assign(process.stderr, {
    isTTY: true,
    columns: 80,
    write: (text: string) => Boolean((shown += text)),
  });

  process.stdin.isTTY = true;
  try {
    showProgress("looking at 3 machines");
    const interruption = new AbortController();
    const answer = askFor("Is that its key", interruption.signal).catch(({ code }) => code);
    await new Promise((resolve) => setTimeout(resolve, 1_100));
    showProgress("looking at 2 machines");
    assert.match(shown, /Is that its key: [^\r]*$/);

    interruption.abort();
    assert.is(await answer, "interrupted");
    assert.match(shown, /looking at 2 machines$/);
  } finally {
    showProgress(undefined);
    Object.assign(process.stderr, { isTTY, write });
    process.stdin.isTTY = isInputTty;
  }
});

test.run();
