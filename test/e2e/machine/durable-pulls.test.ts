import "../../features.ts";
import { execFile, execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { composeScript } from "../../../src/features/containers/scripts/compose.ts";
import { pullImage } from "../../../src/features/containers/scripts/image.ts";
import { localStore } from "../../features/artifacts/local-store.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { openScratchDisk } from "../fixtures/scratch-disk.ts";

// The host's Podman pulls from a minimal registry onto a disk that loses its power.

skipFileIf(missing("podman"));
const { root, outside, cutPower } = openScratchDisk();
const storage = `${root}/storage`;
const shell = (script: string): Buffer => execFileSync("sh", ["-ec", script], { cwd: outside });

const blobs = new Map<string, Buffer | string>();

function addBlob(type: string, content: Buffer | string) {
  const digest = `sha256:${createHash("sha256").update(content).digest("hex")}`;
  blobs.set(digest, content);
  return { mediaType: `application/vnd.oci.image.${type}`, digest, size: content.length };
}

const layer = addBlob("layer.v1.tar", shell("printf whole >file; tar -c file"));

const config = addBlob(
  "config.v1+json",
  JSON.stringify({ os: "linux", rootfs: { type: "layers", diff_ids: [layer.digest] } }),
);

blobs.set("latest", JSON.stringify({ schemaVersion: 2, config, layers: [layer] }));

const server = createServer(({ url = "" }, response) =>
  response
    .setHeader("Content-Type", "application/vnd.oci.image.manifest.v1+json")
    .end(blobs.get(url.split("/").at(-1))),
);

await once(server.listen(0, "127.0.0.1").unref(), "listening");
const registry = `127.0.0.1:${server.address().port}`;
const reference = `${registry}/app:latest`;

const podman = String(shell("command -v podman")).trim();
const options = `--root ${storage} --runroot ${outside}/run --tmpdir ${outside}/run --storage-driver overlay --storage-opt overlay.skip_mount_home=true`;

// With the file `interrupt`, the calling shell gets no further than the pull.
const wrapper = `#!/bin/sh
${podman} ${options} "$@" || exit
if [ "$1" = pull ] && rm ${outside}/interrupt 2>/dev/null; then kill -KILL $PPID; fi`;

writeFileSync(`${outside}/podman`, wrapper, { mode: 0o755 });
writeFileSync(`${outside}/registries.conf`, `[[registry]]\nlocation="${registry}"\ninsecure=true\n`);
process.env["CONTAINERS_REGISTRIES_CONF"] = `${outside}/registries.conf`;
process.env["PATH"] = `${outside}:${process.env["PATH"]}`;

function reboot(): void {
  // Any program's fsync commits the journal, and with it Podman's records.
  shell(`dd if=/dev/zero of=${storage}/other count=1 conv=fsync status=none`);
  cutPower();

  // The host keeps its boot ID.
  shell(`rm -rf run; find ${storage} -name 'pending-*' -exec mv {} {}0 ';'`);
}

const contents = (): string => String(shell(`cat ${storage}/overlay/*/diff/file`));
test.before.each(() => void shell(`rm -rf run ${storage}; sync -f ${root}`));

const pulls = {
  cluster: () => pullImage(localStore(`${root}/store`), { reference, platform: undefined }, undefined),
  Compose: () => promisify(execFile)("sh", ["-c", composeScript(), "sh", "fetch", reference]),
};

for (const [name, pull] of Object.entries(pulls)) {
  for (const left of ["an image", "a nameless image", "only layers"]) {
    test(`a ${name} pull repairs an interrupted one that left ${left}, and lasts`, async () => {
      shell("touch interrupt");
      await Promise.allSettled([pull()]);
      reboot();
      assert.is(contents(), "", "the cut damages the layer");

      if (left === "a nameless image") shell(`podman untag ${reference}`);
      if (left === "only layers") shell(`rm -r ${storage}/overlay-images/*`);
      await pull();
      reboot();
      assert.is(contents(), "whole");
      assert.is(String(shell(`ls ${storage}/flotilla-pulls`)), "");
    });
  }
}

test.run();
