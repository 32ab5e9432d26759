import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { pullImage } from "../../../src/features/containers/scripts/image.ts";
import { localStore } from "../artifacts/local-store.ts";
import { hashOf } from "./generated.ts";

// test/e2e/units/images.test.ts runs the real Podman.

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(directory, { recursive: true }));
process.env["PATH"] = `${directory}:${process.env["PATH"]}`;
process.env["XDG_RUNTIME_DIR"] = directory;
const [id, former] = [hashOf("1"), hashOf("2")];

/** Pulls with a Podman that knows only fully qualified names, and whose `podman images` prints `listing`. */
async function pull(reference: string, listing = "", credentials?: string) {
  const script = `#!/bin/sh
echo "$*" >>${directory}/calls
case $* in
  "image exists"*) exit 1 ;;
  images*) echo '${listing}' ;;
  pull*down.test*) printf 'Retrying\\nError: pinging container registry down.test:\\n\\tconnection refused\\n' >&2; exit 125 ;;
  pull*docker.io/*) echo ${id} ;;
  pull*) echo 'Error: short-name "x" did not resolve to an alias' >&2; exit 125 ;;
  *RepoTags*) echo docker.io/library/redis:7 ;;
  *RootFS*) echo sha256:${hashOf("a")} ;;
  info*) echo ${directory} ;;
esac
`;

  writeFileSync(join(directory, "podman"), script, { mode: 0o755 });
  writeFileSync(join(directory, "calls"), "");

  const result = await pullImage(
    localStore(join(directory, "store")),
    { reference, platform: undefined },
    credentials,
  );

  return { result, calls: readFileSync(join(directory, "calls"), "utf8") };
}

test("a short name that Podman cannot resolve means Docker Hub, and the credentials leave no trace", async () => {
  const { result, calls } = await pull("redis:7", "", '{"auths":{"a":{"auth":"sesame"}}}');
  assert.equal(result, { id, layers: [hashOf("a")] });
  assert.match(
    calls,
    /^pull .* -- redis:7\nimages .*\npull .*--authfile \S+ -- docker.io\/library\/redis:7$/m,
  );
  assert.not.match(calls, "sesame");
  assert.equal(readdirSync(directory).sort(), ["calls", "flotilla-pulls", "podman", "store"]);
});

test("a pull leaves the machine's tags as they were, and claims only an image that is new there", async () => {
  const claim = `tag sha256:${id} localhost/flotilla:${id}`;
  const moved = await pull("redis:7", `sha256:${former} docker.io/library/redis:7`);
  assert.match(moved.calls, `tag sha256:${former} docker.io/library/redis:7`);
  assert.match(moved.calls, claim);
  assert.not.match((await pull("redis:7", `sha256:${id} docker.io/library/redis:7`)).calls, /^(un)?tag /m);
});

test("a failed pull has Podman's whole message", async () => {
  assert.equal((await pull("down.test/a")).result, {
    message: "pinging container registry down.test: connection refused",
    isUnreachable: true,
    isOnMachine: false,
  });
});

test.run();
