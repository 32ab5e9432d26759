// Refuses a path in File= or Secret= at which the service would not see the file, or would lose sight of its data.

import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import { spawnedBy } from "../../core/schedule/wanted.ts";
import { contextOf, listOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { isBelow } from "../../core/unit/values.ts";
import { type PlacedFile, placedFiles } from "../../core/unit/wanted-files.ts";

function describeObstacle({ catalog }: View, unit: Unit, { path }: PlacedFile): string | undefined {
  const ctx = contextOf(unit);
  if (unit.type !== "service") return "only a service can have one; list the file in the service's unit";
  if (ctx.file.sections.has("X-Container")) return "a container does not see it; mount the file with Volume=";

  const [socket] = catalog.spawners(unit.name);
  if (socket !== undefined) return `${socket} sets Accept=yes; mount the file with BindReadOnlyPaths=`;

  const root = ["RootDirectory", "RootImage"].find((key) => listOf(ctx, "Service", key).length > 0);
  if (root !== undefined) return `the unit sets ${root}=; mount the file with BindReadOnlyPaths=`;

  const data = unit.flotilla.data?.directories.find((directory) => isBelow(directory, path));
  return data && `that would hide the data in ${data}; choose another path`;
}

export const hooks: RequestHooks = {
  warnings: (view, given) => {
    // A socket may arrive after its template.
    const unit = view.catalog.get(spawnedBy(view, given.name) ?? "") ?? given;

    return placedFiles(unit.flotilla.files).flatMap((file) => {
      const obstacle = describeObstacle(view, unit, file);
      const message = `${file.name} has the path ${file.path}, but ${obstacle}`;
      return obstacle === undefined ? [] : [{ line: 1, message, isFault: true }];
    });
  },
};
