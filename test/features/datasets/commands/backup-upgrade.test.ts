import * as assert from "uvu/assert";
import { parseUnitWith } from "../../../../src/core/unit/unit.ts";
import { dataLossOf, declaredPaths } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { release060 } from "../../../released/release.ts";

const test = workspaceSuite("backup upgrade");

const section = (directories: readonly string[]): string =>
  `[X-Flotilla]\n${directories.map((one) => `Data=${one}\n`).join("")}`;

/** Stores a service as 0.5.0 did, whose units save only the last directory. The recorded cluster has such units for `nest`. */
async function store(
  { leader },
  stem: string,
  own: readonly string[],
  dropIn: readonly string[] = [],
): Promise<void> {
  const secret = { kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=p" } as const;

  const adapt = (text: string): string =>
    text.replaceAll("/var/lib/nest/db", [...own, ...dropIn].at(-1)).replace(/\bnest\b/g, stem);

  const derived = release060
    .state()
    .units.filter(({ name }) => name.includes("@nest."))
    .map(({ name, text, files }) => parseUnitWith(adapt(name), adapt(text), files ?? []));

  const text = `[Service]\nExecStart=/bin/x\n${section(own)}DataBackup=/nas/${stem}\n`;
  const service = parseUnitWith(`${stem}.service`, text, [
    secret,
    { kind: "drop-in", name: "data.conf", text: section(dropIn) },
  ]);

  const units = [...derived, service].map(({ name, text, hash, attachments: files }) => ({
    name,
    text,
    hash,
    files,
  }));

  await leader.propose({ kind: "submit", units, replace: true, again: [], wereGlobal: [] });
}

test("an override of 0.5.0 keeps its directory, and the reset is explained", async ({ cluster, run }) => {
  await store(cluster, "inner", ["/srv/inner"], ["/srv/inner/db"]);
  await store(cluster, "outer", ["/srv/outer/db", "/srv/outer"]);
  await store(cluster, "over", ["/srv/over"], ["/big/over"]);
  assert.match(await run(0, "backup upgrade --yes"), "Upgraded inner.service, outer.service, over.service");

  const { view } = cluster.leader;
  assert.equal(
    ["inner", "outer", "over"].map((stem) => declaredPaths(view, `${stem}.service`).directory),
    ["/srv/inner/db", "/srv/outer", "/big/over"],
  );

  for (const name of ["inner.service", "over.service"]) {
    assert.match(dataLossOf(view, name, 0).remedy, "an empty Data=");
  }

  assert.match(await run(0, "backup upgrade"), "No backup or restore unit needs an upgrade");
});

test("a refusal is found beforehand, stops no other upgrade, and is listed", async ({
  cluster,
  run,
  units,
}) => {
  await store(cluster, "a", ["/srv/a1", "/srv/a2"]);
  await store(cluster, "b", ["/srv/b:1", "/srv/b2"]);
  await store(cluster, "c", ["/srv/c"]);

  const before = structuredClone(units);
  assert.match(
    await run(1, "backup upgrade --dry-run"),
    /move from .srv.a2 to .srv.a1.dataset.*Cannot upgrade b.service: .*colon/s,
  );
  assert.equal(units, before);
  assert.match(
    await run(1, "backup upgrade --yes"),
    /Upgraded a.service, c.service\n.*of b.service still need/s,
  );
  assert.not.match(await run(1, "backup upgrade --dry-run --json"), /[ac]\.service/);
});

test.run();
