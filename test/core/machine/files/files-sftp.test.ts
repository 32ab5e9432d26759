import type { SFTPWrapper } from "ssh2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fileBytesMax } from "../../../../src/core/machine/files/files.ts";
import { sftpFiles } from "../../../../src/core/machine/files/sftp.ts";

/** An SFTP server with files to read; `asked` is how much was made room for at once. */
function serving(files: Readonly<Record<string, Buffer>>, mostAtOnce = 32_768) {
  const asked: number[] = [];
  const eof = Object.assign(new Error("EOF"), { code: 1 });
  const missing = Object.assign(new Error("No such file"), { code: 2 });

  const sftp = {
    open: (path: string, _flags: string, done: (error: Error | undefined, handle: Buffer) => void) =>
      files[path] === undefined ? done(missing, Buffer.alloc(0)) : done(undefined, Buffer.from(path)),
    read: (
      handle: Buffer,
      into: Buffer,
      offset: number,
      length: number,
      position: number,
      done: (error: Error | undefined, count: number) => void,
    ) => {
      asked.push(into.length);
      const rest = files[handle.toString()]?.subarray(position, position + Math.min(length, mostAtOnce));
      if (rest === undefined || rest.length === 0) done(eof, 0);
      else done(undefined, rest.copy(into, offset));
    },
    close: (_handle: Buffer, done: () => void) => done(),
  };

  return { files: sftpFiles(sftp as unknown as SFTPWrapper, "m1"), asked };
}

test("a small file takes little memory: a machine with many units is listed at every connection", async () => {
  const { files, asked } = serving({ "/a": Buffer.from("[Service]\n") });
  assert.equal([...(await files.read(["/a", "/none"]))], [["/a", "[Service]\n"]]);
  assert.ok(Math.max(...asked) <= 65_536, `${Math.max(...asked)} bytes`);
});

test("a long file is read whole, in whatever pieces the server gives", async () => {
  const text = Buffer.from("é".repeat(100_000));
  const { files } = serving({ "/a": text }, 7_001);
  assert.is((await files.read(["/a"])).get("/a"), text.toString());
});

test("a file of the greatest length is read, and one byte more is too much", async () => {
  const { files } = serving({
    "/a": Buffer.alloc(fileBytesMax, 97),
    "/b": Buffer.alloc(fileBytesMax + 1, 97),
  });
  assert.is((await files.read(["/a"])).get("/a")?.length, fileBytesMax);

  const error = await files.read(["/b"]).catch((reason) => reason);
  assert.match(error.message, `larger than ${fileBytesMax} bytes`);
});

/** Writes as ssh2 does: the rest of what is too long for a packet is sent once the first part is answered. */
function writing() {
  const written = new Map<string, Buffer>();
  const closed = new Set<Buffer>();
  const done = (...all: unknown[]) => setImmediate(all.at(-1) as () => void);

  const write = (
    handle: Buffer,
    bytes: Buffer,
    from: number,
    length: number,
    at: number,
    end: () => void,
  ) => {
    if (closed.has(handle)) return;

    const now = Math.min(length, 31_952);
    const before = written.get(handle.toString()) ?? Buffer.alloc(0);
    const whole = Buffer.alloc(Math.max(before.length, at + now));
    before.copy(whole);
    bytes.copy(whole, at, from, from + now);
    written.set(handle.toString(), whole);

    setImmediate(() =>
      now === length ? end() : write(handle, bytes, from + now, length - now, at + now, end),
    );
  };

  const sftp = {
    open: (path: string, ...rest: unknown[]) =>
      (rest.at(-1) as (error: undefined, handle: Buffer) => void)(undefined, Buffer.from(path)),
    write,
    ...{ fchmod: done, ext_openssh_fsync: done, ext_openssh_rename: done },
    close: (handle: Buffer, end: () => void) => {
      closed.add(handle);
      setImmediate(end);
    },
  };

  return { files: sftpFiles(sftp as unknown as SFTPWrapper, "m1"), written };
}

test("a file of any length arrives whole, though all of it is sent before the first answer", async () => {
  const { files, written } = writing();
  for (const length of [0, 1, 31_953, 261_121, 262_144, fileBytesMax]) {
    const text = "0123456789abcdef!".repeat(Math.ceil(length / 17)).slice(0, length);
    const late = new Promise((_, reject) => setTimeout(reject, 2_000, new Error(`${length} bytes hang`)));
    await Promise.race([files.write([{ path: `/${length}`, text }]), late]);
    assert.is((written.get(`/.${length}.new`) ?? "").toString(), text);
  }
});

/** An SFTP server that answers a turn later, and refuses to open more than `handlesMax` files at once. */
function slow(handlesMax: number) {
  const handles = new Set<Buffer>();
  const later = (done: (error?: Error) => void) => void setImmediate(done);
  const sftp = {
    open: (path: string, _flags: string, ...rest: unknown[]) => {
      const done = rest.at(-1) as (error: Error | undefined, handle?: Buffer) => void;
      const handle = Buffer.from(path);
      const isFull = handles.size >= handlesMax;
      if (!isFull) handles.add(handle);
      setImmediate(() => (isFull ? done(new Error("Failure")) : done(undefined, handle)));
    },
    read: (...[, , , , , done]: [Buffer, Buffer, number, number, number, (error: Error) => void]) =>
      later(() => done(Object.assign(new Error("EOF"), { code: 1 }))),
    write: (...all: [Buffer, Buffer, number, number, number, () => void]) => later(all[5]),
    fchmod: (_handle: Buffer, _mode: number, done: () => void) => later(done),
    ext_openssh_fsync: (_handle: Buffer, done: () => void) => later(done),
    ext_openssh_rename: (_from: string, _to: string, done: () => void) => later(done),
    unlink: (_path: string, done: () => void) => later(done),
    close: (handle: Buffer, done: () => void) => {
      handles.delete(handle);
      later(done);
    },
  };

  return sftpFiles(sftp as unknown as SFTPWrapper, "m1");
}

test("a thousand units that each write, read and remove a file of their own open no more than the server lets", async () => {
  const files = slow(64);
  const paths = Array.from({ length: 1_000 }, (_, number) => `/a@${number}.service`);
  const work = paths.flatMap((path) => [
    files.write([{ path, text: "[Service]\n" }]),
    files.read([path]),
    files.remove([path]),
  ]);

  await Promise.all([...work, files.read(paths)]);
});

test("a failure ends its own batch only, and gives its places back", async () => {
  const { files } = serving({ "/a": Buffer.from("a"), "/long": Buffer.alloc(fileBytesMax + 1) });
  const failing = Array.from({ length: 200 }, () => files.read(["/long", "/a"]).catch((error) => error.code));
  assert.equal(new Set(await Promise.all(failing)), new Set(["file-failed"]));
  assert.is((await files.read(["/a"])).size, 1);
});

test("the files of many machines leave the event loop its turns", async () => {
  const machines = Array.from({ length: 50 }, () => serving({ "/a": Buffer.from("a") }));
  const all = Promise.all(machines.map(({ files }) => files.read(["/a"])));
  await new Promise(setImmediate);
  assert.ok(machines.filter(({ asked }) => asked.length > 0).length <= 32);
  assert.ok((await all).every((texts) => texts.get("/a") === "a"));
});

test.run();
