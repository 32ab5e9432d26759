import { once } from "node:events";
import { createServer } from "node:http";
import * as assert from "uvu/assert";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("dry run");
const service = (more = "", command = "sleep 9") => `[Service]\nExecStart=/bin/${command}\n${more}\n`;
const ours = (options: string, command?: string) => service(`[X-Flotilla]\n${options}`, command);
const global = ours("Port=http:80\n[X-Fleet]\nGlobal=true");

// The simulated machines cannot be checked for drift.
const isMessage = (line: string) => /^(Warning|Error|Hint):/.test(line) && !line.includes("for drift");
const messagesIn = (output: string) => output.split("\n").filter(isMessage);
const jsonIn = (output: string) => JSON.parse(output.slice(0, output.indexOf("\n}\n") + 2));

const instances = (text: (number: number) => string) =>
  Object.fromEntries([1, 2, 3, 4, 5, 6].map((number) => [`w@${number}.service.d/a.conf`, text(number)]));

const droppedIn = (name: string, text: string) =>
  text.includes("user=") ? [{ name, line: 3, message: "Unknown key 'user'", isFault: true }] : [];

interface Case {
  /** Applied first. */
  readonly before?: Record<string, string>;
  readonly files: Record<string, string>;
  readonly warnings?: readonly RegExp[];
  readonly refusal?: RegExp;
}

const cases: Record<string, Case> = {
  "warnings of the client, the leader and systemd": {
    files: {
      "a.service": service("[X-Fleet]\nFrobnicate=yes"),
      "b@.service": service("ExecStartPre=podman run -v /b image\nRestrat=always"),
      "flotilla.toml": 'start = ["b@{1..2}"]',
      "b@1.service.d/x.conf": "[X-Flotilla]\nRoute=b.example.org\nPort=http:8080\n",
    },
    warnings: [
      /^d\/a.service:4 unrecognized requirement/m,
      /^d\/b@.service:3 .* is lost at every start/m,
      /^d\/b@.service:4 Unknown key/m,
      /no proxy serves Route=/,
    ],
  },
  "a warning about a rollout": {
    before: { "w@.service": service(), "flotilla.toml": 'start = ["w@{1..2}"]' },
    files: { "w@.service": service("ExecStartPre=podman run -v /w image") },
    warnings: [/^d\/w@.service:3 .* is lost at every start/m],
  },
  "a line that systemd would drop": {
    files: { "a.service": service(), "b.service": service("user=nobody") },
    refusal: /b.service:3: correct or remove this line.*Unknown key 'user'/,
  },
  "a line that systemd would drop, in a rollout": {
    before: { "w@.service": service(), "flotilla.toml": 'start = ["w@{1..2}"]' },
    files: { "w@.service": service("user=nobody") },
    refusal: /w@.service:3: correct or remove this line/,
  },
  "a misspelt section": {
    files: { "a.service": service("[X-Flotila]\nData=/srv/a") },
    refusal: /d\/a.service:3: \[X-Flotila\] is ignored: did you mean \[X-Flotilla\]/,
  },
  "an empty file": {
    before: { "p.service": service() },
    files: { "p.service": "" },
    refusal: /p.service: the unit file is empty/,
  },
  "only comments": {
    files: { "p.service": "# ExecStart=/bin/true\n" },
    refusal: /d\/p.service: systemd would reject the unit, .* ExecStart=/,
  },
  "ports that collide only when the units start": {
    files: { "a.service": global, "b.service": global },
    refusal: /needs port 80, which [ab].service uses/,
  },
  "a route that is given up only in a later stage": {
    before: { "a.service": ours("Port=http:81\nRoute=a.example.org") },
    files: { "a.service": ours("After=b.service"), "b.service": ours("Port=http:82\nRoute=a.example.org") },
    refusal: /a.example.org\/? is already routed to a.service/,
  },
  "a rollout that is too large": {
    before: {
      "w@.service": service(),
      "flotilla.toml": 'start = ["w@{1..6}"]',
      ...instances((number) => `#${`${number}`.repeat(200_000)}`),
    },
    files: { "w@.service": service("", "sleep 8") },
    refusal: /the rollout of w@.service must be recorded at once, .* limit of 2 MiB/,
  },
  "an artifact that is neither here nor in the cluster": {
    files: { "a.service": ours("Artifact=app"), "artifact.sha256": `${"a".repeat(64)}\n` },
    refusal: /the cluster lacks the artifact/,
  },
};

