import { roleOf, userOf } from "../../data/directory-role.ts";
import { FlotillaError } from "../../error.ts";
import { linkTo } from "../../leader/data/datasets.ts";
import { datasetOf } from "../../leader/orders/data-orders.ts";
import * as contract from "../contract/contract.ts";
import { type Route, route } from "../server/route.ts";
import { viewDataset } from "../views/dataset.ts";
import { confirmed, type Leading, revisionAfter, revisionOf } from "./leading.ts";

export const dataRoutes: readonly Route[] = [
  route("GET /v1/datasets", "operate", {
    summary: "List datasets, with their directories and sizes on each machine",
    query: contract.datasetsQuery,
    answer: contract.datasetsAnswer,
    handle: async ({ leading, query: { name } }) => {
      const { newestData, replicaSets } = leading.leader.view.state;
      const names = name === undefined ? [...newestData.keys(), ...replicaSets.keys()].sort() : [name];
      const datasets = await Promise.all(names.map((unit) => viewDataset(leading, unit)));
      return { ...revisionOf(leading), datasets };
    },
  }),
  route("POST /v1/datasets/:name/accept-loss", "operate", {
    summary: "Let a waiting service start without its latest data",
    answer: contract.revisionAnswer,
    handle: ({ leading, path, key }) => revisionAfter(leading, leading.orders.acceptDataLoss(path.name, key)),
  }),
  route("POST /v1/datasets/:name/delete-directory", "admin", {
    summary: "Delete one directory of a dataset from a machine",
    body: contract.deleteDataRequest,
    answer: contract.revisionAnswer,
    handle: ({ leading, path, body }) =>
      revisionAfter(leading, deleteDirectory(leading, path.name, body.machine, body.path)),
  }),
  route("DELETE /v1/datasets/:name", "admin", {
    summary: "Forget a dataset; its files stay on the machines",
    answer: contract.revisionAnswer,
    handle: ({ leading, path, key }) => revisionAfter(leading, leading.orders.forgetDataset(path.name, key)),
  }),
];

async function deleteDirectory(leading: Leading, unit: string, machine: string, path: string): Promise<void> {
  const { view } = leading.leader;
  const { paths, isMarked } = datasetOf(view, unit);
  // Without a backup or restore unit, the directory is only a guess from the service's file.
  if (!paths || !isMarked)
    throw new FlotillaError("dataset-unmanaged", `the cluster does not manage the files of ${unit}`, {
      hint: `delete them manually, then run flotillactl data forget ${unit}`,
    });
  const link = linkTo(leading.leader, machine);
  const found = (await link.listData(paths)).find((one) => one.path === path);
  // A deposed leader does not know where the service runs now.
  await confirmed(leading);
  if (!found || roleOf(datasetOf(view, unit), machine, found) === undefined)
    throw new FlotillaError(
      "directory-not-found",
      `${path} on machine ${machine} is not a directory of ${unit}`,
      {
        hint: `run flotillactl data list ${unit} to see its directories`,
      },
    );
  const user = userOf(view, unit, machine, found);
  if (user !== undefined)
    throw new FlotillaError(
      "dataset-in-use",
      `${path} on machine ${machine} is in use by ${user} and was not deleted`,
    );
  await link.deleteData(paths.directory, found);
}
