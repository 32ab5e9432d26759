import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseMoment } from "../../src/cli/arguments/moment.ts";
import { missing, testUnless } from "../needs.ts";

process.env.TZ = "America/New_York";

const NOW = Date.parse("2026-03-09T02:30:00Z");
const read = (text) => {
  const atMs = parseMoment(text, NOW);
  return atMs === undefined ? undefined : new Date(atMs).toISOString().replace(".000", "");
};

test("words, times and spans count from the present, in this computer's zone", () => {
  for (const [text, expected] of Object.entries({
    now: "2026-03-09T02:30:00Z",
    today: "2026-03-08T05:00:00Z",
    yesterday: "2026-03-07T05:00:00Z",
    tomorrow: "2026-03-09T04:00:00Z",
    "today UTC": "2026-03-09T00:00:00Z",
    "2026-07-01 Pacific/Auckland": "2026-06-30T12:00:00Z",
    "14:30": "2026-03-08T18:30:00Z",
    "10m": "2026-03-09T02:20:00Z",
    "-1h 30min": "2026-03-09T01:00:00Z",
    "2 hours ago": "2026-03-09T00:30:00Z",
    "+30": "2026-03-09T02:30:30Z",
    "1 day left": "2026-03-10T02:30:00Z",
    "2026-01-31T12:00Z": "2026-01-31T12:00:00Z",
    "2026-01-31T12:00:00.250+01:00": "2026-01-31T11:00:00.250Z",
    "2026-01-31 12:00 -0330": "2026-01-31T15:30:00Z",
  })) {
    assert.is(read(text), expected, text);
  }
});

const dates = [
  "2026-01-31",
  "26-7-4 9:05",
  "Sat 2026-01-31 12:00:05",
  "2026-03-08 03:30",
  "2026-07-01 12:00 UTC",
  "@1700000000",
];
const nonsense = ["soon", "", "10", "1.2.3", "Mon 2026-01-31", "25:00", "today 12:00", "12:00 Mars/Olympus"];

test("other text is no time", () => {
  for (const text of [...nonsense, "2026-02-30"]) assert.is(read(text), undefined, text);
});

testUnless(missing("systemd-analyze"))("dates mean what they mean to systemd", () => {
  for (const text of [...dates, ...nonsense]) {
    const { stdout } = spawnSync("systemd-analyze", ["timestamp", text], { encoding: "utf8" });
    const seconds = /UNIX seconds: @(\d+)/.exec(stdout)?.[1];
    assert.is(parseMoment(text, NOW), seconds && seconds * 1000, text);
  }
});

test.run();