for (const [name, { before, files, warnings = [], refusal }] of Object.entries(cases)) {
  test(`both runs agree on ${name}`, async ({ cluster, write, run, units }) => {
    const fill = (texts: object) =>
      write(Object.fromEntries(Object.entries(texts).map(([path, text]) => [`d/${path}`, text])));

    for (const { link } of Object.values(cluster.machines)) {
      link.verifyUnits = async (given) =>
        given.flatMap(({ name, text }) =>
          text.includes("Restrat") ? { name, line: 4, message: "Unknown key" } : droppedIn(name, text),
        );
    }

    if (before) {
      fill(before);
      await run(0, "apply d");
    }

    fill(files);
    const stored = JSON.stringify([...units]);
    const dry = await run(refusal ? 1 : 7, "apply d --dry-run --json");
    const diff = await run(refusal ? 1 : 7, "diff d");
    assert.is(JSON.stringify([...units]), stored);

    const real = await run(refusal ? 1 : 0, "apply d");
    assert.equal(messagesIn(dry), messagesIn(real));
    assert.equal(messagesIn(diff), messagesIn(real));

    const json = jsonIn(dry);
    const listed = (json.warnings ?? []).map(({ at, message }) => `${at} ${message}`);
    assert.is(listed.length, messagesIn(real).filter((line) => line.startsWith("Warning")).length);

    for (const warning of warnings) assert.match(listed.join("\n"), warning);
    if (!refusal) return;

    assert.match(json.refusal.message, refusal);
    assert.is(JSON.stringify([...units]), stored);
  });
}

test("a stored file with a dropped line can be scaled and restored, but not changed", async ({
  cluster,
  write,
  run,
  units,
}) => {
  // No machine reports the line yet.
  write({ "d/w@.service": service("user=nobody"), "d/flotilla.toml": 'start = ["w@1"]' });
  await run(0, "apply d");

  for (const { link } of Object.values(cluster.machines)) {
    link.verifyUnits = async (given) => given.flatMap(({ name, text }) => droppedIn(name, text));
  }

  write({ "d/flotilla.toml": 'start = ["w@{1..2}"]' });
  assert.match(await run(0, "apply d"), /Warning: .*Unknown key 'user'/);

  write({ "d/w@.service": service("user=nobody", "sleep 8"), "b.service": service("user=x") });
  const stored = JSON.stringify([...units]);
  for (const command of ["start b.service", "submit b.service", "submit --replace d/w@.service"]) {
    assert.match(await run(1, command), /service:3: correct or remove this line/);
  }

  assert.is(JSON.stringify([...units]), stored);

  write({ "d/w@.service": service("User=nobody") });
  await run(0, "apply d");
  await run(0, "rollback w@.service");
  assert.match(units.get("w@1.service").text, "user=nobody");
});

test("a dry run downloads an artifact that the cluster lacks, and compares its checksum", async ({
  write,
  run,
}) => {
  const server = createServer((_, response) => response.end("#!/bin/sh\n")).listen(0, "127.0.0.1");
  try {
    await once(server, "listening");
    write({
      "d/a.service": ours(`Artifact=http://127.0.0.1:${server.address().port}/app sha256:${"a".repeat(64)}`),
    });
    assert.match(jsonIn(await run(1, "diff d --json")).refusal.message, /checksum/);
  } finally {
    server.close();
  }
});

test("diff names the removals that need a flag, and a surplus instance", async ({ write, remove, run }) => {
  write({
    "d/db.service": ours("Exclusive=yes"),
    "d/w@.service": service(),
    "d/flotilla.toml": 'start = ["w@{1..2}"]',
  });

  await run(0, "apply d");
  remove("d/db.service");
  write({ "d/flotilla.toml": 'start = ["w@1"]' });
  assert.match(await run(7, "diff d --prune"), "Warning: pruning requires --prune-data");
  assert.match(await run(0, "apply d"), /^kept +w@2.service: no longer listed/m);
});

test.run();
