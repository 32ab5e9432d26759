// Where the data of a Compose project should lie depends on what the machines already have at its paths. The first
// endpoint finds that out for the client's conversion (../decisions/compose/layout.ts). The others read and set the
// cluster's default storage for new projects.

import pLimit from "p-limit";
import { z } from "zod";
import { machineRef, type Of } from "../../../api/contract/common.ts";
import { type Leading, machineRefOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { proposeRequest } from "../../../core/leader/requests/requests.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { describeError } from "../../../util/error.ts";
import { volumeNameIn } from "../../datasets/options/data.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { holdings, pathStates } from "../scripts/inspect-paths.ts";
import { storageMethods } from "../state.ts";

const storageSurvey = z.strictObject({
  machines: z.number().describe("the number of machines"),
  unanswered: z.array(z.strictObject({ machine: machineRef, problem: z.string() })),
  found: z
    .array(
      z.strictObject({
        question: z.string(),
        machine: machineRef,
        path: z.string(),
        exists: z.boolean(),
        state: z.enum(pathStates),
        holds: z
          .enum(holdings)
          .optional()
          .describe("a SQLite database, another file with contents, or only empty directories"),
      }),
    )
    .describe("the paths that exist, or are on a file system of their own"),
  dataset: z
    .strictObject({
      machine: machineRef,
      directory: z.string().describe("where its files are, also while the project is stopped"),
      isUsed: z.boolean().describe("whether the project has run with it"),
      isUnmounted: z
        .boolean()
        .describe("it is on the synchronous volume of a destroyed project, so `found` lacks its files"),
    })
    .nullable(),
  homes: z.record(z.string(), z.string()).describe("the machine ID of each placed unit of any project"),
  launched: z.array(z.string()).describe("those of these units that run, or are meant to"),
});

export type StorageSurvey = Of<typeof storageSurvey>;

export const storageRoute = route("POST /v1/projects/:name/storage", "operate", {
  summary: "Find out which machines have files at the paths of a Compose project, without changing anything",
  isKeyless: true,
  body: z.strictObject({
    paths: z
      .array(
        z
          .string()
          .max(4096)
          .regex(/^[/~][^\0\n]*$/),
      )
      .max(2000),
  }),
  answer: storageSurvey,
  handle: ({ leading, path, body }) => surveyStorage(leading, path.name, body.paths),
});

const defaultStorage = z.strictObject({ storage: z.enum(storageMethods) });

export const defaultStorageRoutes = [
  route("GET /v1/default-storage", "read", {
    summary: "Get the default storage of new Compose projects",
    answer: defaultStorage,
    handle: async ({ leading }) => ({ storage: leading.leader.view.state.defaultStorage }),
  }),
  route("POST /v1/default-storage", "admin", {
    summary: "Change the default storage of new Compose projects",
    body: defaultStorage,
    answer: defaultStorage,
    handle: async ({ leading, body, key }) => {
      await proposeRequest(leading.leader, { kind: "set-default-storage", ...body }, key);
      return body;
    },
  }),
];

const LOGINS_MAX = 16;

async function surveyStorage(
  leading: Leading,
  project: string,
  questions: readonly string[],
): Promise<StorageSurvey> {
  const { view, controllers } = leading.leader;
  const { machines, newestData, placements, units } = view.state;
  const dataset = newestData.get(`${project}.service`);
  const declared = dataDirectoryOf(project);
  const prefix = dataset?.paths?.mounts ? dataset.paths.directory : "";
  const paths = questions.map((path) => (isBelow(path, declared) ? prefix + path : path));
  const unanswered: StorageSurvey["unanswered"][number][] = [];

  const ask = async (record: MachineRecord): Promise<StorageSurvey["found"]> => {
    const machine = machineRefOf(leading, record.id);
    const isOutdated = dataset !== undefined && dataset.machine !== record.id;
    try {
      if (record.status === "lost") throw new Error("the machine is lost");

      return (await leading.machineRequests.inspectPaths(record, paths))
        .map(({ index, ...one }) => ({ ...one, machine, question: questions[index] ?? "" }))
        .filter(({ question }) => !isOutdated || !isBelow(question, declared));
    } catch (error) {
      unanswered.push({ machine, problem: describeError(error) });
      return [];
    }
  };

  const inTurn = pLimit(LOGINS_MAX);
  const inOrder = [...machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  const found = (await Promise.all(inOrder.map((machine) => inTurn(() => ask(machine))))).flat();
  const placed = [...placements.values()].filter(({ unit }) => view.catalog.get(unit)?.compose);

  const launched = placed.filter(({ unit, machine }) => {
    const active = controllers.get(machine)?.units?.of(unit).active;
    return units.get(unit)?.desired === "launched" || active === "active" || active === "deactivating";
  });

  return {
    machines: machines.size,
    unanswered,
    found,
    dataset: dataset
      ? {
          machine: machineRefOf(leading, dataset.machine),
          directory: prefix + declared,
          isUsed: dataset.stay > 0,
          isUnmounted: volumeNameIn(prefix) !== undefined && !units.has(`${project}.service`),
        }
      : null,
    homes: Object.fromEntries(placed.map(({ unit, machine }) => [unit, machine])),
    launched: launched.map(({ unit }) => unit),
  };
}
