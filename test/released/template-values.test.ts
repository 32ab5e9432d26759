import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readReleases } from "../../src/compat/released-templates.ts";
import { findTemplate } from "../../src/template/find.ts";
import { exampleSettings, renderTemplate } from "../../src/template/render.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { parseTemplate } from "../../src/template/template.ts";
import { FlotillaError } from "../../src/util/error.ts";

// Earlier releases took any string for some parameters. Whatever gave a working unit must still render.

const files = ["a.env", "my-key_2", "a@b+c", ""];
const paths = ["/etc/copy.key", "keys/copy.key", "../copy.key"];
const onMachine = { environment_file: "/etc/r.env" };

const secret = [
  [{}, files.slice(0, -1)],
  [onMachine, [...files, ...paths, "/etc/my backups/r.env", "~/r.env"]],
];

const follow = [
  [{}, files],
  [onMachine, [...files, ...paths]],
];

const only = (...values) => [[{}, values]];

/** By template and parameter: other settings, and the values that worked with them. */
const invocations = {
  "apply.service key": only(...files, "/root/.ssh/id_ed25519"),
  "apply.service environment": only(...files, "/etc/my units/apply.env"),
  "backup.service follow": follow,
  "backup.service secret": secret,
  "btrfs-backup.service follow": only(...files.slice(0, -1)),
  "btrfs-restore.service follow": only(...files.slice(0, -1)),
  "drbd.mount name": only("r0", "my-data_2"),
  "gluster.mount volume": [[{ access: "" }, ["gv0", "my-data_2"]]],
  "gluster.mount access": only("shared", "exclusive", ""),
  "postgresql.service password": only(...files),
  "postgresql.service hba": only(...files),
  "redis@.service fsync": only("always", "everysec", "no"),
  "redis@.service secret": secret.map(([more, values]) => [{ ...more, restore: true }, values]),
  "restore.service follow": follow,
  "restore.service secret": secret,
};

const releases = await readReleases();
const [released] = releases;

for (const [key, cases] of Object.entries(invocations)) {
  test(`${key} takes the values of 1601904`, async () => {
    const [name, parameter] = key.split(" ");
    const [earlier, present] = [
      parseTemplate(name, released[`templates/${name}.njk`]),
      await findTemplate(name),
    ];

    for (const [more, values] of cases) {
      for (const value of values) {
        const settings = { ...exampleSettings(earlier), environment_file: "", ...more, [parameter]: value };
        if (!earlier.parameters.environment_file) delete settings.environment_file;
        assert.is(renderTemplate(present, settings).name, renderTemplate(earlier, settings, released).name);
      }
    }
  });
}

test("every parameter whose type has become narrower than a string has such invocations", async () => {
  for (const release of releases) {
    for (const [path, text] of Object.entries(release).filter(([path]) => path.endsWith(".njk"))) {
      const present = await findTemplate(path.replace("templates/", ""));
      for (const [name, { type }] of Object.entries(parseTemplate(path, text).parameters)) {
        if (type === "string" && present.parameters[name].type !== type) {
          assert.ok(invocations[`${present.name} ${name}`], `${present.name} ${name}`);
        }
      }
    }
  }
});

test("paths are valid with environment_file, and only then", async () => {
  for (const sets of [["follow=/etc/copy.key"], ["repository=/y", "secret=/etc/r.env"]]) {
    const render = (...more) => renderArgument("backup.service", ["directory=/x", ...sets, ...more]);
    assert.match((await render("environment_file=/etc/r.env")).text, "\nEnvironmentFile=/etc/r.env\n");

    const refusal = await render().catch((error) => error);
    assert.instance(refusal, FlotillaError);
    assert.match(refusal.message, /\/etc\/.* is not .*file/);
  }
});

test.run();
