import { appendFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { readRelease, readReleases } from "../../src/compat/released-templates.ts";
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
    for (const line of [`start redis.service.njk ${sets}`, `start out/${name}`, "apply d"]) {
      assert.is((await run(0, line)).includes(note), isOutdated, line);
    }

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

test("apply keeps a proxy of 0.9.0, and says what it lacks", async ({ run, write, units }) => {
  const release = await readRelease("ed57340");
  const { name, text } = renderTemplate(parseTemplate("x.njk", release["templates/caddy.service.njk"]), {});
  write({ [name]: text, "d/flotilla.toml": `submit = ["${name}"]\n[[render]]\ntemplate = "caddy.service"` });
  await run(0, `submit ${name}`);
  assert.match(await run(0, "apply d"), /apply --rerender.*\n.*may fail some of the CA's validations/);
  assert.is(units.get(name).text, text);
  assert.not.match(await run(0, "apply d --rerender"), "validations");
});

test("a command whose path may contain a space is not split silently", async ({ run }) => {
  const render = (command) => run(0, "render instance@.service --set name=x --set", `command=${command}`);
  assert.match(await render("/opt/my app/run"), 'is split into ["/opt/my","app/run"]');
  assert.not.match(await render("/bin/sh scripts/run"), "Warning");

  const quoted = await render('"/opt/my app/run"');
  assert.match(quoted, 'ExecStart="/opt/my app/run"');
  assert.not.match(quoted, "Warning");
});

test("a corrected expression restarts nothing, and does not hide later changes", async ({
  cluster,
  units,
  run,
  write,
}) => {
  const head = "[Service]\nExecStart=/bin/a\n";

  const apply = (account, options = "") => {
    write({
      "d/a.service.njk": `${head}{% if not account == "root" %}\nUser={{ account }}\n{% endif %}\n`,
      "d/flotilla.toml": `[[render]]\ntemplate = "a.service"\nset = { account = "${account}" }`,
    });
    return run(0, `apply d${options}`);
  };

  await cluster.start({ "a.service": head });
  await apply("root");
  assert.match(await apply("web"), note);
  assert.is(units.get("a.service").text, head);

  await apply("web", " --rerender");
  assert.match(units.get("a.service").text, "User=web");

  await apply("root");
  await apply("db");
  assert.match(units.get("a.service").text, "User=db");
});

for (const [suffix, stamp, off] of [
  ["njk", "\n# Rendered by Flotilla 0.9 or later\n", "no"],
  ["j2", "", "{{ 1 == 2 }}"],
]) {
  test(`a unit that 0.9.0 rendered from a .${suffix} file changes only on request`, async ({
    cluster,
    units,
    run,
    write,
  }) => {
    const unit = (word) => `[Service]\nExecStart=/bin/a ${word}\n`;

    const apply = async (open, options = "") => {
      write({
        [`d/a.service.${suffix}`]: unit('{{ "open" if open else "closed" }}'),
        "d/v.yml": `open: "${open}"`,
        "d/flotilla.toml": `[[render]]\ntemplate = "a.service.${suffix}"\nvalues = "v.yml"`,
      });

      await run(0, `apply d${options}`);
      return units.get("a.service").text;
    };

    const released = unit("open") + stamp;
    await cluster.start({ "a.service": released });
    assert.equal([await apply("yes"), await apply(off)], [released, released]);
    assert.match(await run(0, `start d/a.service.${suffix} --values d/v.yml`), note);
    assert.match(await apply(off, " --rerender"), "closed");
    assert.match(await apply("yes"), "open");
    assert.match(await apply(off), "closed");
  });
}

const applyValues = ({ run, write }, status: number, values: string, options = "") => {
  write({
    "d/a.service.j2": "[Service]\nExecStart=/bin/a {{ v }} {{ n }}\n",
    "d/v.yml": values,
    "d/flotilla.toml": '[[render]]\ntemplate = "a.service.j2"\nvalues = "v.yml"',
  });

  return run(status, `apply d${options}`);
};

test("a value that 0.10.0 cut changes only on request, and a typing error still fails", async (context) => {
  const released = "[Service]\nExecStart=/bin/a xz 1\n\n# Rendered by Flotilla 0.10 or later\n";
  const text = () => context.units.get("a.service").text;
  await context.cluster.start({ "a.service": released });

  assert.match(await applyValues(context, 0, "v: 'x{#9#}z'\nn: 1"), note);
  assert.match(await applyValues(context, 1, "v: '{{ n }}{{ typo }}'\nn: 1"), "typo has no value");
  assert.is(text(), released);

  assert.match(await applyValues(context, 0, "v: 'x{#9#}z'\nn: 1", " --rerender"), "0.10.0 remove it");
  assert.match(text(), "x{#9#}z 1");
});

test("a unit of 0.9.0 whose values cannot be expanded is kept, and can be edited", async (context) => {
  const released = "[Service]\nExecStart=/bin/a {{n}}-{{id}} 1\n\n# Rendered by Flotilla 0.9 or later\n";
  await context.cluster.start({ "a.service": released });

  for (const n of ["1", "2", "3"]) {
    assert.match(await applyValues(context, 0, `v: '{{n}}-{{id}}'\nn: ${n}`), "id has no value");
    assert.is(context.units.get("a.service").text, released.replace("}} 1", `}} ${n}`));
  }
});

test("apply renders only the .j2 files that flotilla.toml names", async ({ units, run, write }) => {
  write({
    "d/sub/a.service.j2": "[Service]\nExecStart=/bin/a {{ n }}\n",
    "d/b.service.j2": "{{ for_another_tool }}",
    "d/v.yml": "n: 5",
    "d/flotilla.toml": 'submit = ["a.service"]\n[[render]]\ntemplate = "sub/a.service.j2"\nvalues = "v.yml"',
  });

  await run(0, "apply d");
  assert.equal(
    [...units.values()].map(({ text }) => text),
    ["[Service]\nExecStart=/bin/a 5\n\n# Rendered by Flotilla 0.10 or later\n"],
  );
});

test("an empty line that cuts a continuation is a change, not a comment", async ({ cluster, run, write }) => {
  const unit = (gap) => `[Service]\nExecStart=/bin/ssh -o \\\n${gap}Compression=yes host\n`;
  await cluster.start({ "a.service": unit("\n") });

  const { generation } = cluster.replica.state.units.get("a.service");
  write({ "d/a.service": unit("") });
  assert.not.match(await run(0, "apply d"), "only comments");
  assert.is.not(cluster.replica.state.units.get("a.service").generation, generation);
});

test("a continuation that 0.8.0 cut is repaired only on request", async ({ cluster, units, run, write }) => {
  const head = "[Service]\nExecStart=/bin/a\nEnvironment=A=1 \\\n";
  await cluster.start({ "a.service": `${head}\nUrls=b\n` });
  write({ "d/a.service.njk": `${head}{% if true %}\nUrls=b\n{% endif %}\n` });
  assert.match(await run(0, "apply d"), note);
  assert.is(units.get("a.service").text, `${head}\nUrls=b\n`);

  await run(0, "apply d --rerender");
  const { text } = units.get("a.service");
  assert.match(text, `${head}Urls=b\n`);

  // The comment that apply has added is no difference.
  assert.not.match(await run(0, "start d/a.service.njk"), "differ");
  await run(0, "start --replace d/a.service.njk");
  assert.is(units.get("a.service").text, text);
});

test.run();
