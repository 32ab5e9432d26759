import * as assert from "uvu/assert";
import { declaredPaths } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeGenerator, saveEverything } from "./generator.ts";

const test = workspaceSuite("renames and second directories");
test.before.each(fakeGenerator);

test.before.each(({ cluster }) => {
  saveEverything(cluster);
  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions) => ({
      answers: new Map(questions.map((question) => [question, "found"])),
    });
  }
});

const service = "[Service]\nExecStart=/bin/app\n";
const global = "[X-Fleet]\nGlobal=yes\n";

/** What Podman's generator repeats in the service. Without an image, nothing is pinned. */
const claim = "[X-Container]\nContainerName=agent\n";
const prune = "apply d --prune --prune-data --prune-secrets --yes --timeout 15";

/** The directory of each kind of unit, for a given name. */
const kinds = {
  "global service": (name) => ({ [`d/${name}.service`]: service + global }),
  instance: (name) => ({
    [`d/${name}@.service`]: `${service}[X-Flotilla]\nPort=http:80\n`,
    "d/flotilla.toml": `start = ["${name}@{1..2}"]`,
  }),
  timer: (name) => ({
    [`d/${name}.service`]: `${service}Type=oneshot\n`,
    [`d/${name}.timer`]: "[Timer]\nOnCalendar=daily\n",
  }),
  mount: (name) => ({
    [`d/mnt-${name}.mount`]: `[Mount]\nWhat=/dev/sdb\nWhere=/mnt/${name}\n`,
    "d/db.service": `[Unit]\nRequiresMountsFor=/mnt/${name}\n${service}`,
  }),
  "global container": (name) => ({
    [`d/${name}.container`]: `[Container]\nImage=agent\nContainerName=agent\nExec=${name}\n${global}${claim}`,
  }),
  "service with an address": (name) => ({
    [`d/${name}.service`]: `${service}[X-Flotilla]\nAddress=192.0.2.77/24\n`,
  }),
  "service with data and a secret": (name) => ({
    [`d/${name}.service`]: `${service}[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\nSecret=key\n`,
    "d/key": `secret of ${name}`,
  }),
  "only service of a project": (name) => ({
    "d/compose.yaml": `services: { ${name}: { image: web, volumes: ["data:/data"] } }\nvolumes: { data: {} }`,
  }),
  "service of a project": (name) => ({
    "d/compose.yaml": `services:
  proxy: { image: proxy, depends_on: [${name}] }
  ${name}: { image: web, volumes: ["data:/data"] }
volumes: { data: {} }`,
  }),
  project: (name) => ({
    "d/compose.yaml": `name: ${name}\nx-flotilla: { address: 192.0.2.77/24 }\nservices:\n  web: { image: web, container_name: web }\n`,
    "d/flotilla.toml": 'owns = ["former*", "latter*"]',
  }),
};

/** The units that are installed on the machines, with their states. */
const installed = ({ machines }) =>
  Object.values(machines)
    .flatMap(({ files, active }) =>
      [...files.keys()]
        .flatMap((path) => /system\/(?!flotilla)([^/]+)$/.exec(path)?.[1] ?? [])
        .map((name) => `${name} ${active.get(name) ?? "inactive"}`),
    )
    .sort();

for (const [kind, filesOf] of Object.entries(kinds)) {
  test(`a renamed ${kind} takes the place of the former`, async ({ write, remove, run, cluster, units }) => {
    write(filesOf("former"));
    await run(0, "apply d");

    const before = installed(cluster);
    assert.match(before.join(), "former");

    remove("d");
    write(filesOf("latter"));
    await run(0, prune);
    assert.equal(installed(cluster), before.map((name) => name.replace("former", "latter")).sort());
    assert.not.match([...units.keys()].join(), "former");
  });
}

for (const [kind, failing] of [
  ["global container", "latter.service"],
  ["instance", "latter@1.service latter@2.service"],
  ["service with an address", "latter.service"],
  ["service with data and a secret", "latter.service"],
  ["only service of a project", "d-latter.service"],
  ["service of a project", "d-latter.service"],
  ["project", "latter-web.service"],
]) {
  test(`the former ${kind} returns if its successor fails`, async ({
    write,
    remove,
    run,
    cluster,
    units,
  }) => {
    const definitions = () =>
      [...units.values()]
        .filter(({ name }) => name.includes("former"))
        .map(({ text, files }) => JSON.stringify([text, files]))
        .sort();

    const machines = Object.values(cluster.machines);
    write(kinds[kind]("former"));
    await run(0, "apply d");

    const before = installed(cluster);
    const stored = definitions();
    remove("d");
    write(kinds[kind]("latter"));

    for (const { results } of machines) {
      for (const name of failing.split(" ")) results.set(`start ${name}`, "failed");
    }

    const output = await run(1, prune);
    assert.match(output, /Not removed|Restored/, output);

    await cluster.pass(5_000);
    assert.equal(installed(cluster), before, output);
    assert.equal(definitions(), stored);

    for (const { results } of machines) results.clear();
    await run(0, prune);
  });
}

