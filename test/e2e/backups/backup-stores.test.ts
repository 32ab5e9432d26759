import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keep, openKeeping, password, saver } from "../fixtures/keeping.ts";

// A service saved to stores of several kinds. m2 is the store: restic's rest protocol as rclone serves it, and sftp as sshd does.

const { complaint, directory, expect, m1, serve, store, useStore } = await openKeeping(import.meta.url);

/** Saves it, and brings it back in a scratch directory. */
async function roundTrip(): Promise<void> {
  await expect("backup", "init", keep);
  await expect("backup", "run", keep);
  assert.match(await expect("backup", "verify", keep), "restored 1 files");
}

test("a directory that every machine has", async () => {
  await useStore([], "repository=/srv/nas/keep");
  await roundTrip();
});

test("a rest server, whose password is in the secret file alone", async () => {
  await store.exec("mkdir", "/var/store");
  await serve("rest", 8000, "/var/store", "--user", "keep", "--pass", "to-the-store");

  const repository = `RESTIC_REPOSITORY=rest:http://keep:to-the-store@${store.address}:8000/keep`;
  await useStore([repository]);
  await roundTrip();

  const file = `/run/flotilla-files/${saver}/restic.env`;
  assert.is((await m1.exec("stat", "-c", "%a %U", file)).trim(), "600 root");

  const shown = [
    await expect("cat", saver),
    await expect("events", "--json"),
    await m1.exec("systemctl", "show", saver),
    await m1.exec("journalctl", "--no-pager", "--output=verbose"),
  ];

  for (const secret of ["to-the-store", password]) {
    assert.not.ok(
      shown.some((text) => text.includes(secret)),
      secret,
    );
  }

  await useStore([repository.replace("to-the-store", "wrong")]);
  assert.match(await complaint("list", keep), "storage backend denied access");
});

test("sftp, with a key that comes with the unit", async () => {
  await m1.exec("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/of-the-store");
  writeFileSync(`${directory}/id_store`, await m1.exec("cat", "/root/of-the-store"));
  writeFileSync(`${directory}/known_hosts`, `${store.address} ${store.hostKey}\n`);

  const key = await m1.exec("cat", "/root/of-the-store.pub");
  await store.exec(
    "sh",
    "-ec",
    'mkdir -p ~ops/.ssh; echo "$0" >>~ops/.ssh/authorized_keys; chown -R ops ~ops/.ssh',
    key.trim(),
  );

  const files = ["files=id_store", "files=known_hosts"];
  const ssh =
    "ssh -i $BACKUP_FILES/id_store -o UserKnownHostsFile=$BACKUP_FILES/known_hosts -o BatchMode=yes";

  const how = `options=sftp.command=${ssh} ops@${store.address} -s sftp`;
  await useStore([], "repository=sftp:store:keep", how, ...files);
  await roundTrip();
  writeFileSync(`${directory}/known_hosts`, `${store.address} ${m1.hostKey}\n`);
  await useStore([], "repository=sftp:store:keep", how, ...files);

  // restic may end before it has passed on what ssh said.
  assert.match(await complaint("list", keep), /storage backend denied access|repository is unreachable/);
});

test("rclone's stores, configured by the secret file", async () => {
  await useStore(["RCLONE_CONFIG_FAR_TYPE=local", "RESTIC_REPOSITORY=rclone:far:/srv/nas/rclone"]);
  await roundTrip();
});

test.run();
