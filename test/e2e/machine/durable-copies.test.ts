import { execFileSync } from "node:child_process";
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript } from "../../../src/features/containers/scripts/compose.ts";
import { ownerScript } from "../../../src/features/owners/scripts/hooks.ts";
import { copyCommand } from "../../../src/features/repairs/scripts/copy.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { rigAvailable } from "../../tools/rig/available.ts";

// The scripts of cp, of Compose projects and of owners with real mounts. Each test has a mount namespace, so it leaves none behind.

skipFileIf(rigAvailable() ?? missing("mkfs.xfs", "mkfs.btrfs", "setfacl", "setcap"));
const top = realpathSync(mkdtempSync(`${tmpdir()}/flotilla-`));
test.after(() => rmSync(top, { recursive: true }));

const standIns = `dataset_of() { echo "$TOP/disk"; }
podman() { echo "$TOP/release"; }
eval "\${MEANWHILE:-}"
`;

const env = {
  ...process.env,
  TOP: top,
  RUNTIME_DIRECTORY: `${top}/run/web`,
  OWNER: ownerScript,
  COPY: copyCommand()[2],
  COMPOSE: composeScript().replace(/"\$@"\n$/, (call) => standIns + call),
};

// A copy of a mounted image has only what has reached the device.
const prelude = `mount -t tmpfs none "$TOP"; cd "$TOP"; mkdir -p disk release run/web; echo new >release/file
copy() { sh -ec "$COPY" cp "$@"; }
compose() { sh -c "$COMPOSE" sh "$@"; }
printf %s "$OWNER" >owner.sh
map_owner() { BACKUP_DIRECTORY=$TOP/disk/data sh -e "$TOP/owner.sh" map_owner "$@"; }
cut_power() { cp image cut; umount disk; mv cut image; mount -o loop image disk; }
`;

const shell = (script: string) =>
  execFileSync("unshare", ["--mount", "sh", "-ec", prelude + script], { env, encoding: "utf8" }).trim();

for (const type of ["ext4", "xfs", "btrfs"]) {
  const onDisk = (script: string) =>
    shell(`truncate -s 300M image; mkfs.${type} -q image >/dev/null; mount -o loop image disk; ${script}`);

  test(`${type} keeps what cp has written`, () => {
    const found = onDisk(`echo old >disk/file; sync -f disk
      tar -cC release ./file | copy receive_path "$TOP/disk" file file
      echo unsynced >disk/witness; cut_power; cat disk/file; [ ! -s disk/witness ]
      tar -cC release . | copy receive_path "$TOP/disk" tree directory
      cut_power; cat disk/tree/file`);
    assert.is(found, "new\nnew");
  });

  test(`${type} keeps a project's seeded volumes, owners and shipped files`, () => {
    const found = onDisk(`compose volume "$TOP/disk/volumes/seeded" --image=sha256:1 /
      cut_power; cat disk/volumes/seeded/file
      compose empty_volume "$TOP/disk/directories/own" --image=sha256:1 / 70
      cut_power; stat -c %u disk/directories/own
      merge() { compose merge "$TOP/release" "$TOP/disk/directories/own" "$TOP/disk/record"; }
      merge; echo newer >release/file
      # Another writer commits the journal just before the release's first sync, and then the power fails.
      MEANWHILE='sync() { touch "$TOP/disk/other"; command sync "$TOP/disk/other" .; exit; }' merge
      cut_power; cat disk/directories/own/file
      MEANWHILE= merge; cut_power; cat disk/directories/own/file`);
    assert.is(found, "new\n70\nnew\nnewer");
  });

  test(`${type} keeps a completed change of owners, which spares other users, links' targets and mounts`, () => {
    const found =
      onDisk(`mkdir -p disk/data/mounted; cd disk/data; touch former halfway other; ln -s "$TOP/release/file" link
      chown -h 501:601 former link "$TOP/release/file"; chown 502:601 halfway; chown 70:0 other; cd "$TOP"; sync -f disk
      mount --bind release disk/data/mounted
      map_owner daemon '' '501 502' '601 602'
      umount disk/data/mounted; cut_power; cd disk/data; stat -c %u:%g former halfway link other "$TOP/release/file" | xargs`);
    assert.is(found, "1:1 1:1 1:1 70:0 501:601");
  });

  test(`${type} has the owners changed once for each arrival of data`, () => {
    const [create, copy] =
      type === "btrfs" ? ["btrfs -q subvolume create", "btrfs -q subvolume snapshot"] : ["mkdir", "cp -a"];

    const found = onDisk(`${create} disk/saved; touch disk/saved/file; chown -R 501 disk/saved
      start() { map_owner daemon '' 501 ''; stat -c %u disk/data/file; }
      ${copy} disk/saved disk/data; start
      chown 501 disk/data/file; sync -f disk; cut_power; start
      rm -r disk/data; ${copy} disk/saved disk/data; start`);
    assert.is(found, "1\n501\n1");
  });
}

test("a change of owners keeps set-ID bits and capabilities", () => {
  const found =
    shell(`mkdir disk/data; cd disk/data; echo text | tee set-id 'a b' >/dev/null; chown -R 501:601 .
    chmod 6750 set-id; chmod 755 'a b'; setcap cap_net_bind_service=ep 'a b'
    map_owner daemon '' 501 601; stat -c %u:%g:%a:%s set-id 'a b'; getcap 'a b'`);
  assert.is(found, "1:1:6750:5\n1:1:755:5\na b cap_net_bind_service=ep");
});

