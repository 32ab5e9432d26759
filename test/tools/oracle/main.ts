// `just oracle` runs scenarios twice on one machine, with systemctl and with flotillactl, and fails if they differ in a way
// that the manual does not list.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { createClient } from "../../../src/api/client/client.ts";
import { LOCAL_SOCKET } from "../../../src/api/client/endpoint.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { parseCommandLine } from "../command-line.ts";
import { bootstrapCluster } from "../rig/cluster.ts";
import { initPid } from "../rig/power.ts";
import { openRig } from "../rig/rig.ts";
import { loadFlotillactl } from "./client.ts";
import { probeBind } from "./copy.ts";
import { generateGraph } from "./graphs.ts";
import { flotilla, plainSystemd, plainUnitsOnMachine } from "./managers.ts";
import { describeReport, describeScore, hasFailed, type Report } from "./report.ts";
import { type Bench, runBatch } from "./run.ts";
import type { Scenario } from "./scenario.ts";
import { shortScenarios, table } from "./table.ts";

const usage = `usage: just oracle [OPTION]... [SCENARIO]...

Compares Flotilla with plain systemd on one machine. Without arguments, it runs the whole table.
A SCENARIO is a name from --list, the beginning of names followed by *, or graph-SEED.

  --graphs N    run N generated graphs
  --seed N      the seed of the first graph (default 1)
  --sample      run the short scenarios and ten graphs, as CI does
  --control     compare systemd with itself, to find scenarios that depend on timing
  --keep-going  continue a scenario after a difference
  --verbose     print every step of every scenario
  --list        print the names of the scenarios

FLOTILLA_RIG_RELEASES=bookworm selects systemd 252, and trixie 257.`;

const BATCH_SIZE = 64;
const SAMPLE_GRAPHS = 10;

/** The lease must outlast a restart of the only member on a busy host. */
const CLUSTER_SETTINGS = "[lease]\nttl_ms = 60000\n";

const { values, positionals } = parseCommandLine(usage, {
  allowPositionals: true,
  options: {
    graphs: { type: "string" },
    seed: { type: "string", default: "1" },
    sample: { type: "boolean", default: false },
    control: { type: "boolean", default: false },
    "keep-going": { type: "boolean", default: false },
    verbose: { type: "boolean", default: false },
    list: { type: "boolean", default: false },
  },
});

function refuse(message: string): never {
  console.error(`${message}\n${usage}`);
  process.exit(2);
}

function numberOf(option: string, text: string): number {
  return /^[1-9]\d*$/.test(text)
    ? Number(text)
    : refuse(`--${option} needs a positive number, not "${text}"`);
}

function scenariosNamed(pattern: string): Scenario[] {
  const seed = /^graph-(\d+)$/.exec(pattern)?.[1];
  if (seed !== undefined) {
    return [generateGraph(Number(seed))];
  }

  const found = table.filter(({ name }) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
  );
  return found.length > 0 ? found : refuse(`no scenario is named ${pattern}`);
}

function selectScenarios(): readonly Scenario[] {
  const seed = numberOf("seed", values.seed);
  const usualGraphs = values.sample ? SAMPLE_GRAPHS : 0;
  const length = values.graphs === undefined ? usualGraphs : numberOf("graphs", values.graphs);

  const selected = [
    ...positionals.flatMap(scenariosNamed),
    ...(values.sample ? shortScenarios : []),
    ...Array.from({ length }, (_, index) => generateGraph(seed + index)),
  ];

  return selected.length > 0 ? selected : table;
}

async function openBench(): Promise<Bench> {
  const plainUnits = mkdtempSync(`${tmpdir()}/flotilla-oracle-`);
  process.once("exit", () => rmSync(plainUnits, { recursive: true }));

  const rig = await openRig({
    name: `oracle-${process.pid}`,
    machines: 1,
    profile: [],
    binds: [{ from: plainUnits, to: plainUnitsOnMachine, isReadOnly: true }, probeBind],
  });

  const machine = rig.machines[0]!;
  await bootstrapCluster(rig, undefined, {}, CLUSTER_SETTINGS);

  // On a busy host, the TLS handshakes of so many clients would time out.
  const socket = `/proc/${initPid(machine.directory)}/root${LOCAL_SOCKET}`;
  const client = createClient({ endpoint: { kind: "unix", path: socket }, clock: systemClock });
  const flotillactl = await loadFlotillactl(rig.directory, socket);

  const systemd = plainSystemd(machine, plainUnits);
  const compared = values.control ? systemd : flotilla(client, machine, flotillactl, systemd);
  return { rig, client, machine, systemd, flotilla: compared, keepsGoing: values["keep-going"] };
}

const scenarios = selectScenarios();

if (values.list) {
  console.log(scenarios.map(({ name }) => name).join("\n"));
  process.exit(0);
}

/** Runs the scenarios on a new machine, and prints those that fail. */
async function runOnNewMachine(batch: readonly Scenario[]): Promise<Report[]> {
  const bench = await openBench();
  const version = await bench.machine.exec("systemctl", "--version");
  const release = await bench.machine.exec("sh", "-c", ". /etc/os-release && printf %s $VERSION_CODENAME");
  const replay = `FLOTILLA_RIG_RELEASES=${release} npx just oracle --verbose${values.control ? " --control" : ""}`;

  console.log(`Running ${batch.length} scenarios on ${version.split("\n")[0]}.`);

  const reports = await runBatch(bench, batch);
  for (const report of reports.filter((each) => values.verbose || hasFailed(each))) {
    console.log(`\n${describeReport(report, values.verbose)}\n  Replay: ${replay} ${report.scenario.name}\n`);
  }

  await bench.rig.down();
  return reports;
}

const reports: Report[] = [];

while (reports.length < scenarios.length) {
  reports.push(...(await runOnNewMachine(scenarios.slice(reports.length, reports.length + BATCH_SIZE))));
}

console.log(describeScore(reports));
process.exit(reports.some(hasFailed) ? 1 : 0);
