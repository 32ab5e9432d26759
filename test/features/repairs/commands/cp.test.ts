import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster, machines } from "../../../cli/fake-cluster.ts";
import { buildClient, runClient } from "../../../cli/flotillactl.ts";
import { missing, testUnless } from "../../../needs.ts";

// The whole client. In the place of ssh and sudo, stand-ins run the command on this host, where it reads set-aside data.

const root = mkdtempSync(`${tmpdir()}/flotilla-cp-`);
const shell = (script: string) => execFileSync("sh", ["-ec", script], { cwd: root, encoding: "utf8" }).trim();
shell("mkdir -p bin saved/dir; echo saved >saved/dir/file");
writeFileSync(
  `${root}/bin/ssh`,
  '#!/bin/sh\n[ "$1" != -G ] || exit 0\nfor last; do :; done\nexec sh -c "$last"\n',
  { mode: 0o755 },
);
writeFileSync(`${root}/bin/sudo`, '#!/bin/sh\nshift\nexec "$@"\n', { mode: 0o755 });

const [client, cluster] = await Promise.all([buildClient(), FakeCluster.start()]);
const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
cluster.machines = [{ ...machines[0], address: "127.0.0.1", hostKey }];
const directories = [{ machine: machines[0], path: `${root}/saved`, role: "set-aside", isFound: true }];
cluster.routes.set("GET /v1/datasets", () => ({ datasets: [{ directories, unchecked: [] }] }));
test.before.each(() => shell("rm -rf to; mkdir to"));

test.after(async () => {
  await cluster.stop();
  await client.remove();
  rmSync(root, { recursive: true });
});

async function copyOut(path: string, target = "to", expectedCode = 0) {
  const rest = path.replace(/\/\.?$/, "");
  cluster.routes.set("GET /v1/units/web.service/saved-path", () => ({ dataset: "web.service", rest }));

  const { exitCode, stderr } = await runClient(
    client.file,
    ["cp", "--from", "set-aside", `web:${path}`, `${root}/${target}`],
    {
      endpoint: cluster.endpoint,
      env: { HOME: root, PATH: `${root}/bin:${process.env["PATH"]}` },
    },
  );
  assert.is(exitCode, expectedCode, stderr);
  return stderr;
}

for (const [path, expected] of Object.entries({ "/dir/": "to/dir/file", "/dir/.": "to/file" })) {
  test(`a copy of ${path} gives ${expected}`, async () => {
    await copyOut(path);
    assert.is(shell("find to -type f"), expected);
  });
}

testUnless(missing("sqlite3"))(
  "cp does not separate a SQLite database from its logs, and the guide's recipe keeps every row",
  async () => {
    shell(`mkdir live; sqlite3 live/app.db 'PRAGMA journal_mode=WAL' 'CREATE TABLE t(n)' 'PRAGMA wal_checkpoint' \
    'INSERT INTO t VALUES (1), (2)' '.system cp -R live saved/data'`);

    const rows = () => shell("sqlite3 to/app.db 'PRAGMA integrity_check' 'SELECT count(*) FROM t'");
    assert.match(await copyOut("/data/app.db", "to", 1), "app.db-wal would be left out");
    assert.is(shell("ls -A to"), "");

    shell("echo stale >to/app.db-journal");
    assert.match(await copyOut("/data/.", "to", 1), "app.db-journal would remain");
    assert.is(shell("ls -A to"), "app.db-journal");

    shell("rm to/*");
    assert.not.match(await copyOut("/data", "to/saved"), "Warning");

    shell(`cd to; ${readFileSync("docs/guides/troubleshooting.md", "utf8").match(/^sqlite3 .*/m)[0]}`);
    assert.equal([shell("ls to"), rows()], ["app.db\nsaved", "ok\n2"]);
  },
);

test.run();
