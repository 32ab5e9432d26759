// What the operator does in the steps of a single service. No command has a flag that accepts a loss.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { waitUntil } from "../rig/process.ts";
import type { Machine } from "../rig/rig.ts";
import {
  type Deployment,
  dataDirectoryOf,
  filesDirectoryOf,
  filesOf,
  isPackage,
  redisServer,
} from "./files.ts";
import type { Answer, Command, Observation } from "./judge.ts";
import { isCompose, isTemplate, type Life, type OwnStep, SEEDS_PER_BLOCK } from "./lives.ts";
import type { Site } from "./site.ts";

export interface Service {
  readonly life: Life;
  deployment: Deployment;
  /** The answers since the last judgement. */
  readonly answers: Answer[];
}

export type Outcome = Pick<Observation, "commands" | "sources">;

/** Each seed has ports to spare for its renames. */
export const createService = (life: Life): Service => ({
  life,
  deployment: { name: `s${life.seed}`, port: 10_000 + (life.seed % SEEDS_PER_BLOCK) * 20 },
  answers: [],
});

const createDirectories = (machine: Machine, { life, deployment }: Service): Promise<string> =>
  machine.exec(
    ...["install", "-d", "-o", "redis", "-g", "redis", "-m", "750"],
    ...[dataDirectoryOf(life, deployment), filesDirectoryOf(life, deployment)],
  );

export async function installPackages(machine: Machine, services: readonly Service[]): Promise<void> {
  for (const service of services.filter(({ life }) => isPackage(life)))
    await createDirectories(machine, service);
  await machine.sync();
}

function apply(site: Site, life: Life, deployment: Deployment): Promise<Command> {
  const directory = `seed-${life.seed}`;
  rmSync(directory, { recursive: true, force: true });

  for (const [path, text] of Object.entries(filesOf(life, deployment))) {
    mkdirSync(dirname(`${directory}/${path}`), { recursive: true });
    writeFileSync(`${directory}/${path}`, text);
  }

  return site.flotillactl("apply", directory);
}

/** Runs the commands until one fails. */
async function inTurn(...commands: (() => Promise<Command>)[]): Promise<Command[]> {
  const results: Command[] = [];
  for (const command of commands) {
    results.push(await command());
    if (!results.at(-1)!.isSuccess) break;
  }

  return results;
}

/** The service runs without Flotilla until it has acknowledged a write. */
async function runByHand(machine: Machine, service: Service): Promise<void> {
  const { life, deployment, answers } = service;
  const unit = `former-${deployment.name}`;
  const server = `${redisServer(deployment.port)} --dir ${filesDirectoryOf(life, deployment)}`;

  await createDirectories(machine, service);
  await machine.exec("systemd-run", `--unit=${unit}`, "--uid=redis", ...server.split(" "));
  await waitUntil(120_000, `${unit} answers`, () => answers.length > 0);
  await machine.exec("systemctl", "stop", unit);
}

/** If a second machine has files too, the operator deletes them after the refusal. */
async function adopt(site: Site, service: Service, isAmbiguous: boolean): Promise<Outcome> {
  const { life, deployment } = service;
  const { machines } = site.rig;
  const [source, other] = [0, 1].map((offset) => machines[(life.seed + offset) % machines.length]!) as [
    Machine,
    Machine,
  ];

  await runByHand(source, service);
  if (!isAmbiguous) return { commands: [await apply(site, life, deployment)] };

  const leftover = `${filesDirectoryOf(life, deployment)}/old.rdb`;
  await createDirectories(other, service);
  await other.exec("sh", "-c", 'echo old >"$0"', leftover);

  const commands = [await apply(site, life, deployment)];
  if (!commands[0]!.isSuccess) {
    await other.exec("rm", leftover);
    commands.push(await apply(site, life, deployment));
  }

  return { commands, sources: [source.name, other.name] };
}

/** The operator only changes the name. After a refusal, they take the way that keeps the data, if there is one. */
async function rename(site: Site, service: Service): Promise<Command[]> {
  const { life, deployment: former } = service;
  const name = `s${life.seed}r${(former.port % 20) + 1}`;

  const careless = await apply(site, life, { ...former, name });
  if (careless.isSuccess) {
    service.deployment = { ...former, name };
    return [careless];
  }

  const renamed = { name, port: former.port + 1 };
  const destroy = () => site.flotillactl("destroy", former.name);

  if (!isTemplate(life) && !isCompose(life)) {
    service.deployment = renamed;
    return [careless, ...(await inTurn(destroy, () => apply(site, life, renamed)))];
  }

  if (!life.hasCopies) return [careless];

  // The directory follows the name, so the data are copied. Clients change to the new port afterwards.
  // The refusal of a template names the command that lets the new service start beside the former.
  const chooseMachine = () => site.flotillactl("data", "import", `${name}.service`, "--from", "m1", "--yes");
  const commands = await inTurn(
    () => site.flotillactl("stop", former.name),
    ...(isTemplate(life) ? [chooseMachine] : []),
    () => apply(site, life, renamed),
    () => site.flotillactl("backup", "restore", former.name, "--into", name, "--yes"),
    destroy,
  );

  service.deployment = renamed;
  return [careless, ...commands];
}

export async function perform(site: Site, service: Service, step: OwnStep): Promise<Outcome> {
  const { life, deployment } = service;

  switch (step) {
    case "apply":
      return { commands: [await apply(site, life, deployment)] };
    case "adopt":
    case "adopt-ambiguous":
      return adopt(site, service, step === "adopt-ambiguous");
    case "rename":
      return { commands: await rename(site, service) };
    case "restore":
      return {
        commands: await inTurn(
          () => site.flotillactl("backup", "run", deployment.name),
          () => site.flotillactl("backup", "restore", deployment.name, "--yes"),
        ),
      };
    default:
      return { commands: [await site.flotillactl(step, deployment.name)] };
  }
}
