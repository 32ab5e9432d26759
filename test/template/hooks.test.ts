import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../src/features/datasets/scripts/program.ts";
import { parseToml } from "../../src/util/toml.ts";

// What distributions differ in, with programs that stand in for theirs; e2e/backups/backup-hooks.test.ts has Debian's own.

const directory = mkdtempSync(join(tmpdir(), "flotilla-hooks-"));
test.after(() => rmSync(directory, { recursive: true }));

/** Runs a part of a hook as its service does, where `redis-cli` is the one of redis 6.0: it knows no -e, and errors end it with 0. */
function run(hook: string, part: "before" | "after", answer: string) {
  const program = `#!/bin/sh
case $1 in -*) echo "Unrecognized option or bad number of args for: '$1'" >&2; exit 1;; esac
echo "$*" >>"$0.log"
case $1 in INFO) echo "aof_rewrite_in_progress:0"; echo "last_bgsave_status:ok";; *) echo "${answer}";; esac
`;

  writeFileSync(join(directory, "redis-cli"), program);
  chmodSync(join(directory, "redis-cli"), 0o755);

  const text = readFileSync(new URL(`../../templates/hooks/${hook}.toml`, import.meta.url), "utf8");
  const env = { PATH: `${directory}:${process.env["PATH"]}`, BACKUP_DIRECTORY: directory };
  const { kind } = parseToml(text);

  return spawnSync("sh", ["-euc", programText("save", kind), "sh", "hook", kind, part], {
    env,
    encoding: "utf8",
  });
}

test("the hooks for redis need no newer redis-cli than that of 6.0, and notice when it is refused", () => {
  for (const [hook, part, answer] of [
    ["redis-aof", "before", "OK"],
    ["redis-aof", "after", "OK"],
    ["redis-bgsave", "before", "Background saving started"],
  ] as const) {
    const good = run(hook, part, answer);
    assert.equal([good.status, good.stderr], [0, ""], `${hook} ${part}`);
    assert.is.not(run(hook, part, "NOAUTH Authentication required.").status, 0, `${hook} ${part}`);
  }
});

test("mariadbd is found where RHEL has it", () => {
  writeFileSync(join(directory, "mariadbd"), '#!/bin/sh\necho "$PATH"\n', { mode: 0o755 });
  const options = { cwd: directory, env: { PATH: `${directory}:${process.env["PATH"]}` }, encoding: "utf8" };
  const { stdout } = spawnSync(
    "sh",
    ["-euc", programText("restore", "mariadb"), "sh", "mariadb_run"],
    options,
  );
  assert.ok(stdout.trim().split(":").includes("/usr/libexec"));
});

test("MariaDB's start names the AppArmor rule that it lacks", () => {
  const program = programText("mariadb-start").replace(
    /\/sys\/kernel\/security\/apparmor|\/etc\/apparmor.d\/local/g,
    directory,
  );

  const startWith = (mode: string, rules = "") => {
    writeFileSync(join(directory, "profiles"), `mariadbd (${mode})\n`);
    writeFileSync(join(directory, "mariadbd"), rules);

    const script = program.replace(/.*$/, 'create() { :; }; prepare "$1"');
    return spawnSync("sh", ["-ec", script, "sh", `${directory}/db`], { encoding: "utf8" }).stderr;
  };

  const [, rule] = /add the line '(.*)' to/.exec(startWith("enforce"));
  assert.match(rule, '/db/{,**}" rwk,');
  assert.equal([startWith("enforce", rule), startWith("complain")], ["", ""]);
});

test.run();
