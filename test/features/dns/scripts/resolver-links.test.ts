import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { linkScript } from "../../../../src/features/dns/scripts.ts";

/** Says and sets what the files `dns`, `domain` and `default-route` hold: a line for each link. */
const resolvectl = `#!/bin/bash
cd "\${0%/*}" || exit
[ "$1" != --no-pager ] || shift
if [ $# -eq 1 ]; then echo "Global: 192.0.2.1"; cat "$1"; exit; fi
what=$1 link=$2; shift 2
sed -i "s/^\\(Link $link ([^)]*):\\).*/\\1\${*:+ $*}/" "$what"
`;

const directory = mkdtempSync(join(tmpdir(), "flotilla-links-"));
test.after(() => rmSync(directory, { recursive: true }));
writeFileSync(join(directory, "resolvectl"), resolvectl, { mode: 0o755 });

const write = (what: string, ...lines: string[]) =>
  writeFileSync(join(directory, what), lines.map((line) => `${line}\n`).join(""));

/** The domains of links once the script has run. */
function settle(isKept = true): string[] {
  const env = { PATH: `${directory}:${process.env["PATH"]}` };
  execFileSync("bash", ["-c", linkScript, "links", isKept ? "yes" : "no"], { env, stdio: "ignore" });
  return readFileSync(join(directory, "domain"), "utf8").trimEnd().split("\n");
}

const ours = "~. ~by.flotilla.invalid";

test("links that serve every name are asked alone, until they are let go", () => {
  write("dns", "Link 2 (eth0): 192.0.2.53", "Link 3 (wg0): 10.0.0.1", "Link 4 (br0):");
  write("default-route", "Link 2 (eth0): yes", "Link 3 (wg0): no", "Link 4 (br0): yes");
  write("domain", "Link 2 (eth0): lan example.org", "Link 3 (wg0): ~corp", "Link 4 (br0):");

  const kept = [`Link 2 (eth0): lan example.org ${ours}`, "Link 3 (wg0): ~corp", "Link 4 (br0):"];
  assert.equal(settle(), kept);
  assert.equal(settle(), kept);
  assert.equal(settle(false), ["Link 2 (eth0): lan example.org", "Link 3 (wg0): ~corp", "Link 4 (br0):"]);
});

test("a VPN that takes every name is asked alone", () => {
  write("dns", "Link 2 (eth0): 192.0.2.53", "Link 3 (tun0): 10.0.0.1");
  write("default-route", "Link 2 (eth0): yes", "Link 3 (tun0): yes");
  write("domain", `Link 2 (eth0): ${ours}`, "Link 3 (tun0): corp ~.");
  assert.equal(settle(), ["Link 2 (eth0):", "Link 3 (tun0): corp ~."]);

  write("domain", "Link 2 (eth0):", "Link 3 (tun0): ~corp");
  write("default-route", "Link 2 (eth0): yes", "Link 3 (tun0): no");
  assert.equal(settle(), [`Link 2 (eth0): ${ours}`, "Link 3 (tun0): ~corp"]);
});

test.run();
