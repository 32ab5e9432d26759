// Projects that compete for a machine, or for its pool.
import { dataDirectoryOf } from "../../../../src/features/containers/options/compose.ts";
import { change } from "../directory.ts";
import { awaitBackup, findProblems, judge, Stuck } from "../judge.ts";
import { judgeNeighbours, type Neighbour } from "../neighbours.ts";
import { persisting } from "../persisting.ts";
import { judgeIdleNotice } from "../rules.ts";
import { DB, type Setup } from "../setup.ts";
import type { Site } from "../site.ts";
import { afterFault, repair } from "./faults.ts";
import { boot, cut } from "./replication.ts";
import type { Step, Turn } from "./step.ts";

/** What the growing project leaves free at first, so that it can still take a snapshot. */
const LEFT_MIB = 48;

/** The others could not write this much beside a complete replica of that project. */
const NEEDED_MIB = 64;

/** A transfer of a whole pool may still be under way, and its standby then waits up to a minute for btrfs to free space. */
const TRANSFER_S = 120;

async function eventually(site: Site, ...args: string[]) {
  const failure = `${args.join(" ")} fails on fit machines`;
  if (await persisting(site.patienceS, async () => ((await change(site, ...args)) ? undefined : failure))) {
    throw new Stuck(failure);
  }
}

async function expectWrites(site: Site, neighbours = site.neighbours) {
  const outage = await judgeNeighbours(site, neighbours);
  if (outage) throw new Stuck(outage);
}

/** The two neighbours in random order, on fit machines. */
async function drawPair({ site, choice }: Turn) {
  await repair(site);
  await expectWrites(site);

  const one = choice.among(site.neighbours);
  return [one, site.neighbours.find((other) => other !== one)!] as const;
}

/** Cuts the power of a project's machine after its last write was copied, and boots the machine after the failover. */
async function failOverIdle(site: Site, { name, home }: Neighbour) {
  const absent = home!;
  await Promise.all([awaitBackup(site), eventually(site, "backup", "run", name)]);

  // A notice is withdrawn only if a run has found the data unchanged. Files are dated to a second, which may cover the first run.
  for (let run = 0; run < 2; run++) await eventually(site, "backup", "run", name);

  // All of their writes have been copied, or stay where they are.
  for (const neighbour of site.neighbours) neighbour.mayLose = false;
  await cut(site, absent);
  await expectWrites(site);

  await judge(site, { ...afterFault(site.setup), absent });
  await boot(site, absent);
}

async function clash(turn: Turn) {
  const { site } = turn;
  const [one, rival] = await drawPair(turn);
  const absent = one.home!;

  if (await change(site, "move", one.name, rival.home!.name)) {
    site.report("false_reports", `move put ${one.name} on the machine of ${rival.name}`);
  }

  const beganMs = Date.now();
  await failOverIdle(site, one);

  // The power cut has left the other project's container and network there.
  await eventually(site, "move", rival.name, absent.name);
  await expectWithdrawal(site, one, beganMs);
}

async function idleFailover(turn: Turn) {
  const { site, choice } = turn;
  const [one] = await drawPair(turn);
  const [absent, beganMs] = [one.home!, Date.now()];
  await failOverIdle(site, one);

  // This renames the directory that is being compared.
  if (choice.isTrue(0.5)) await eventually(site, "move", one.name, absent.name);
  await expectWithdrawal(site, one, beganMs);
}

async function expectWithdrawal(site: Site, { name }: Neighbour, sinceMs: number) {
  const problem = await persisting(2 * site.patienceS, () =>
    findProblems(site).then((findings) => judgeIdleNotice(findings, `${name}.service`, sinceMs), String),
  );
  if (problem) site.report("false_reports", problem);
}

async function fillPool(turn: Turn) {
  const { site } = turn;
  const { operator, database, hosts } = site;
  const [filler, other] = await drawPair(turn);
  const home = filler.home!;

  // The pool has no quotas, so a service on the same machine is not protected.
  if (database.primary() === home) {
    await eventually(site, "move", DB, hosts.find((host) => host !== home && host !== other.home)!.name);
    await judge(site);
  }

  const volumeOf = (project: string) => `${dataDirectoryOf(project)}/volumes/data`;

  /** Returns false if the pool is full. */
  const grow = (machine: typeof home, project: string, mib: number) =>
    operator
      .on(
        machine,
        "dd",
        "if=/dev/urandom",
        `of=${volumeOf(project)}/ballast`,
        "bs=1M",
        `count=${mib}`,
        "oflag=append",
        "conv=notrunc,fsync",
      )
      .then(
        () => true,
        (error) => (/No space left/.test(String(error)) ? false : Promise.reject(error)),
      );

  const free = await home.exec("df", "--block-size=1M", "--output=avail", volumeOf(filler.name));
  await grow(home, filler.name, Number(free.split("\n")[1]) - LEFT_MIB);
  await change(site, "backup", "run", filler.name);
  await grow(home, filler.name, 4 * LEFT_MIB);

  for (const [machine, project] of [
    [database.primary(), "db"],
    [other.home!, other.name],
  ] as const) {
    if (!(await grow(machine, project, NEEDED_MIB))) {
      site.report("stuck", `${filler.name} has taken the space of ${project} on ${machine.name}`);
    }

    await operator.on(machine, "rm", "-f", `${volumeOf(project)}/ballast`);
  }

  await expectWrites(site, [other]);
  await operator.on(home, "rm", `${volumeOf(filler.name)}/ballast`);
  await eventually({ ...site, patienceS: site.patienceS + TRANSFER_S }, "backup", "run", filler.name);
  await awaitBackup(site);
}

const fits = ({ hasNeighbours }: Setup) => hasNeighbours === true;

export const neighbours: readonly Step[] = [
  { name: "clash", weight: 6, fits, expectation: afterFault, run: clash },
  { name: "idle-failover", weight: 4, fits, expectation: afterFault, run: idleFailover },
  { name: "fill-pool", weight: 6, fits, run: fillPool },
];
