import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createCatalog } from "../../../src/core/schedule/catalog.ts";
import type { View } from "../../../src/core/schedule/view.ts";
import { parseUnit, type Unit } from "../../../src/core/unit/unit.ts";
import { derivedUnitsFor } from "../../../src/features/datasets/scripts/derived-units.ts";
import { describeRelease, keepsProgram } from "../../../src/features/rollouts/commands/release-snapshot.ts";
import { datasetsOfRelease } from "../../../src/features/rollouts/decisions/restore-points.ts";

const service = (name: string, more: string): Unit =>
  parseUnit(`${name}.service`, `[Service]\nExecStart=/bin/true\n${more}\n`);

const withData = (name: string, more = ""): Unit =>
  service(name, `[X-Flotilla]\nData=/srv/${name}\nDataStandby=yes\n${more}`);

function datasetsOf(known: readonly Unit[], released: readonly Unit[]): Record<string, string> {
  const catalog = createCatalog();
  for (const unit of known) {
    const derived = derivedUnitsFor(unit, { paths: { directory: `/srv/${unit.name}` }, standby: "btrfs" });
    for (const one of [unit, ...derived]) catalog.set(one);
  }

  const units = new Map(known.map(({ name }) => [name, {}]));
  const view = { catalog, state: { units, newestData: units } } as unknown as View;
  return Object.fromEntries(
    [...datasetsOfRelease(view, describeRelease(released))].map(([name, users]) => [name, users.join(" ")]),
  );
}

test("a new migration includes the database and its own dependants, but a mere client does not", () => {
  const migrate = service("migrate", "Type=oneshot\n[X-Flotilla]\nAfter=db.service");
  const web = service("web", "[X-Flotilla]\nAfter=db.service migrate.service");
  assert.equal(datasetsOf([withData("db")], [web]), {});
  assert.equal(datasetsOf([withData("db")], [web, migrate]), {
    "db.service": "db.service migrate.service web.service",
  });
});

test("the release of a project leaves out another project of its group", () => {
  const shop = withData("shop", "[Unit]\nX-ComposeProject=shop");
  const blog = withData("blog", "[Unit]\nX-ComposeProject=blog\n[X-Fleet]\nMachineOf=shop.service");
  const web = service("shop-web@1", "[Unit]\nX-ComposeProject=shop");
  assert.equal(datasetsOf([shop, blog, web], [web]), { "shop.service": "shop-web@1.service shop.service" });
});

test("only a release that keeps the program may begin without a snapshot", () => {
  const known = withData("db");
  const keeps = (unit: Unit) => keepsProgram({ known, local: { unit } });
  assert.ok(keeps(withData("db", "DataInterval=1h\nMaxDataLoss=5h\n")));
  assert.not.ok(keeps(withData("db", "[Service]\nEnvironment=VERSION=2")));
});

test.run();
