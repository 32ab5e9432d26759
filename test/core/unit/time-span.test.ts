import { spawnSync } from "node:child_process";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  formatTimeSpan,
  parseEarlierSpan,
  parseSystemdSpan,
  parseTimeSpan,
} from "../../../src/core/unit/values.ts";
import { missing, testUnless } from "../../needs.ts";

test("spans of time as systemd writes them", () => {
  const spans = {
    ...{ "5": 5_000, "500ms": 500, "1min 30s": 90_000, "1.5h": 5_400_000, "2d": 172_800_000 },
    ...{ "30seconds": 30_000, "2 minutes": 120_000, "1w": 604_800_000, ".5s": 500, "500000us": 500 },
  };
  for (const [text, ms] of Object.entries(spans)) assert.is(parseTimeSpan(text), ms, text);
  for (const text of ["", "h", "1H", "-1h", "1.2.3", "soon"]) assert.is(parseTimeSpan(text), undefined, text);
});

const numbers = ["0", "1", "07", "90", "1.5", ".25", "+2", "0.0005", "1234567890"];

const units = `us usec \u00b5s \u03bcs ms msec s sec second seconds m min minute minutes h hr hour hours
  d day days w week weeks M month months y year years`.split(/\s+/);

const mistakes = ["-", "+", ".", "3.", "S", "mins", "hrs", "secs", "ns", ",", "e3", "infinity"];
const space = fc.constantFrom("", "", " ", "\t");
const part = fc.tuple(space, fc.constantFrom(...numbers), space, fc.constantFrom("", "", "", "", ...units));

const spans = fc
  .array(fc.oneof({ arbitrary: part, weight: 6 }, { arbitrary: fc.constantFrom(...mistakes), weight: 1 }), {
    minLength: 1,
    maxLength: 3,
  })
  .map((parts) => parts.flat().join(""));

testUnless(missing("systemd-analyze"))("systemd-analyze reads every span alike", async () => {
  const analyze = (texts) => {
    const { stdout } = spawnSync("systemd-analyze", ["timespan", "--", ...texts], { encoding: "utf8" });
    return [...stdout.matchAll(/^\s*[u\u00b5\u03bc]s: (\d+)$/gm)].map(([, us]) => Number(us) / 1000);
  };

  const texts = [
    ...units.map((unit) => `1.5${unit}`),
    ...(await fc.sample(spans, { seed: 1, numRuns: 200 })),
  ];

  // It stops at the first invalid span, so one call answers for all up to that one.
  const answers = [];
  while (answers.length < texts.length) answers.push(...analyze(texts.slice(answers.length)), undefined);

  for (const [index, text] of texts.entries()) {
    const [ours, theirs] = [parseSystemdSpan(text), answers[index]];

    // These are infinite, or too long for a whole number of milliseconds.
    if (theirs > Number.MAX_SAFE_INTEGER) assert.is(ours, undefined, text);
    else if (theirs === undefined) assert.is(ours, undefined, text);
    else assert.ok(Math.abs(ours - theirs) <= 0.51 + theirs * 1e-12, `${text}: ${ours}, not ${theirs}`);
  }
});

test("whatever 0.5.0 accepted keeps its meaning, and nothing else counts as its syntax", async () => {
  const unitMs = {
    ms: 1,
    msec: 1,
    "": 1e3,
    s: 1e3,
    sec: 1e3,
    m: 6e4,
    min: 6e4,
    h: 36e5,
    hr: 36e5,
    d: 864e5,
    day: 864e5,
  };

  const released = (text) => {
    const parts = [...text.matchAll(/(\d{1,9}(?:\.\d{1,3})?)\s*([a-z]*)\s*/gy)];
    if (parts.length === 0 || parts.map(([whole]) => whole).join("") !== text) return undefined;

    const ms = Math.round(parts.reduce((sum, [, number, unit]) => sum + number * unitMs[unit], 0));
    return Number.isSafeInteger(ms) ? ms : undefined;
  };

  const isKept = (text) => {
    assert.is(parseEarlierSpan(text), released(text));
    if (released(text) !== undefined) assert.is(parseTimeSpan(text), released(text));
  };

  await fc.assert(fc.property(spans, isKept), { seed: 1, numRuns: 3_000 });
});

test("written in the largest unit of which there are two", () => {
  assert.equal([0, 1_999, 119_999, 120_000, 3_600_000, 7_200_000].map(formatTimeSpan), [
    ...["0 s", "1 s", "119 s", "2 min", "60 min", "2 h"],
  ]);
});

test.run();
