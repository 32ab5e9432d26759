import "../../../features.ts";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import {
  type MountCheck,
  mountCheckOf,
  mountCheckScript,
  parseMountCheck,
} from "../../../../src/features/volumes/scripts/mount-check.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-mounts-"));
test.after(() => rmSync(root, { recursive: true }));

const checkOf = (text: string, marked?: string) =>
  mountCheckOf(parseUnit("mnt-x.mount", `[Mount]\nWhere=/mnt/x\n${text}\n`), marked)!;

/** What the machine of this test says of a mount. */
async function problemOf(more: Partial<MountCheck>): Promise<string | undefined> {
  const check = { ...checkOf("What=tmpfs\nType=tmpfs"), where: join(root, "at"), ...more };
  const { where, isShared, source, helper, server, port } = check;
  const words = [where, isShared ? "yes" : "no", source, helper, server, port];
  const argv = ["-c", mountCheckScript, "look", ...words, ...words, "--"];
  const { stdout } = await promisify(execFile)("bash", argv);

  return parseMountCheck(stdout, [check, check]).problems.get("mnt-x.mount");
}

test("what has to be there follows from the unit", () => {
  const of = (text: string, marked?: string) => {
    const { source, helper, server, port } = checkOf(text, marked);
    return [source, helper, server, port].join(" ").trim();
  };

  assert.is(of("What=/dev/sdb"), "/dev/sdb");
  assert.is(of("What=UUID=ab-cd"), "/dev/disk/by-uuid/ab-cd");
  assert.is(of("What=/srv/x\nOptions=bind", "/srv/x/.mark"), "/srv/x/.mark");
  assert.is(of("What=/srv/%H\nOptions=bind"), "");
  assert.is(of("What=nas:/data\nType=nfs\nOptions=soft,port=2050"), "nfs nas 2050");
  assert.is(of("What=[2001:db8::1]:/data\nType=nfs4"), "nfs4 2001:db8::1 2049");
  assert.is(of("What=//nas/data\nType=cifs"), "cifs nas 445");
  assert.is(of("What=/run/flotilla-volumes/db\n[X-Flotilla]\nDriver=loop\nVolume=db"), "");
});

test("a machine says what is wrong with a mount, and changes nothing", async () => {
  assert.is(await problemOf({}), undefined);
  assert.is(await problemOf({ source: root }), undefined);
  assert.is(await problemOf({ source: `${root}/none` }), `${root}/none is missing`);
  assert.is(await problemOf({ where: "/proc" }), "another file system is already mounted at /proc");
  assert.is(await problemOf({ where: "/proc", isShared: true }), undefined);
  assert.is(await problemOf({ helper: "nosuchfs" }), "mount.nosuchfs is not installed");

  writeFileSync(join(root, "file"), "");
  assert.is(await problemOf({ where: `${root}/file` }), `${root}/file is not a directory`);
});

test("a server has to accept connections", async () => {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen(0, "127.0.0.1"), "listening");

  const port = String((server.address() as AddressInfo).port);
  assert.is(await problemOf({ server: "127.0.0.1", port }), undefined);

  await new Promise((resolve) => server.close(resolve));
  assert.is(await problemOf({ server: "127.0.0.1", port }), `127.0.0.1 is not reachable on port ${port}`);
});

test("systemd's times tell how long a start took", () => {
  const text = `InactiveExitTimestampMonotonic=5000000
ActiveEnterTimestampMonotonic=6500000
Id=a.service

InactiveExitTimestampMonotonic=0
ActiveEnterTimestampMonotonic=0
Id=b.service
`;
  assert.equal([...parseMountCheck(text, []).startMs], [["a.service", 1_500]]);
});

test.run();
