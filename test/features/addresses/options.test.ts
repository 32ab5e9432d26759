import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isPart, parseUnit } from "../../../src/core/unit/unit.ts";
import { parseAddress } from "../../../src/features/addresses/options.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const service = (lines: string, name = "app.service", more = "") =>
  parseUnit(name, `[Service]\nExecStart=/bin/app\n${more}[X-Flotilla]\n${lines}\n`);

test("an address has its shortest form, the length of its network and perhaps a card", () => {
  for (const [text, ...expected] of [
    ["192.0.2.50/24", "192.0.2.50", 24, undefined],
    ["192.0.2.50", "192.0.2.50", 32, undefined],
    ["2001:DB8:0:0::50/64 eth1.7", "2001:db8::50", 64, "eth1.7"],
    ["2001:db8::50", "2001:db8::50", 128, undefined],
  ] as const) {
    const { ip, prefixLength, card } = parseAddress(text) ?? {};
    assert.equal([ip, prefixLength, card], expected, text);
  }
});

test("what no host can have as its address is refused, with its line", () => {
  const unfit = [
    ...[
      "192.0.2",
      "192.0.2.256",
      "0xc0000232",
      "192.0.2.50/33",
      "192.0.2.50/0",
      "192.0.2.50/24 a b",
      "vip",
      "192.0.2.5a/24",
      "db",
      "192.0.2.50..",
      "eth1",
    ],
    ...[
      "192.0.2.0/24",
      "192.0.2.255/24",
      "127.0.0.9",
      "224.0.0.9",
      "0.0.0.0",
      "::1",
      "ff02::1",
      "fe80::5/64",
    ],
    "2001:db8::50/129",
  ];

  for (const text of unfit) {
    assert.throws(
      () => service(`Address=${text}`),
      (error: unknown) =>
        error instanceof FlotillaError && error.at === "app.service:4" && /\/24/.test(error.hint ?? ""),
      text,
    );
  }
});

test("a unit brings a part for each address, and requires it", () => {
  const { parts, requires } = service("Address=192.0.2.50/24\nAddress=2001:db8::50/64\nAddress=192.0.2.50");
  assert.equal(parts, ["flotilla-address@192.0.2.50.service", "flotilla-address@2001:db8::50.service"]);
  assert.equal(requires, parts);
  assert.ok(parts.every(isPart));
  assert.not(isPart("app.service"));
});

test("instances have addresses of their own; their template has none", () => {
  const line = "Address=192.0.2.5%i/24";
  assert.equal(service(line, "app@1.service").parts, ["flotilla-address@192.0.2.51.service"]);
  assert.equal(service(line, "app@.service").parts, []);
});

test("an address is on one machine, in its own network, and of what serves there", () => {
  const line = "Address=192.0.2.50/24";
  assert.throws(() => service(`${line}\nExclusive=no`), /Exclusive=no/);
  assert.throws(() => service(line, "app.service", "PrivateNetwork=yes\n"), /PrivateNetwork=yes/);
  assert.throws(() => service(`${line}\n[X-Fleet]\nGlobal=yes`), /Global=/);
  assert.throws(() => parseUnit("app.timer", `[Timer]\nOnBootSec=1\n[X-Flotilla]\n${line}\n`), /app\.timer/);
  assert.equal(parseUnit("app.socket", `[Socket]\nListenStream=80\n[X-Flotilla]\n${line}\n`).parts.length, 1);
});

test.run();
