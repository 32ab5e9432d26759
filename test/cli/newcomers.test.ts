import "../features.ts";
import type { Command } from "commander";
import * as assert from "uvu/assert";
import { spanIn } from "../../src/cli/arguments/span.ts";
import { wholeProgram } from "../../src/cli/command.ts";
import { equivalents, hintForCommand } from "../../src/cli/equivalents.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("a newcomer's command lines");
const program = await wholeProgram();
const names = program.commands.map((command) => command.name());
const treeOf = (command: Command): Command[] => [command, ...command.commands.flatMap(treeOf)];

test("a destructive command needs its full name, and another may be abbreviated", async (context) => {
  const { units, write, run } = context;
  write({ "a.service": "[Service]\nExecStart=/bin/app\n" });
  await run(0, "star a.service");

  for (const word of ["de", "sto", "unl", "rollb", "uni"]) {
    assert.match(await run(2, `${word} a.service`), "needs its full name");
  }

  for (const line of ["de --help=false a.service", "de a.service -- -h"]) {
    assert.match(await run(2, line), "needs its full name");
  }

  assert.match(await run(2, "roll a.service"), "one of rollback, rollout");
  assert.is(units.get("a.service")?.desired, "launched");
  assert.match(await run(0, "help de"), "Usage: flotillactl destroy");
});

test("a guess by spelling is made only for a typing error", async ({ run }) => {
  for (const word of "install reinstall remove node enable secret reload verify upload unit".split(" ")) {
    assert.not.match(hintForCommand(word, names), "did you mean", word);
  }

  assert.is(hintForCommand("destory", names), "did you mean destroy?");
  assert.is(hintForCommand("maintainance", names), "did you mean maintenance?");
  assert.not.match(await run(2, "journal --until now a"), "--tunnel");
  assert.not.match(await run(2, "stop --block a"), "--no-block");
  assert.match(await run(2, "stop --timeuot=5 a"), "did you mean --timeout?");
  assert.match(await run(2, "--frobnicate x ps"), "unknown option '--frobnicate'");
});

test("every equivalent answers a word that we lack with commands that we have", () => {
  const find = (parent: Command | undefined, word: string) =>
    parent?.commands.find((one) => one.name() === word);

  for (const [keys, hint] of Object.entries(equivalents)) {
    for (const [first = "", second] of keys.split("|").map((key) => key.split(" "))) {
      if (second === undefined)
        assert.not.ok(
          names.some((name) => name.startsWith(first)),
          first,
        );
      else assert.ok(find(program, first) && !find(find(program, first), second), keys);
    }

    const mentions = [...hint.matchAll(/flotillactl ([a-z-]+) ?([a-z-]*) ?(--[a-z-]+)?/g)];
    assert.ok(mentions.length > 0, keys);

    for (const [line, first = "", second = "", third] of mentions) {
      const command = find(program, first);
      const leaf = command?.commands.length ? find(command, second) : command;
      const flag = second.startsWith("--") ? second : third;
      assert.ok(leaf && (flag === undefined || leaf.options.some(({ long }) => long === flag)), line);
    }
  }
});

test("a wrong subcommand lists the right ones", async ({ run }) => {
  for (const [line, expected] of Object.entries({
    "backup create db": /'backup create'; the subcommands of backup are: run, list, verify/,
    "machine drian m1": /are: list, add, .*did you mean drain\?/s,
    "snapshot list": /are: save, show.*backup list SERVICE/s,
    "rollout undo web": /are: status, cancel.*flotillactl rollback UNIT/s,
    "maintenance m1 --json": /'maintenance m1'; .* are: on, off, status/,
  })) {
    assert.match(await run(2, line), expected);
  }

  for (const line of ["maintenance", "maintenance --json", "rollout --json"]) await run(0, line);
  assert.match(await run(1, "rollout cancle --json"), "cancle.service does not exist");
  assert.match(await run(2, "status"), "flotillactl cluster status");
});

test("machine list is list-machines", async ({ run }) => {
  for (const options of ["--fields name,ip", "--json --stale"]) {
    assert.is(await run(0, `machine list ${options}`), await run(0, `list-machines ${options}`));
  }
});

test("every option that takes a time accepts a span, and a bare number keeps its unit", () => {
  const options = treeOf(program).flatMap((command) => command.options);
  const timed = options.filter(({ flags }) => /<(seconds|ms|time|span|when)>/.test(flags));
  assert.ok(timed.length > 25);

  for (const { flags, long, parseArg } of timed) {
    const parse = (text: string): unknown => parseArg!(text, undefined);
    const perSecond = { seconds: 1, ms: 1_000 }[/<(\w+)>/.exec(flags)![1]!];
    if (perSecond) assert.equal(["5m", "9s", "7"].map(parse), [300 * perSecond, 9 * perSecond, 7], flags);
    else assert.ok(parse("5m") && (long === "--expires" || parse("9s")), flags);
  }

  for (const text of ["", "soon", "-1", "5x", "Infinity", "1.5", "0s"]) {
    assert.throws(
      () => spanIn("milliseconds", 1)(text),
      /such as 9s or 5m, or a number of milliseconds/,
      text,
    );
  }
});

test("a time that no timer can hold is a long wait, or is refused in the option's name", async ({ run }) => {
  assert.not.match(await run(0, "--request-timeout 30d list-machines"), "Overflow");
  assert.match(await run(2, "backup list a --timeout 2d"), /--timeout.* at most 86400/);
});

test("plans leave out the units that Data= generates, and JSON keeps them", async ({ write, run }) => {
  write({ "d/restic.env": "RESTIC_PASSWORD=x\n" });
  for (const name of ["a", "b"]) {
    write({
      [`d/${name}.service`]: `[Service]\nExecStart=/bin/app\n[X-Flotilla]\nData=/srv/${name}\nDataBackup=/r/${name}\n`,
    });
  }

  await run(0, "apply d");
  const ready = await run(null, "ready");
  assert.match(ready, /: a.service$/m);
  assert.not.match(ready, "flotilla-");
  assert.equal((await run(0, "top --once")).match(/^\S+\.(service|timer)/gm), ["a.service", "b.service"]);
  assert.match(await run(0, "snapshot save d/saved"), ": 2 units,");

  const fake = await FakeCluster.start();
  try {
    const [from, to] = fake.machines;
    const units = ["flotilla-backup@web.service", "flotilla-backup@web.timer", "web.service"];
    fake.add("web.service", "[Service]\nExecStart=/bin/app\n");
    fake.routes.set("POST /v1/move", () => ({ machine: to, units }));
    fake.routes.set("GET /v1/rebalance", () => ({ moves: [{ units, from, to, reason: "uneven" }] }));
    fake.routes.set("GET /v1/reboots/plan", () => ({
      machines: [{ machine: from, need: null, groups: [{ units, to }] }],
      obstacle: null,
    }));

    for (const line of ["move web --no-block", "rebalance --dry-run", "machine reboot m1 --dry-run"]) {
      const text = await run(0, `--endpoint ${fake.endpoint} ${line}`);
      assert.equal(text.match(/\S+\.(service|timer)/g), ["web.service"], text);
      assert.match(await run(0, `--endpoint ${fake.endpoint} ${line} --json`), units[1]);
    }
  } finally {
    await fake.stop();
  }
});

test.run();
