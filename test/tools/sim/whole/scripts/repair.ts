import { defaultLease } from "../../../../../src/core/lease/bound.ts";
import { commandPrefix, filesDirectory, namesOf, unitFilePath } from "../../../../../src/core/lease/paths.ts";
import { beginRepair, endRepair } from "../../../../../src/features/repairs/requests.ts";
import { powerCut, restart } from "../accidents.ts";
import { isLeading } from "../stage.ts";
import { disk } from "../units.ts";
import { database, scripted, type Tools } from "./script.ts";

const db = database();
const request = { unit: db.name, id: "0123456789ab", signal: new AbortController().signal };
const stem = commandPrefix + request.id;
const [command, watcher] = [`${stem}.service`, `${stem}-watch.service`];

type Boot = NonNullable<Tools["machines"][number]["boot"]>;

/** What command.sh does, with a watcher that never kills the command. PartOf= stands for StopPropagatedFrom=. */
function startCommand({ files, systemd }: Boot): void {
  if (!files.has(`${filesDirectory}/${db.name}/${stem}`)) return;

  const { target, slice, validFile, gatePath } = namesOf(undefined);
  const service = "[Service]\nExecStart=/bin/repair\n";
  files.set(unitFilePath(watcher), service);

  files.set(
    unitFilePath(command),
    `[Unit]\nRequisite=${target}\nRequires=${disk.name}\nPartOf=${db.name}\nAfter=${target} ${db.name} ${disk.name}
AssertFileNotEmpty=${validFile}\nAssertPathExists=${gatePath(db.name)}\n${service}Slice=${slice}\n`,
  );

  for (const unit of [watcher, command]) systemd.start(unit, () => {});
}

const endings = ["request", "lost client", "partition", "power cut", "stop", "late command"] as const;

/** A command uses the disk of a stopped or crashing service, through a change of leader. The two must never run at once. */
export const repair = scripted(
  [disk, db],
  async (tools, seed) => {
    const { members, machines, world, leader, serving, expect, wait } = tools;
    const [member, ending] = [members[0]!, endings[(seed >> 1) % endings.length]];
    const requests = () => member.running!.leadership!.leading()!.requests;

    const lives = (unit: string): boolean =>
      machines.some(({ boot }) => [...(boot?.systemd.cells() ?? [])].some(({ copy }) => copy?.name === unit));

    const home = await serving(db);
    const boot = home.boot!;
    await tools.settled();

    let isOver = false;

    const check = (): void => {
      if (lives(command) && lives(db.name)) {
        world.judge.object("two_writers: the service runs beside its repair");
      } else if (!isOver) {
        world.clock.after(20, check);
      }
    };

    check();

    const isCrashing = seed % 2 === 1;
    if (isCrashing) boot.systemd.kill(db.name);
    else await requests().desire([db.name, disk.name], "loaded", "stop");

    await expect(
      "stuck: the service stays up",
      () => leader().controllers.get(home.id)?.units?.of(db.name).active !== "active",
    );

    if ((await beginRepair(leader(), request)) !== "ready") {
      world.judge.object("stuck: the repair does not begin");
    }

    if (ending !== "late command") {
      startCommand(boot);
      await expect("stuck: the command does not run", () => lives(command));

      const { epoch } = leader();
      restart(member, 0, tools);
      await expect("stuck: no leader", () => isLeading(member) && leader().epoch > epoch);

      boot.systemd.start(db.name, () => {});

      const results = await Promise.allSettled([
        requests().desire([db.name], "launched", "early start"),
        requests().restart([disk.name], "restart"),
        requests().move(db.name, undefined, "move"),
      ]);

      for (const result of results.slice(isCrashing ? 1 : 0)) {
        if (!("reason" in result && /cannot start or move/.test(result.reason))) {
          world.judge.object("a start or move is not refused during a repair");
        }
      }

      await wait(70_000);
      if (!lives(command)) world.judge.object("the command of a repair is interrupted");
    }

    if (ending === "request") await endRepair(leader(), request);
    if (ending === "lost client") boot.systemd.kill(watcher);
    if (ending === "partition") await tools.cutOff(home, 60_000);
    if (ending === "power cut") powerCut(home, 5_000, world);
    if (ending === "stop") await requests().desire([db.name], "loaded", "end");
    await expect("stuck: the repair does not end", () => leader().view.state.repairs.size === 0, 120_000);

    if (!isCrashing || ending === "stop") {
      await wait(5_000);
      if (lives(db.name) || lives(command)) {
        world.judge.object("something runs after the repair of a stopped service");
      }

      await requests().desire([db.name, disk.name], "launched", "start");
    }

    await serving(db);
    if (home.boot) startCommand(home.boot);
    await wait(3_000);
    home.boot?.systemd.kill(watcher);
    for (const unit of [watcher, command]) boot.files.delete(unitFilePath(unit));
    isOver = true;
  },
  { lease: () => ({ ...defaultLease, ttlMs: 20_000 }) },
);
