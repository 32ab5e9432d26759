import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { btrfsScript } from "../../../../src/features/datasets/scripts/program.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";
import { missing, testUnless } from "../../../needs.ts";

const here = mkdtempSync(`${tmpdir()}/replication-`);
test.after(() => rmSync(here, { recursive: true }));
const write = (name, text) => writeFileSync(`${here}/${name}`, text, { mode: 0o755 });

testUnless(missing("fish"))("btrfs replication reads a standby whose login is a noisy fish", () => {
  const snapshot = "1_1_1_20260101T000000_abc_m1";
  mkdirSync(`${here}/data.copies/${snapshot}/data`, { recursive: true });
  write(`data.copies/${snapshot}/data/file`, "kept");
  write("btrfs-copy.sh", btrfsScript());
  write("replica-access.sh", shellScript("features/datasets/scripts/replica-access.sh"));
  write("key.grant", `${here}/data\n\n`);
  write("btrfs", "#!/bin/sh\n");
  write("stat", "#!/bin/sh\ncase $2 in -c) echo btrfs ;; %i) echo 256 ;; *) echo 0 ;; esac");

  write(
    "ssh",
    `#!/bin/sh
    until [ "$1" = root@standby ]; do shift; done; shift
    printf Welcome
    export SSH_ORIGINAL_COMMAND="$*"
    [ -z "$BACKUP_RESTRICTED" ] || set -- 'bash ${here}/replica-access.sh key "$SSH_ORIGINAL_COMMAND"'
    exec fish --no-config -c "$*"`,
  );

  for (const restricted of ["yes", ""]) {
    const env = {
      ...{ PATH: `${here}:${process.env.PATH}`, HOME: here, BACKUP_DIRECTORY: `${here}/data` },
      ...{ BACKUP_COPY: "1", BACKUP_KEY: "key", BACKUP_HOST: "-p 22 root@standby", BACKUP_HOST_KEY: "key" },
      BACKUP_RESTRICTED: restricted,
    };

    const into = `${here}/into${restricted}`;
    const script = 'bash "$0/btrfs-copy.sh" fetch abc "$1" && cat "$1$0/data/file"';
    const { stdout, stderr } = spawnSync("sh", ["-c", script, here, into], { env, encoding: "utf8" });
    assert.is(stdout, "kept", stderr);
  }
});

test.run();
