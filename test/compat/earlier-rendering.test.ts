import { appendFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { readReleases } from "../../src/compat/released-templates.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { renderTemplate } from "../../src/template/render.ts";
import { parseTemplate } from "../../src/template/template.ts";
import { workspaceSuite } from "../cli/workspace.ts";

const test = workspaceSuite("after an upgrade");
const sets = "--set name=cache --set local=yes";
const note = "keeps its definition from an earlier release";

for (const [index, release] of (await readReleases()).entries()) {
  const template = parseTemplate("redis.service.njk", release["templates/redis.service.njk"]);
  const { name, text } = renderTemplate(template, { name: "cache", local: true });

  test(`unchanged commands keep the service of release ${index}`, async ({
    cluster,
    units,
    run,
    write,
    place,
  }) => {
    await cluster.start({ [name]: text });
    const placement = cluster.replica.state.placements.get(name);
    const current = await run(0, `render redis.service ${sets}`);
    write({
      "d/flotilla.toml": '[[render]]\ntemplate = "redis.service"\nset = { name = "cache", local = true }',
    });
    await run(0, `render redis.service ${sets} -o out`);
    // A rendering that differs only in its comments needs no note: `apply` installs the comments, and restarts nothing.
    const isOutdated = parseUnit(name, current).hash !== parseUnit(name, text).hash;
    for (const line of [`start redis.service.njk ${sets}`, `start out/${name}`, "apply d"])
      assert.is((await run(0, line)).includes(note), isOutdated, line);
    assert.is(units.get(name).text, isOutdated ? text : current);
    assert.equal(cluster.replica.state.placements.get(name), placement);

    assert.match(
      await run(1, `start redis.service.njk ${sets} --set port=1`),
      /the definition of \S+ differs from the version in the cluster/,
    );
    appendFileSync(place(`out/${name}`), "[Service]\nNice=1\n");
    assert.match(
      await run(1, `start out/${name}`),
      /the definition of \S+ differs from the version in the cluster/,
    );
    await run(0, index === 0 ? `start --replace redis.service.njk ${sets}` : "apply d --rerender");
    assert.is(units.get(name).text, current);
  });

  test(`submit keeps the example units of release ${index}`, async ({ units, run, write }) => {
    const paths = Object.keys(release).filter((path) => path.startsWith("units/"));
    write(release);
    await run(0, "submit", ...paths);
    const before = structuredClone(units);
    await run(0, "submit", ...paths.map((path) => fileURLToPath(new URL(`../../${path}`, import.meta.url))));
    assert.equal(units, before);
  });
}

test("a script that shipped beside a template is kept with its unit, unless the user edits it", async ({
  run,
  write,
  place,
  units,
}) => {
  const [release] = (await readReleases()).filter((files) => files["templates/btrfs-copy.sh"]);
  const template = parseTemplate("x.njk", release["templates/btrfs-backup.service.njk"]);
  const { name, text } = renderTemplate(template, { name: "db", directory: "/srv/db" });
  write({ [name]: text, "btrfs-copy.sh": release["templates/btrfs-copy.sh"], "copy.key": "key" });
  await run(0, `submit ${name}`);
  const before = structuredClone(units);
  const written = await run(0, "render btrfs-backup.service --set name=db --set directory=/srv/db -o .");
  assert.is((await run(0, `submit ${name}`)).includes(note), written.includes("updated"));
  assert.equal(units, before);
  appendFileSync(place("btrfs-copy.sh"), "true\n");
  await run(1, `submit ${name}`);
});

test("a command whose path may contain a space is not split silently", async ({ run }) => {
  const render = (command) => run(0, "render instance@.service --set name=x --set", `command=${command}`);
  assert.match(await render("/opt/my app/run"), 'is split into ["/opt/my","app/run"]');
  assert.not.match(await render("/bin/sh scripts/run"), "Warning");
  const quoted = await render('"/opt/my app/run"');
  assert.match(quoted, 'ExecStart="/opt/my app/run"');
  assert.not.match(quoted, "Warning");
});

test.run();
