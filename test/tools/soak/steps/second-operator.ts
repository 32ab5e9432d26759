// Two operators run any two commands on the same units. Either command may fail, but neither may hang, and status 0 must
// mean what its help promises.

import { mkdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { exitCodes } from "../../../../src/cli/exit.ts";
import { IMAGE, REDIS_COMMAND } from "../compose.ts";
import { type Period, type Process, statesDuring } from "../processes.ts";
import { insist } from "./datasets.ts";
import { repair } from "./faults.ts";
import type { Step, Turn } from "./step.ts";

/** A service, or a template with two instances, that exists for one step. */
interface Subject extends Turn {
  readonly stem: string;
  readonly file: string;
  readonly units: readonly string[];
  readonly isTemplate: boolean;
  /** Its revisions differ only in a secret, so they have the same hash. */
  readonly isSecret: boolean;
}

interface Action {
  readonly args: readonly string[];
  /** Whether these processes fulfil the promise of status 0. */
  isKept(running: readonly Process[], run: Period & { readonly output: string }): boolean;
}

/** The versions that run before the two commands begin. */
const earlierVersions = ["oldest", "old"];

/** Writes a directory for apply, and returns its name. A new version starts slowly, so that it can be overtaken. */
function writeVersion({ site, stem, file, units, isSecret }: Subject, version: string): string {
  const { operator, rig } = site;
  const directory = `${stem}.${version}`;
  const log = (more: string): string =>
    `echo $$(date +%%s%%3N) %n %H ${more} >>${rig.storage.mountPoint}/${stem}.log`;

  mkdirSync(`${operator.home}/${directory}`);
  operator.write(`${directory}/flotilla.toml`, `owns = ["${stem}*"]`, `start = ${JSON.stringify(units)}`);
  operator.write(
    `${directory}/settings`,
    `VERSION=${version}`,
    `DELAY=${earlierVersions.includes(version) ? 0 : 2}`,
  );

  operator.write(
    `${directory}/${file}`,
    "[Service]",
    "EnvironmentFile=%t/flotilla-files/%n/settings",
    "ExecStartPre=/bin/sleep $DELAY",
    "ExecStartPre=/usr/bin/test $VERSION != broken",
    `ExecStart=/bin/sh -c '${log("$$VERSION")}; exec sleep infinity'`,
    "ExecStop=/bin/sleep 0.3",
    `ExecStopPost=/bin/sh -c '${log("")}'`,
    "[X-Fleet]",
    "MachineMetadata=kernel=host",
    "[X-Flotilla]",
    "MinHealthyTime=1s",
    `${isSecret ? "Secret" : "File"}=settings`,
  );

  return directory;
}

const readLog = ({ site, stem }: Subject): string =>
  readFileSync(`${site.rig.storage.directory}/${stem}.log`, "utf8");

function drawAction(subject: Subject, version: string): Action {
  const { site, choice, file, units, isTemplate } = subject;
  const rolling = isTemplate && choice.isTrue(0.5) ? ["--rolling"] : [];
  const target = choice.among(site.rig.machines.slice(0, 3)).name;
  const count = choice.among([1, 3]);

  const allRun = (running: readonly Process[], test: (one: Process) => boolean = () => true): boolean =>
    units.every((unit) => running.some((one) => one.unit === unit && test(one)));

  const release = (): Action => {
    const directory = writeVersion(subject, version);
    const replacement = ["start", "--replace", ...rolling, ...units.map((unit) => `${directory}/${unit}`)];
    return {
      args: choice.among([["apply", directory], replacement]),
      isKept: (running) => allRun(running, (one) => one.version === version),
    };
  };

  const others: Action[] = [
    { args: ["start", ...units], isKept: (running) => allRun(running) },
    {
      args: ["restart", ...rolling, ...units],
      isKept: (running, { fromMs }) => allRun(running, ({ startedMs }) => startedMs > fromMs),
    },
    ...["stop", "unload", "destroy"].map(
      (verb): Action => ({
        args: [verb, ...units],
        isKept: (running) => !running.some(({ unit }) => units.includes(unit)),
      }),
    ),
    {
      args: ["rollback", file],
      isKept: (running, { fromMs, output }) =>
        output.includes("remains stopped") ||
        allRun(
          running,
          (one) =>
            earlierVersions.includes(one.version) &&
            (one.startedMs > fromMs || !output.includes(`Rolling back ${one.unit}`)),
        ),
    },
    isTemplate
      ? { args: ["scale", file, String(count)], isKept: (running) => running.length === count }
      : {
          args: ["move", file, target],
          isKept: (running) => running.every(({ machine }) => machine === target),
        },
  ];

  return choice.isTrue(0.4) ? release() : choice.among(others);
}

async function play(subject: Subject, { args, isKept }: Action): Promise<void> {
  const { operator, patienceS, report } = subject.site;
  const command = args.join(" ");
  const fromMs = Date.now();
  const { code, stdout, stderr } = await operator.type([...args, `--timeout=${patienceS}`]);
  const run = { fromMs, untilMs: Date.now(), output: stdout + stderr };

  if (code === exitCodes.timedOut) report("stuck", `${command} waited until its timeout`);
  if (code !== 0) return;

  const log = readLog(subject);
  if (statesDuring(log, run).some((running) => isKept(running, run))) return;

  operator.note(`# from ${fromMs} until ${run.untilMs}: ${JSON.stringify(run.output + log)}`);
  report("false_reports", `${command} exited with status 0, but its promise never held on the machines`);
}

async function race(subject: Subject): Promise<void> {
  const { site, choice } = subject;
  const first = drawAction(subject, choice.isTrue(0.2) ? "broken" : "first");
  const second = drawAction(subject, "second");

  for (const version of first.args[0] === "rollback" ? earlierVersions : ["old"]) {
    await insist(site, "apply", writeVersion(subject, version));
  }

  await Promise.all([
    play(subject, first),
    sleep(choice.between(0, 1_500)).then(() => play(subject, second)),
  ]);
}

/** Applies an unrelated Compose project, whose own unit or container has the name of the service. */
async function collide(subject: Subject): Promise<void> {
  const { site, choice, stem, file } = subject;
  const { operator } = site;
  const project = choice.among([stem, stem.replace(/-app$/, "")]);

  await insist(site, "apply", writeVersion(subject, "old"));
  mkdirSync(`${operator.home}/${project}`);
  operator.write(
    `${project}/compose.yaml`,
    `services: { app: { image: ${IMAGE}, command: ${REDIS_COMMAND}, network_mode: none } }`,
  );

  // A replaced unit does not log its end, because its ExecStopPost= is gone by then.
  const readProcessIds = async (): Promise<string> => {
    const ids = site.rig.machines.map((one) => one.exec("systemctl", "show", "--property=MainPID", file));
    return (await Promise.all(ids)).join();
  };

  const before = await readProcessIds();
  const { code } = await operator.type(["apply", project]);
  if ((await readProcessIds()) !== before) {
    site.report(
      "false_reports",
      `apply ${project} exited with status ${code}, and ended the unrelated ${file}`,
    );
  }
}

export const secondOperator: Step = {
  name: "second-operator",
  weight: 3,
  isSelfContained: true,
  run: async (turn) => {
    const { site, choice, serial } = turn;
    const isCollision = choice.isTrue(0.15) && site.setup.isCompose === true;
    const isTemplate = choice.isTrue(0.2) && !isCollision;
    const prefix = `race${serial}x`;
    const stem = `${prefix}-app`;
    const file = `${stem}${isTemplate ? "@" : ""}.service`;
    const units = isTemplate ? [`${stem}@1.service`, `${stem}@2.service`] : [file];
    const subject = { ...turn, stem, file, units, isTemplate, isSecret: choice.isTrue(0.3) };

    await repair(site);
    await (isCollision ? collide(subject) : race(subject));

    // One of the two commands may have destroyed the units already.
    const { code, stderr } = await site.operator.type(["destroy", `${prefix}*`]);
    if (code !== 0 && !stderr.includes("no unit matches")) site.report("stuck", `destroy fails: ${stderr}`);
    if (isTemplate) await insist(site, "destroy", file);
  },
};
