import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { PIECE_BYTES } from "../../../src/features/artifacts/scripts/store.ts";
import { scratchStore } from "./local-store.ts";

const test = suite("artifact store");
const hashOf = (bytes) => createHash("sha256").update(bytes).digest("hex");

const codeOf = (promise) =>
  promise.then(
    () => "accepted",
    ({ code }) => code,
  );

test.before.each((context) => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-artifacts-"));
  const store = scratchStore(`${directory}/store`);

  const put = async (bytes, isArchive = false) => {
    const hash = hashOf(bytes);
    for (let offset = 0; offset < bytes.length; offset += PIECE_BYTES) {
      await store.write(hash, bytes.length, offset, bytes.subarray(offset, offset + PIECE_BYTES));
    }

    await store.install({ hash, name: "app", isArchive });
    return `${directory}/store/${hash}/app`;
  };

  const pack = (script) =>
    execFileSync("sh", ["-ec", `cd "$(mktemp -d -p .)"; ${script}`], { cwd: directory, stdio: "pipe" });

  Object.assign(context, { directory, store, put, pack });
});

test.after.each(({ directory }) => rmSync(directory, { recursive: true }));

test("a file arrives in pieces, is executable, and can be read and removed", async ({ store, put }) => {
  const bytes = randomBytes(PIECE_BYTES + 5);
  const [path, hash] = [await put(bytes), hashOf(bytes)];
  assert.equal([hashOf(readFileSync(path)), statSync(path).mode & 0o777], [hash, 0o755]);
  assert.equal([...(await store.list())], [[hash, { size: bytes.length, names: ["app"] }]]);
  assert.is(hashOf(await buffer(store.read(hash, bytes.length))), hash);

  await store.remove(hash);
  assert.is((await store.list()).size, 0);
});

test("only root can read a file that is not installed", async ({ directory, store }) => {
  const [bytes, hash] = [Buffer.from("ab"), hashOf("ab")];
  const accessOfOthers = (file) => statSync(`${directory}/store/${hash}/${file}`).mode & 0o077;
  await store.write(hash, 2, 0, bytes.subarray(0, 1));
  assert.is(accessOfOthers(".part"), 0);

  await store.write(hash, 2, 1, bytes.subarray(1));
  assert.is(accessOfOthers(".file"), 0);
});

test("only root can enter the files of a Compose project", async ({ directory, store, pack }) => {
  for (const [time, mode] of [
    [1e9, 0o700],
    [2e9, 0o755],
  ]) {
    const bytes = pack(`echo key >settings; tar -c --mtime=@${time} settings`);
    const hash = hashOf(bytes);
    const path = `${directory}/store/${hash}`;
    await store.write(hash, bytes.length, 0, bytes);
    await store.install({ hash, name: "shop-web.files", isArchive: true });
    assert.is(statSync(path).mode & 0o777, mode);

    // As an earlier release left it.
    chmodSync(path, 0o755);
    await store.list();
    assert.is(statSync(path).mode & 0o777, mode);
  }
});

test("a piece without newlines is read whole, and a short piece is an error", async ({ store, put }) => {
  const bytes = Buffer.concat([Buffer.from("\n"), Buffer.alloc(PIECE_BYTES)]);
  await put(bytes);
  assert.is((await buffer(store.read(hashOf(bytes), bytes.length))).length, bytes.length);
  assert.is(await codeOf(buffer(store.read(hashOf(bytes), bytes.length + 1))), "artifact-failed");
});

test("several clients can upload the same file at once", async ({ put }) => {
  const bytes = randomBytes(PIECE_BYTES);
  const [path] = await Promise.all(Array.from({ length: 6 }, () => put(bytes)));
  assert.is(hashOf(readFileSync(path)), hashOf(bytes));
});

test("an archive is unpacked without setuid bits", async ({ put, pack }) => {
  const path = await put(pack("echo hi >run; chmod 4700 run; ln -s /etc/hosts link; tar -cz ."), true);
  assert.equal([readFileSync(`${path}/run`, "utf8"), statSync(`${path}/run`).mode & 0o7777], ["hi\n", 0o755]);
});

test("a wrong checksum and a lack of space are refused", async ({ store }) => {
  const hash = hashOf("right");
  assert.is(await codeOf(store.write(hash, 5, 0, Buffer.from("wrong"))), "artifact-checksum");
  assert.is(await codeOf(store.write(hash, 2 ** 50, 0, Buffer.from("large"))), "artifact-no-space");
  assert.is((await store.list()).get(hash).size, undefined);
});

test("a program for another processor is refused", async ({ put }) => {
  const program = readFileSync("/bin/true");
  await put(program);
  program.writeUInt16LE(22, 18);
  assert.match(await put(program).catch(({ message }) => message), /built for s390x/);
});

test("an archive that would write outside its directory is refused", async ({ put, pack, directory }) => {
  const outside = `${directory}/outside`;
  for (const script of [
    `touch a; tar -cP --transform 's|a|${outside}|' a`,
    "touch a; tar -cP --transform 's|a|../../../outside|' a",
    `ln -s ${directory} link; touch a; tar -c --transform 's|^a$|link/outside|' link a`,
    "mkfifo pipe; tar -c pipe",
  ]) {
    assert.is(await codeOf(put(pack(script), true)), "artifact-unsafe", script);
    assert.not(existsSync(outside), script);
  }

  assert.is(await codeOf(put(randomBytes(2_000), true)), "artifact-invalid");
});

test("unpacking starts no process for each file", async ({ directory, put, pack }) => {
  const archive = pack("for n in $(seq 50); do seq 20 $((n + 30)) >$n; done; chmod +x *; tar -c .");
  mkdirSync(`${directory}/bin`);

  for (const name of ["od", "head"]) {
    writeFileSync(
      `${directory}/bin/${name}`,
      `#!/bin/sh\necho >>${directory}/calls; exec /usr/bin/${name} "$@"`,
      { mode: 0o755 },
    );
  }

  const { PATH } = process.env;
  process.env.PATH = `${directory}/bin:${PATH}`;
  await put(archive, true).finally(() => Object.assign(process.env, { PATH }));
  assert.ok(statSync(`${directory}/calls`).size < 10);
});

test("a missing decompressor is named", async ({ directory, put, pack }) => {
  const script =
    "for name in nice bash mkdir stat dd flock truncate sha256sum chmod dirname sync mv rm tar od tr grep; do ln -s $(command -v $name) ../bin; done";

  const archive = pack(String.raw`mkdir ../bin; ${script}; printf '\050\265\057\375'; seq 200`);
  const { PATH } = process.env;
  process.env.PATH = `${directory}/bin`;

  const refusal = await put(archive, true)
    .catch((error) => error)
    .finally(() => Object.assign(process.env, { PATH }));
  assert.equal([refusal.code, /requires zstd/.test(refusal.message)], ["artifact-no-decompressor", true]);
});

test.run();