for (const obstacle of ["another unit fails", "it is still starting"]) {
  test(`a successor stays if ${obstacle}`, async ({ write, remove, run, cluster, units }) => {
    const filesOf = kinds["service with data and a secret"];
    write(filesOf("former"));
    await run(0, "apply d");
    remove("d");
    write({ ...filesOf("latter"), "d/other.service": "[Service]\nExecStart=/bin/other\n" });

    for (const { results, link, become } of Object.values(cluster.machines)) {
      const { start } = link;
      if (obstacle === "another unit fails") {
        results.set("start other.service", "failed");
      } else {
        link.start = (unit) =>
          unit === "latter.service" ? new Promise(() => become(unit, "activating")) : start(unit);
      }
    }

    assert.match(await run(obstacle === "another unit fails" ? 1 : 6, prune), "Removed: former.service");
    assert.equal([units.has("former.service"), units.get("latter.service").desired], [false, "launched"]);
  });
}

test("a renamed service keeps its data", async ({ write, remove, run, cluster }) => {
  const text = `${service}[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\n`;
  const placeOf = (unit) => [cluster.home(unit), declaredPaths(cluster.leader.view, unit)];
  write({ "d/former.service": text });
  await run(0, "apply d");

  const before = placeOf("former.service");
  remove("d");
  write({ "d/latter.service": text });

  const output = await run(0, prune);
  assert.equal(placeOf("latter.service"), before);
  assert.match(output, "is removed first, because latter.service takes over");
});

for (const isSeparate of [false, true]) {
  test(`a rename without --prune is refused, and its remedy works ${isSeparate ? "after" : "without"} a separate start`, async ({
    write,
    remove,
    run,
    cluster,
  }) => {
    const text = `${service}[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\n`;
    const placeOf = (unit) => [cluster.home(unit), declaredPaths(cluster.leader.view, unit)];
    write({ "d/former.service": text, "d/flotilla.toml": 'owns = ["*"]' });
    await run(0, "apply d");

    const before = placeOf("former.service");
    remove("d/former.service");
    write({ "d/latter.service": text });

    const refusal = await run(1, "apply d");
    assert.match(
      refusal,
      /latter.service would start without the data of former.service.*apply --prune --prune-data/s,
    );
    assert.not(cluster.replica.state.units.has("latter.service"));

    if (isSeparate) {
      const other = before[0] === "m1" ? "m2" : "m1";
      await run(0, /flotillactl (data import \S+ --from) MACHINE/.exec(refusal)[1], other);
      await run(0, "apply d");
      assert.is(cluster.home("latter.service"), other);

      const output = await run(0, prune);
      assert.match(output, /Warning: .*latter.service does not have the data of former.service/);

      const [, destroy, forget] = /flotillactl (destroy \S+) and flotillactl (data forget [\w.]+)/.exec(
        output,
      );
      await run(0, destroy);
      await run(0, forget, "--yes");
    }

    assert.not.match(await run(0, prune), "the data of former.service");
    assert.equal(placeOf("latter.service"), before);
  });
}

test("a second directory is not told to prune the first", async ({ write, run }) => {
  write({
    "shop/compose.yaml": "services: { web: { image: web } }",
    "a/a.service": service,
    "b/b.service": service,
  });

  await run(0, "apply shop");
  assert.match(await run(0, "apply a"), "1 new, 0 unchanged\n");

  const output = await run(0, "apply b");
  assert.match(output, /1 not in the directory .*owns/);
  assert.not.match(output, "--prune");
  assert.match(await run(7, "apply b --prune --dry-run"), /Warning: .*the project shop.*owns/);
});

test("the plan says so if a successor gets the address without the data", async ({ write, remove, run }) => {
  const filesOf = (name) => ({
    [`d/${name}.service`]: `${service}[X-Flotilla]\nAddress=192.0.2.77/24\nData=/var/lib/${name}\nDataStandby=yes\n`,
  });

  write(filesOf("former"));
  await run(0, "apply d");
  remove("d");
  write(filesOf("latter"));

  assert.match(
    await run(7, "apply d --prune --dry-run"),
    "takes over; no unit gets its data in /var/lib/former",
  );
});

test.run();
