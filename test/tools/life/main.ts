// `just life` lives with generated services on three machines. It fails if one loses an acknowledged write without
// consent, is down without a true reason, or is refused something that is safe.
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { argumentReaders, parseCommandLine } from "../command-line.ts";
import { batchesOf, describeLife, generateLife } from "./lives.ts";
import { type Finding, play } from "./play.ts";
import { openSite } from "./site.ts";

const usage = `usage: just life [OPTION]... [SEED | FIRST-LAST]...

Lives with a generated service for each seed (default 1-50), and judges by what its program can read.

  --commit COMMIT  play this commit instead of the working tree
  --ttl SECONDS    the lease (default 20); raise it on a busy host
  --log FILE       where to write all commands and their output (default .test-results/life.log)`;

const { values, positionals } = parseCommandLine(usage, {
  allowPositionals: true,
  options: {
    commit: { type: "string" },
    ttl: { type: "string", default: "20" },
    log: { type: "string", default: ".test-results/life.log" },
  },
});

const { refuse, seedsOf, resolveCommit } = argumentReaders(usage);
const commit = values.commit === undefined ? undefined : resolveCommit(values.commit);
const ttlMs = /^\d+$/.test(values.ttl) ? Number(values.ttl) * 1000 : refuse("--ttl needs whole seconds");
const seeds = new Set((positionals.length > 0 ? positionals : ["1-50"]).flatMap(seedsOf));

const origin = process.cwd();
const logFile = resolve(values.log);
mkdirSync(resolve(logFile, ".."), { recursive: true });
writeFileSync(logFile, "");

const stamped = (text: string): string => `${new Date().toISOString().slice(11, 19)} ${text.trimEnd()}`;
const log = (text: string): void => appendFileSync(logFile, `${stamped(text)}\n`);

function say(text: string): void {
  console.log(stamped(text));
  log(text);
}

const failed = new Set<number>();

function report({ life, history, rule, message }: Finding): void {
  failed.add(life.seed);
  say(`${rule}: ${describeLife(life)}: ${history.join(", ")}\n${message.replace(/^/gm, "    ")}`);
}

for (const batch of batchesOf([...seeds].map(generateLife))) {
  say(`a new cluster for seeds ${batch.lives.map(({ seed }) => seed).join(" ")}`);
  const site = await openSite(commit, ttlMs, log);

  for (const [life, history] of await play(site, batch, report, say)) {
    log(`${describeLife(life)}: ${history.join(", ")}`);
  }

  process.chdir(origin);
  await site.rig.down();
}

say(`${seeds.size - failed.size} of ${seeds.size} seeds are clean; the commands are in ${values.log}`);
if (failed.size > 0) say(`to repeat the others: just life ${[...failed].join(" ")}`);
process.exit(failed.size > 0 ? 1 : 0);
