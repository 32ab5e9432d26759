import { readdirSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { localDatasetDirectoryOf } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { findTemplate } from "../../../../src/template/find.ts";
import { renderTemplate } from "../../../../src/template/render.ts";
import type { Settings } from "../../../../src/template/template.ts";
import { testCluster } from "../../../core/cluster/state.ts";

/** The directory that a unit would lose with its machine, in a cluster that has these units. */
function lost(name: string, units: Readonly<Record<string, string>>): string | undefined {
  const cluster = testCluster("m1");
  cluster.submit(units, "launched");
  return localDatasetDirectoryOf(createView(cluster.state, parseUnit).catalog, name)?.text;
}

const of = (...lines: string[]) => lost("x.service", { "x.service": `[Service]\n${lines.join("\n")}\n` });

test("state on the machine's own disk is found by what the file says", () => {
  assert.is(of("StateDirectory=x"), "/var/lib/x");
  assert.is(of("ExecStart=/usr/bin/redis-server --dir /var/lib/x --port 1"), "/var/lib/x");
  assert.is(of("ExecStart=/usr/sbin/mariadbd --datadir=/srv/db"), "/srv/db");
  assert.is(of("StateDirectory=x", "StateDirectory="), undefined);
});

test("what is no state is none", () => {
  const made = ["CacheDirectory=x", "LogsDirectory=x", "RuntimeDirectory=x", "ConfigurationDirectory=x"];
  assert.is(of(...made, "ExecStart=/bin/x --dir /var/cache/x --data-dir=/run/x --dir=relative"), undefined);
});

test("the files of an artifact are no state, because every machine gets them", () => {
  // biome-ignore lint/suspicious/noTemplateCurlyInString: a variable of systemd
  const artifact = "${ARTIFACT}";
  assert.is(of(`ExecStart=${artifact}/serve --dir ${artifact}/public`), undefined);
  assert.is(of(`ExecStart=${artifact}/serve --dir ${artifact}/public --data /srv/x`), "/srv/x");
});

test("nothing is said where it has a reason, or something brings the state along", () => {
  const state = "[Service]\nStateDirectory=x\n";
  const only = (more: string) => lost("x.service", { "x.service": `${state}${more}` });
  assert.is(only("[X-Fleet]\nGlobal=true\n"), undefined);
  assert.is(only("[X-Fleet]\nMachineID=m1\n"), "/var/lib/x");
  assert.is(only("[X-Fleet]\nConflicts=y.service\n"), "/var/lib/x");
  assert.is(only("[Unit]\nRequiresMountsFor=/var/lib/x\n"), undefined);

  const restore = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nRestore=x.service\n";
  const service = `[Unit]\nRequires=r.service\n${state}`;
  assert.is(lost("x.service", { "x.service": service, "r.service": restore }), undefined);

  const mount = "[Mount]\nWhat=/dev/sdb\nWhere=/var/lib/x\n";
  assert.is(lost("x.service", { "x.service": state, "var-lib-x.mount": mount }), undefined);
});

test("of what comes with Flotilla only a database on its machine's own disk has local state", async () => {
  const directory = new URL("../../../../units/", import.meta.url);
  const shipped = Object.fromEntries(
    readdirSync(directory).map((name) => [name, readFileSync(new URL(name, directory), "utf8")]),
  );

  const instance = (name: string) => name.replace("@.", "@1.");
  const all = Object.fromEntries(Object.entries(shipped).map(([name, text]) => [instance(name), text]));
  for (const name of Object.keys(all)) assert.is(lost(name, all), undefined, name);

  const rendered = async (template: string, settings: Settings) => {
    const { name, text } = renderTemplate(await findTemplate(template), settings);
    return lost(instance(name), { [instance(name)]: text });
  };

  assert.is(await rendered("redis@.service", {}), undefined);
  assert.is(await rendered("redis-sentinel.service", {}), undefined);
  assert.is(await rendered("redis.service", {}), undefined);
  assert.is(await rendered("redis.service", { mount: "/var/lib", local: "yes" }), "/var/lib/app-redis-data");

  const local = { name: "db", mount: "/var/lib", local: "yes" };
  assert.is(await rendered("mariadb.service", local), "/var/lib/db-data/data");
  for (const programs of ["", "/usr/lib/postgresql/17/bin"]) {
    assert.is(await rendered("postgresql.service", { ...local, programs }), "/var/lib/db-data/pgdata");
  }
});

test.run();
