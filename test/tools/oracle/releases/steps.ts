// Performs a step of one deployment. A step is a command of flotillactl, with these abbreviations and additions:
//
//   apply, diff           take the deployment's directory
//   load, submit          without a unit, take all its files
//   replace UNIT...       a new revision of the first, and `start --replace` of all
//   release UNIT          a new revision, and `apply`
//   put STATE UNIT        sets the desired state through fleet's API
//   post STATE UNIT       sets it with `POST /v1/desired`
//   cycle UNIT            `put loaded`, and `put launched` 3 s after fleet's API has reported the stop
//   systemctl ARGUMENT... an administrator's command on m1
//   crash UNIT            its process on m1 fails
//   wait                  nothing
//
// All deployments take `upgrade`, `drain MACHINE` and `power-cut MACHINE` together, so play.ts performs those.
import { randomUUID } from "node:crypto";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { waitUntil } from "../../rig/process.ts";
import type { Flotillactl } from "../client.ts";
import type { Copy } from "../copy.ts";
import { writeUnits } from "../managers.ts";
import { parseStep, type Step } from "../scenario.ts";
import type { Cluster } from "./cluster.ts";

/** For a request to the API, the status is that of HTTP. */
export type StepResult = Awaited<ReturnType<Flotillactl>>;

export const DONE: StepResult = { isSuccess: true, status: 0, output: "" };
export const TIMEOUT = "--timeout=120";

const VERBS_WITHOUT_TIMEOUT = ["submit", "diff", "ready", "rollout"];

const REPORT_LIMIT_MS = 120_000;

/** The API reports a stop before the machine has made it, so on a busy host the start may overtake it. */
const STOPPED_MS = 3000;

async function send({ socket }: Cluster, method: string, path: string, body?: object): Promise<StepResult> {
  const headers = { "Content-Type": "application/json", "Idempotency-Key": randomUUID() };
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    request({ socketPath: socket, method, path, headers }, resolve)
      .on("error", reject)
      .end(JSON.stringify(body)),
  );

  const status = response.statusCode!;
  return { isSuccess: status < 300, status, output: await text(response) };
}

const put = (cluster: Cluster, desiredState: string, unit: string): Promise<StepResult> =>
  send(cluster, "PUT", `/fleet/v1/units/${unit}`, { desiredState });

async function cycle(cluster: Cluster, unit: string): Promise<StepResult> {
  const stop = await put(cluster, "loaded", unit);
  if (!stop.isSuccess) {
    return stop;
  }

  await waitUntil(REPORT_LIMIT_MS, `fleet's API reports the stop of ${unit}`, async () => {
    const { output } = await send(cluster, "GET", `/fleet/v1/units/${unit}`);
    return JSON.parse(output).currentState !== "launched";
  });

  await sleep(STOPPED_MS);
  return put(cluster, "launched", unit);
}

const systemctl = ({ rig }: Cluster, ...args: string[]): Promise<StepResult> =>
  rig.machines[0]!.exec("systemctl", ...args).then(
    () => DONE,
    (error: Error) => ({ isSuccess: false, status: 1, output: error.message }),
  );

function argumentsOf(copy: Copy, verb: string, words: string[]): string[] {
  const directory = `${copy.directory}/units`;

  switch (verb) {
    case "apply":
      return [verb, directory, ...words];
    case "diff":
      // It inspects the units of all deployments on the machines.
      return [verb, directory, "--request-timeout=120"];
    case "load":
    case "submit": {
      const names = words.length > 0 ? words : Object.keys(copy.scenario.units);
      return [verb, ...names.map((name) => `${directory}/${copy.qualify(name)}`)];
    }
    case "replace":
      copy.revise(words[0]!);
      return ["start", "--replace", ...writeUnits(directory, copy, words)];
    case "release":
      words.forEach(copy.revise);
      writeUnits(directory, copy, words);
      return ["apply", directory];
    default:
      return [verb, ...words.map((word) => copy.qualify(word).replace("{prefix}", copy.prefix))];
  }
}

export async function performStep(cluster: Cluster, copy: Copy, step: Step): Promise<StepResult> {
  const { verb, words } = parseStep(step);
  const unit = copy.qualify(words.at(-1) ?? "");

  switch (verb) {
    case "wait":
      return DONE;
    case "put":
      return put(cluster, words[0]!, unit);
    case "post":
      return send(cluster, "POST", "/v1/desired", { names: [unit], desired: words[0] });
    case "cycle":
      return cycle(cluster, unit);
    case "systemctl":
      return systemctl(cluster, ...words.map(copy.qualify));
    case "crash":
      return systemctl(cluster, "kill", "--signal=USR1", unit);
    default: {
      const needsTimeout = !VERBS_WITHOUT_TIMEOUT.includes(verb) && !step.includes("--timeout");
      return cluster.flotillactl(...argumentsOf(copy, verb, words), ...(needsTimeout ? [TIMEOUT] : []));
    }
  }
}
