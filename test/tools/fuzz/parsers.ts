import "../../member-features.ts";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { createEventReader } from "../../../src/api/client/event-reader.ts";
import { explain } from "../../../src/api/server/explain.ts";
import { decodeBackup } from "../../../src/core/cluster/snapshot-file.ts";
import { createFramer } from "../../../src/core/machine/dbus/bus.ts";
import { decodeMessage } from "../../../src/core/machine/dbus/message.ts";
import { parseFacts } from "../../../src/core/machine/probes/check.ts";
import { parseInventory } from "../../../src/core/machine/probes/inventory.ts";
import { parseClusterTraces } from "../../../src/core/machine/probes/probe.ts";
import { parseHostKey } from "../../../src/core/machine/ssh/host-key.ts";
import { helloSchema } from "../../../src/core/raft/connection.ts";
import { createFrameReader, encodeFrame } from "../../../src/core/raft/frame.ts";
import { decodeMessage as decodeRaftMessage } from "../../../src/core/raft/message.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { parseGenerated, unitOfGenerated } from "../../../src/features/containers/options.ts";
import { rcodes, readQuery, writeReply } from "../../../src/features/dns/decisions/wire.ts";
import { parseResolver } from "../../../src/features/dns/scripts.ts";
import { parseStorageObservation } from "../../../src/features/volumes/scripts/shared-directories.ts";
import { parseCopies } from "../../../src/features/volumes/state/replicas.ts";
import { routes } from "../../api/leader-routes.ts";
import { refused, returned, signalled } from "../../core/machine/dbus/peer.ts";
import { convert } from "../../features/containers/decisions/compose/project.ts";

/** Something that reads what others wrote. */
export interface Parser {
  readonly name: string;
  /** Inputs that are right. */
  readonly samples: readonly Buffer[];
  /** The CPU time that one input may take, if no member has to read it. */
  readonly limitMs?: number;
  /** Reads one input. It may throw what the product has words for. */
  read(bytes: Buffer): void;
}

const textParser = (name: string, samples: readonly string[], read: (text: string) => unknown): Parser => ({
  ...{ name, samples: samples.map((text) => Buffer.from(text)) },
  read: (bytes) => void read(bytes.toString("utf8")),
});

const ok = Buffer.from("OK 0123456789abcdef0123456789abcdef\r\n");

const dbus: Parser = {
  name: "D-Bus",
  samples: [
    returned(3, "a(ssssssouso)", [["a.service", "A", "loaded", "active", "running", "", "/a", 0, "", "/"]]),
    returned(4, "a{sv}", [
      ["Id", { signature: "s", value: "a.service" }],
      ["Asserts", { signature: "a(sbbsi)", value: [["AssertPathExists", false, false, "/run/x", 1]] }],
    ]),
    refused(5, "org.freedesktop.systemd1.NoSuchUnit", "Unit a.service not loaded."),
    signalled(
      "/org/freedesktop/systemd1",
      "org.freedesktop.systemd1.Manager",
      "JobRemoved",
      "uoss",
      7,
      "/j",
      "a",
      "done",
    ),
  ].map((message) => Buffer.concat([ok, message, message])),
  read: (bytes) => {
    const read = createFramer(
      () => {},
      (message) => {
        const decoded = decodeMessage(message);
        if (decoded.kind !== "other") {
          JSON.stringify(decoded.body(), (_, value) => (typeof value === "bigint" ? 0 : value));
        }
      },
    );

    const middle = bytes.length >> 1;
    read(bytes.subarray(0, middle));
    read(bytes.subarray(middle));
  },
};

const messages = [
  '{"type":8,"to":"m1.1","from":"m2.2","term":3,"commit":7}',
  '{"type":3,"to":"m1.1","from":"m2.2","term":3,"logTerm":2,"index":9,"commit":7,"entries":[{"type":0,"term":3,"index":10,"data":"{\\"kind\\":\\"noop\\"}"}]}',
];

const hello =
  '{"cluster":"c","from":"m1.1","to":"m2.2","address":"192.0.2.1:7400","announced":{"version":"0.1.0","formats":{"min":3,"max":5},"certificateEndsMs":null}}';

const raft: Parser = {
  name: "Raft",
  samples: [...messages, hello].map((text) => Buffer.concat([encodeFrame(text), encodeFrame(text)])),
  read: (bytes) => {
    const onFrame = (text: string) => {
      if (text.includes("cluster")) helloSchema.parse(JSON.parse(text));
      else decodeRaftMessage(text);
    };

    createFrameReader(onFrame, () => 65_536)(bytes);
  },
};

const question = Buffer.from("\x09app-redis\x08flotilla\0\0\x01\0\x01", "latin1");
const queryHead = (additionals: number) => Buffer.from([0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, additionals]);
const opt = Buffer.from([0, 0, 41, 0x04, 0xd0, 0, 0, 0, 0, 0, 0]);

const dns: Parser = {
  name: "DNS",
  samples: [Buffer.concat([queryHead(0), question]), Buffer.concat([queryHead(1), question, opt])],
  read: (bytes) => {
    const incoming = readQuery(bytes);
    if (incoming.kind !== "query") return;

    const reply = { rcode: rcodes.nothing, isOurs: true, answers: [], authorities: [], additionals: [] };
    writeReply(incoming.query, reply, "udp");
  },
};

type Described = Readonly<Record<string, unknown>>;

