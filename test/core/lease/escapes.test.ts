import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { claimLine, escapeFunctions } from "../../../src/core/lease/claims.ts";

interface Process {
  readonly cgroup: string;
  readonly name?: string;
  /** The target of a writable descriptor. */
  readonly opened?: string;
  readonly mounts?: readonly string[];
}

const hostMounts = [
  "20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw",
  "21 20 0:40 /app/data /srv/app rw shared:2 - btrfs /dev/loop0 rw",
  "22 20 0:50 / /srv/a rw shared:3 - nfs4 nas:/export/a rw",
  "23 20 0:50 / /srv/b rw shared:4 - nfs4 nas:/export/b rw",
  "24 20 0:50 / /srv/all rw - nfs4 nas:/ rw",
];

const container = (...mounts: string[]): Process => ({
  cgroup: `/system.slice/docker-${"a".repeat(64)}.scope`,
  mounts: ["30 29 0:60 / / rw - overlay overlay rw", ...mounts],
});

/** What `ss -HtneB` of iproute2 6.15 prints for sockets that are bound, but do not listen. */
const boundSockets = `timeout() { "\${@:2}"; }
ss() { echo '0 0 0.0.0.0:8080 0.0.0.0:* ino:98 sk:1 cgroup:/ <->'; echo '0 0 *:8081 *:* ino:97 sk:2 cgroup:/ v6only:0 <->'; }`;

/** Searches a directory that imitates /proc, with one process that is younger than the unit. */
function isEscape(claim: string, { cgroup, name = "app", opened, mounts = hostMounts }: Process): boolean {
  const cwd = mkdtempSync(`${tmpdir()}/flotilla-`);
  const files = {
    "gated/app.service": "1",
    "arrived/app.service": "1",
    "app.service.d/zz-flotilla.conf": claimLine(claim),
    "prc/net/udp": "  1: 0100590A:0035 00000000:0000 07 0:0 00:0 0 0 0 99 2",
    "prc/1/mountinfo": hostMounts.join("\n"),
    "prc/7/mountinfo": mounts.join("\n"),
    "prc/7/cgroup": `0::${cgroup}`,
    "prc/7/comm": name,
    "prc/7/stat": `7 (${name}) S${" 5".repeat(20)}`,
    "prc/7/fd/0": "",
  };

  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(`${cwd}/${path}`), { recursive: true });
      writeFileSync(`${cwd}/${path}`, `${text}\n`);
    }

    if (opened) symlinkSync(opened, `${cwd}/prc/7/fd/3`);

    // The script depends on the length of this path.
    const script = `${escapeFunctions().replaceAll("/proc", "./prc")}\n${boundSockets}\nD=. UNITS=. find_escapes app.service`;
    return execFileSync("bash", ["-c", script], { cwd, encoding: "utf8" }).startsWith("app.service 7 ");
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

const dataAt = (parent: number, point: string): string =>
  `32 ${parent} 0:40 /app/data ${point} rw - btrfs /dev/loop0 rw`;

test("a container that was given the data is an escape", () => {
  assert.ok(isEscape("/srv/app", container(dataAt(30, "/srv/app"))));
  const code = "31 30 8:1 /opt/code /srv ro - ext4 /dev/sda1 rw";
  assert.ok(isEscape("/srv/app", container(code, dataAt(31, "/srv/app"))));
  assert.ok(isEscape("/opt/code", container(code.replace(" ro ", " rw "))));
});

test("a container that sees the machine's mounts is an escape only if it writes", () => {
  for (const [root, point] of Object.entries({ "/": "/host/srv/app", "/srv": "/host/app" })) {
    const monitor = container(`31 30 8:1 ${root} /host ro - ext4 /dev/sda1 rw`, dataAt(31, point));
    assert.not.ok(isEscape("/srv/app", monitor));
    assert.ok(isEscape("/srv/app", { ...monitor, opened: `${point}/db` }));
  }
});

test("a service whose name begins with docker is no escape", () => {
  assert.not.ok(isEscape("/srv/app", { cgroup: "/system.slice/docker-registry.service" }));
});

test("the directories of one NFS export are distinct", () => {
  const writes = (opened: string): boolean => isEscape("/srv/a", { cgroup: "/other.service", opened });
  assert.equal(["/srv/a/x", "/srv/b/x", "/srv/all/export/a/x"].map(writes), [true, false, true]);

  const mounts = (path: string): boolean =>
    isEscape("/srv/a/db", container(`31 30 0:50 / /data rw - nfs4 :/export/${path} rw`));

  assert.equal(["a/db", "b"].map(mounts), [true, false]);
});

test("Podman's DNS server and the machine's own Quadlet containers may have the port", () => {
  const listens = (cgroup: string, name: string): boolean =>
    isEscape("53/udp", { cgroup, name, opened: "socket:[99]" });

  assert.equal(
    [
      listens("/system.slice/run-r1.scope", "dnsmasq"),
      listens("/system.slice/run-r1.scope", "aardvark-dns"),
      listens("/system.slice/dns.service/runtime", "conmon"),
      listens("/system.slice/dns.service/libpod-payload-a", "dnsmasq"),
    ],
    [true, false, false, false],
  );
});

test("the port that Podman 6 reserves without listening is an escape", () => {
  const reserves = (claim: string, inode: number, cgroup = "/machine.slice/libpod-conmon-a.scope"): boolean =>
    isEscape(claim, { cgroup, name: "conmon", opened: `socket:[${inode}]` });

  assert.equal([reserves("8080/tcp", 98), reserves("8081/tcp", 97)], [true, true]);
  assert.equal([reserves("8080/tcp", 97), reserves("8080/udp", 98)], [false, false]);
  assert.not.ok(reserves("8080/tcp", 98, "/system.slice/web.service/runtime"));
});

test.run();
