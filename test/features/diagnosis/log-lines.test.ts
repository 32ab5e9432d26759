import { test } from "uvu";
import * as assert from "uvu/assert";
import { logLinesIn } from "../../../src/features/diagnosis/routes/log-lines.ts";

const [web, plain, mount] = ["web.service", "plain.service", "data.mount"];
const hash = "f".repeat(64);
const bySystemd = (UNIT, MESSAGE, PRIORITY = "6") => ({
  _SYSTEMD_UNIT: "init.scope",
  UNIT,
  MESSAGE,
  PRIORITY,
});
const entries = [
  bySystemd(web, "Started"),
  { _SYSTEMD_UNIT: web, MESSAGE: "container start", PODMAN_EVENT: "start" },
  { _SYSTEMD_UNIT: web, MESSAGE: hash },
  { _SYSTEMD_UNIT: web, MESSAGE: "conmon <nwarn>", SYSLOG_IDENTIFIER: "conmon" },
  { _SYSTEMD_UNIT: web, MESSAGE: "grüß\n", CONTAINER_NAME: "web" },
  { _SYSTEMD_UNIT: web, MESSAGE: [...Buffer.from("\x1b[1mbold\r\n")], CONTAINER_NAME: "web" },
  { _SYSTEMD_UNIT: web, MESSAGE: "Error: no such image" },
  { _SYSTEMD_UNIT: plain, MESSAGE: hash },
  bySystemd(mount, "Mounted"),
  bySystemd(web, "Failed with result 'oom-kill'.", "4"),
];

async function messages(filter) {
  async function* bytewise() {
    for (const entry of entries)
      for (const byte of Buffer.from(`${JSON.stringify({ __REALTIME_TIMESTAMP: "1", ...entry })}\n`))
        yield Buffer.of(byte);
  }
  const found = [];
  const all = { units: [web, plain, mount], containers: [web], failures: false, lines: 100 };
  for await (const line of logLinesIn(bytewise(), { ...all, ...filter }))
    found.push(JSON.parse(line).message);
  return found;
}

test("what systemd and Podman say about a service is left out, except for Podman's errors", async () => {
  assert.equal(await messages({}), ["grüß", "\x1b[1mbold", "Error: no such image", hash, "Mounted"]);
});

test("only the lines that are kept count against the limit", async () => {
  assert.equal(await messages({ lines: 1 }), ["grüß"]);
});

test("systemd's failures are included on request", async () => {
  assert.equal((await messages({ failures: true })).slice(5), ["Failed with result 'oom-kill'."]);
});

test.run();