/** Some JSON that a schema accepts, or nearly so. */
function exampleOf(schema: Described): unknown {
  const { type, properties, items, anyOf, enum: values, const: only } = schema;
  if (only !== undefined) return only;
  if (Array.isArray(values)) return values[0];
  if (Array.isArray(anyOf)) return exampleOf(anyOf[0]);
  if (type === "object") {
    return Object.fromEntries(
      Object.entries((properties ?? {}) as Record<string, Described>).map(([key, value]) => [
        key,
        exampleOf(value),
      ]),
    );
  }

  if (type === "array") return [exampleOf(items as Described)];
  if (type === "boolean") return true;
  return type === "string" ? "a.service" : 1;
}

const bodies = routes.flatMap(({ body }) => (body ? [body] : []));

const http: Parser = {
  name: "HTTP bodies",
  samples: bodies.map((body) =>
    Buffer.from(
      JSON.stringify(exampleOf(z.toJSONSchema(body, { io: "input", unrepresentable: "any" }))) ?? "",
    ),
  ),
  read: (bytes) => {
    const value = JSON.parse(bytes.toString("utf8"));
    for (const body of bodies) body.safeParse(value);
  },
};

const fileOf = (path: string) =>
  readFileSync(fileURLToPath(new URL(`../../../${path}`, import.meta.url)), "utf8");

const unitNames = ["app-redis.service", "app-hellodb@.service", "mnt-data.mount"];

const units: Parser = {
  name: "unit files",
  samples: unitNames.map((name) => Buffer.from(`${name}\n${fileOf(`units/${name}`)}`)),
  read: (bytes) => {
    const text = bytes.toString("utf8");
    const end = text.indexOf("\n");
    parseUnit(text.slice(0, end), text.slice(end + 1), "a file");
  },
};

const boot = "01234567-89ab-4def-8123-456789abcdef";

const inventory = `hello 12345 ${boot} ${"0123456789abcdef".repeat(2)}
unit a.service
gate a.service 12
started a.service 12
mount mnt-data.mount /mnt/data
fenced 2
has 2048000 2`;

const facts = `machine-id ${"0123456789abcdef".repeat(2)}\nboot-id ${boot}\ninit systemd\nkernel 6.1.0\nsystemd 252\nbash 5\nflock 1\nnode v20.1.0\ncgroup-kill yes\nuid 0\nsshd-maxsessions 10\ntime chrony\nfree-kib /run 1000`;

const composeFile = `x-base: &base { restart: always, environment: [A=$A, "B=\${B:-\${A}}"] }
x-flotilla: { interval: 10s }
services:
  db:
    <<: *base
    image: postgres
    volumes: ["data:/data", { type: bind, source: ./a.conf, target: /a.conf }]
    healthcheck: { test: [CMD, ping], interval: 1m30s }
    secrets: [key]
  web:
    extends: db
    build: .
    command: sh -c 'echo "$$A"'
    ports: !override ["127.0.0.1:80-81:80-81/udp"]
    depends_on: { db: { condition: service_healthy } }
volumes: { data: }
secrets: { key: { environment: A } }
`;

export const parsers: readonly Parser[] = [
  dbus,
  raft,
  dns,
  http,
  units,
  {
    ...textParser("a Compose file", [composeFile], (text) =>
      convert({ "compose.yaml": text, ".env": "A=1" }),
    ),
    limitMs: 1_000,
  },
  textParser("a Compose project's .env", ["A=a # b\nexport B='c\nd'\nC=\"$A\\n\"\n"], (text) =>
    convert({ "compose.yaml": "services: { a: { image: a, env_file: .env } }", ".env": text }),
  ),
  textParser("a machine's inventory", [inventory], (text) => parseInventory(text.split("\n"))),
  textParser("a machine's facts", [facts], (text) => parseFacts(text, "", "m1")),
  textParser("a machine's view of another", ["obeys 7.m1.1\nunit a.service active\n"], parseClusterTraces),
  textParser(
    "a machine's resolver",
    ["dns\nGlobal: 192.0.2.1:53\nLink 2 (eth0): [2001:db8::1]:53\ndomain\nGlobal: ~flotilla\nbypassed\n"],
    parseResolver,
  ),
  textParser("host keys", ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIB m1"], parseHostKey),
  textParser(
    "a driver's copies",
    ["m1 whole\nm2 rebuilding 12 entries\n198.18.1.13 away 4096 bytes\n"],
    parseCopies,
  ),
  textParser(
    "a look at storage",
    ["missing\n", "there yes yes no 123 1700000000.5 .flotilla-shared-a1\n"],
    parseStorageObservation,
  ),
  textParser(
    "generated services",
    [
      "---app.service---\n[Unit]\nSourcePath=/tmp/x/app.container\n[Service]\nExecStart=/usr/bin/podman run a\n",
    ],
    (text) => parseGenerated(text).map((file) => unitOfGenerated("app.container", file, "/tmp/x")),
  ),
  textParser("snapshots", [fileOf("test/released/e39e1f7-snapshot")], (text) => decodeBackup(text, "a")),
  textParser("streams of events", ["id: 5.0\nevent: cluster\ndata: {}\n\n: still here\n\n"], (text) =>
    createEventReader().read(text),
  ),
];

/** Whether an error is one for which the product has words: whoever sent the input is told what is wrong with it. */
export const isAnswered = (error: unknown): boolean =>
  error instanceof SyntaxError || explain(error).status !== 500;
