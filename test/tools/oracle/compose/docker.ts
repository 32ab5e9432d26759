// The reference: Debian 13's Docker and Docker Compose on one plain machine. It pulls nothing, and has no name server.
import pLimit from "p-limit";
import type { Rig } from "../../rig/rig.ts";
import type { Result } from "../client.ts";
import { parseStep } from "../scenario.ts";
import { packImage } from "./observe.ts";
import { directoryOf, NOTHING, reboot, resultOf, type Side } from "./play.ts";
import { APPLIES, IMAGE, type Project } from "./projects.ts";

/** The rig ends a program after a minute, so the commands must not slow each other down much. */
const inTurn = pLimit(5);

export const dockerPackages = ["docker.io", "docker-cli", "docker-compose"];

export async function openDocker(rig: Rig): Promise<Side> {
  const machine = rig.machines[0]!;

  await machine.exec("systemctl", "enable", "--now", "docker.socket", "docker.service");
  await machine.exec("docker", "import", `${rig.storage.mountPoint}/${await packImage(rig)}`, IMAGE);

  const compose = (project: Project, ...args: string[]): Promise<Result> => {
    const directory = `${rig.storage.mountPoint}/${directoryOf(project)}`;
    return inTurn(() => resultOf(machine.exec("env", "-C", directory, "docker", "compose", ...args)));
  };

  return {
    name: "Compose",
    rig,
    command: async (project, step) => {
      const { verb, words } = parseStep(step);
      if (verb === "move") {
        return NOTHING;
      }

      return APPLIES.includes(verb)
        ? compose(project, "up", "--detach", "--pull=never")
        : compose(project, verb, ...words);
    },
    stopContainer: ({ project, service }) =>
      resultOf(machine.exec("docker", "stop", `${project}-${service}-1`)),
    disturbMachine: async (step) => {
      if (step === "reboot") {
        await reboot(machine);
      }

      return NOTHING;
    },
    readStates: async (probes) => {
      const listing = await machine.exec("docker", "ps", "--all", "--format", "{{.Names}} {{.State}}");

      return [...listing.matchAll(/(p\d+)-(\w+)-1 (\w+)/g)].map(([text, project = "", service, state]) => {
        const hasProcess = probes.some((probe) => probe.project === project && probe.service === service);
        return { project, text, isBusy: state === "restarting" || hasProcess !== (state === "running") };
      });
    },
    remove: (project) => compose(project, "down"),
  };
}