test("set-ID bits are kept if cp refuses a descriptor, as that of uutils does", () => {
  const found =
    shell(`mkdir bin disk/data; ln -s /bin/false bin/cp; cd disk/data; touch set-id; chown -R 501:601 .
    chmod 6750 set-id; PATH=$TOP/bin:$PATH; map_owner daemon '' 501 601 2>&1; stat -c %u:%g:%a set-id`);
  assert.match(found, /^(warning: .*set-id.*\n){2}1:1:6750$/);
});

const withTwoUsers = "mkdir disk/data; cd disk/data; touch own other; chown 3:3 other";

test("another user keeps files whose ID the service has on a third machine", () => {
  for (const source of ["1:1", "2:2"]) {
    assert.is(
      shell(
        `${withTwoUsers}; chown ${source} . own; map_owner daemon '' '1 2 3' '1 2 3'; stat -c %u:%g own other`,
      ),
      "1:1\n3:3",
    );
  }
});

test("the next start completes an interrupted change of owners", () => {
  const found =
    shell(`mkdir bin; echo '/bin/chown 1 .; exit 1' >bin/chown; chmod +x bin/chown; ${withTwoUsers}; chown 2 . own
    (PATH=$TOP/bin:$PATH; map_owner daemon '' '2 3' '') 2>&1 | cut -d: -f1
    map_owner daemon '' '2 3' ''; stat -c %u own other`);
  assert.is(found, "restore-owner\n1\n3");
});

test("accounts that have exchanged their IDs keep their files, also after an interruption", () => {
  const start = `map_owner '' '' '' '' 'passwd:daemon:2 passwd:bin:1 group:daemon:2'`;
  for (const calls of [0, 1, 2, 3, 4]) {
    const found = shell(`mkdir bin disk/data; cd disk/data; touch a b c; chown 2:2 . a; chown 1 b; chown 3 c
      echo '/bin/chown "$@"; echo >>"$TOP/calls"; [ $(wc -l <"$TOP/calls") -le ${calls} ]' >"$TOP/bin/chown"; chmod +x "$TOP/bin/chown"
      (PATH=$TOP/bin:$PATH; ${start}) 2>/dev/null || true
      ${start}; ${start}; stat -c %u:%g a b c | xargs`);
    assert.is(found, "1:1 2:0 3:0");
  }
});

const withShared = `mkdir -p disk/shared/sub outside; echo inside >disk/shared/sub/file; echo outside >outside/file
export SWAP='mv "$TOP/disk/shared/sub" "$TOP/disk/shared/former"; ln -s "$TOP/outside" "$TOP/disk/shared/sub"'
pin() { compose pin_mount "$TOP/pins/0" "$TOP/disk/shared" "$TOP/disk/shared/$1" 2>/dev/null || echo refused; }
show() { grep -rhsx 'inside\\|outside' pins/0 || echo nothing; }
`;

for (const source of ["sub", "sub/file"]) {
  test(`the mount of ${source} never shows the target of a link that leaves the shared directory`, () => {
    const before = `eval "$SWAP"; pin ${source}; show`;
    const between = `export MEANWHILE='mount() { eval "$SWAP"; command mount "$@"; }'; pin ${source}; show`;
    const after = `pin ${source}; eval "$SWAP"; show; compose unpin_mounts "$TOP/pins"; [ ! -e pins ]; cat disk/shared/former/file`;
    assert.equal(
      [before, between, after].map((script) => shell(withShared + script)),
      ["refused\nnothing", "refused\nnothing", "inside\ninside"],
    );
  });
}

test("a link within the shared directory is followed", () => {
  assert.is(shell(`${withShared} ln -s sub/file disk/shared/link; pin link; pin link; show`), "inside");
});

test("a link may lead into another mount of its writers, but not onward from there", () => {
  const found = shell(`${withShared} mkdir other; ln -s ../../outside disk/shared/link
    ln -s "$TOP/other/next" disk/shared/chain; ln -s ../outside other/next
    for source in link link/file chain; do
      compose allowing "$TOP/other:$TOP/outside" pin_mount "$TOP/pins/0" "$TOP/disk/shared" "$TOP/disk/shared/$source" 2>/dev/null &&
        show || echo refused
    done`);
  assert.is(found, "outside\noutside\nrefused");
});

test("shipped files inherit the default ACL and the setgid bit of their directory", () => {
  const found =
    shell(`own=$TOP/disk/directories/own; mkdir -p "$own/a b" "$own/plain" "release/a b/new" release/plain/new release/empty
    touch "release/a b/new/file" release/plain/file
    chmod g+s "$own" "$own/a b"; setfacl -dm u:70:rwx "$own"; setfacl -dm u:71:rwx "$own/a b"
    compose merge "$TOP/release" "$own" "$TOP/disk/record"; cd "$own"
    for path in file empty "a b/new" "a b/new/file" plain/file plain/new; do
      echo "$path" $(getfacl -n "$path" | grep -oE '^user:[0-9]+|-s-')
    done`);
  assert.equal(found.split("\n"), [
    "file user:70",
    "empty -s- user:70",
    "a b/new -s- user:71",
    "a b/new/file user:71",
    "plain/file",
    "plain/new",
  ]);
});

test.run();
