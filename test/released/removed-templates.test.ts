import * as assert from "uvu/assert";
import { btrfsScript } from "../../src/features/datasets/scripts/program.ts";
import { withSuppliedPrograms } from "../../src/features/datasets/scripts/supplied-programs.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { workspaceSuite } from "../cli/workspace.ts";
import { storedFiles } from "./removed-templates.ts";

const test = workspaceSuite("removed templates");

const service = (name: string, needs: string): Record<string, string> => ({
  [`${name}.service`]: `[Unit]\nRequires=${needs}\nAfter=${needs}\n[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n`,
});

const secrets = { "copy.key": "key", "restic.env": "RESTIC_PASSWORD=p\n", "db.secret": "secret" };
const withBtrfs = { ...service("a", "a-restore.service"), ...storedFiles("btrfs", { "app-redis": "a" }) };
const withRestic = { ...service("b", "b-restore.service"), ...storedFiles("restic", { "app-redis": "b" }) };
const withDrbd = { ...service("c", "mnt-db.mount"), ...storedFiles("drbd") };

async function deploy({ write, run }, files: Record<string, string>): Promise<void> {
  write(
    Object.fromEntries(Object.entries({ ...secrets, ...files }).map(([name, text]) => [`d/${name}`, text])),
  );
  await run(0, "apply d");
}

const definitions = (units) =>
  [...units.values()].map(({ name, text, hash, files, filesVersion, desired }) =>
    structuredClone({ name, text, hash, files, filesVersion, desired }),
  );

test("the export of deployed units applies without a change", async (workspace) => {
  const { run, units, cluster } = workspace;
  await deploy(workspace, { ...withBtrfs, ...withRestic, ...withDrbd });
  await run(0, "export e --secrets");

  const state = () => [
    definitions(units),
    [...cluster.replica.state.placements].map(([name, { generation }]) => [name, generation]),
  ];
  const before = state();
  assert.ok(["a", "b", "c"].every((name) => cluster.replica.state.placements.has(`${name}.service`)));

  assert.match(await run(0, "apply e"), /^10 unchanged$/m);
  assert.equal(state(), before);
});

test("the leader supplies the present script in place of the stored one", async (workspace) => {
  await deploy(workspace, withBtrfs);
  for (const name of ["a-backup.service", "a-restore.service"]) {
    const { files } = withSuppliedPrograms(workspace.units.get(name)).record;
    assert.is(files.find((file) => file.name === "btrfs-copy.sh").text, btrfsScript());
  }
});

test("a directory that names one is refused with its successor, and changes nothing", async (workspace) => {
  const { run, write, units } = workspace;
  await deploy(workspace, withDrbd);
  const before = definitions(units);

  for (const [template, set, successor] of [
    ["drbd.service", "", "DataStandby=sync"],
    ["drbd.mount.njk", "", "DataStandby=sync"],
    ["drbd-primary.service", "", "DataStandby=sync"],
    ["btrfs-backup.service", "", "DataStandby=btrfs"],
    ["btrfs-restore.service", "", "DataStandby=btrfs"],
    ["backup.service", 'directory = "/d", follow = "copy.key"', "follow=cluster"],
    ["restore.service", 'directory = "/d", follow = "copy.key"', "follow=cluster"],
  ]) {
    write({
      "e/new.service": "[Service]\nExecStart=/bin/x\n",
      "e/flotilla.toml": `[[render]]\ntemplate = "${template}"\nset = { ${set} }\n`,
    });

    const output = await run(1, "apply e");
    for (const part of [successor, "flotillactl export", "#removed-templates"]) assert.match(output, part);
  }

  assert.equal(definitions(units), before);
});

test("backup upgrade gives the units a managed key, and keeps their other files", async (workspace) => {
  const { run, units } = workspace;
  await deploy(workspace, { ...withBtrfs, ...withRestic });
  assert.match(await run(0, "list-units"), /a-backup.service is outdated: .* root on all machines/);

  await run(0, "stop a.service b.service");
  assert.match(await run(0, "backup upgrade --yes"), "no longer use copy.key");

  const settingsOf = (text: string) => text.split("\n").filter((line) => !/^(#|StandardInput|$)/.test(line));
  for (const part of ["backup", "restore"]) {
    const [btrfs, restic] = ["a", "b"].map((name) => units.get(`${name}-${part}.service`));
    assert.match(btrfs.text, /BACKUP_KEY=\S+\/replication.key .*\nReplicationKey=yes\n/s);
    assert.equal(
      [btrfs, restic].map(({ files }) => files.map(({ name }) => name)),
      [["btrfs-copy.sh"], ["restic.env"]],
    );

    const managed = await renderArgument(`${part}.service`, {
      name: "b",
      directory: "/srv/local/b-data",
      follow: "cluster",
    });
    assert.equal(settingsOf(restic.text), settingsOf(managed.text));
  }

  assert.match(await run(0, "backup upgrade"), "No backup or restore unit needs an upgrade");
});

test("backup upgrade lets a btrfs unit pause its service", async (workspace) => {
  const tag = "Environment=BACKUP_TAG=a\n";
  await deploy(workspace, {
    ...withBtrfs,
    "a-backup.service": withBtrfs["a-backup.service"].replace(tag, ""),
  });

  assert.match(await workspace.run(0, "backup upgrade --yes a-backup.service"), "unsynced writes");
  assert.match(workspace.units.get("a-backup.service").text, tag);
});

test("backup upgrade refuses a script that it cannot replace, and says what to do", async (workspace) => {
  await deploy(workspace, {
    ...withBtrfs,
    "btrfs-copy.sh": `${withBtrfs["btrfs-copy.sh"]}sync\n`,
    ...withRestic,
    "b-backup.service": withRestic["b-backup.service"].replace(
      "[Service]\n",
      "$&ExecStartPre=/bin/mariadbd --user=root\n",
    ),
  });

  const before = definitions(workspace.units);
  const output = await workspace.run(1, "backup upgrade --yes");
  assert.match(output, /Cannot upgrade a.service: .* convert the service to Data=/);
  assert.match(output, /Cannot upgrade b.service: .* render the unit again/);
  assert.equal(definitions(workspace.units), before);
});

test.run();
