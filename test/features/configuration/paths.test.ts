import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { workspaceSuite } from "../../cli/workspace.ts";

// test/e2e/units/configuration.test.ts checks what a real service sees.

const test = workspaceSuite("directories, paths and owners of attached files");
const service = (options: string, more = ""): string =>
  `[Service]\nExecStart=/bin/app\n${more}\n[X-Flotilla]\n${options}\n`;

const filesOf = (options: string) => parseUnit("a.service", service(options)).flotilla.files;
const namesIn = (units): string[] => units.get("a.service").files.map(({ name }) => name);

test("each field is optional, and a path makes a file readable", () => {
  assert.equal(filesOf("File=a b:755 c/:/etc/c/ d:/etc/d:640 e:/etc/%N/e:app:0640\nSecret=f:/etc/f:app"), [
    { name: "a", mode: 0o600, isSecret: false },
    { name: "b", mode: 0o755, isSecret: false },
    { name: "c", mode: 0o644, isSecret: false, path: "/etc/c" },
    { name: "d", mode: 0o640, isSecret: false, path: "/etc/d" },
    { name: "e", mode: 0o640, isSecret: false, path: "/etc/a/e", owner: "app" },
    { name: "f", mode: 0o600, isSecret: true, path: "/etc/f", owner: "app" },
  ]);
});

test("a mistake in a field is named", () => {
  for (const [options, expected] of [
    ["File=a:etc/a", /invalid path/],
    ["File=a:/etc/../a", /invalid path/],
    ["File=a:/etc/a'b'$c", /invalid path/],
    ["File=a:/", /would hide/],
    ["File=a:/etc/", /would hide/],
    ["File=a:app", /an owner, but no path/],
    ["File=a:/etc/a:app:app", /invalid mode/],
    ["Secret=a:/etc/a:app:644", /only its owner may read/],
    ["File=a:/etc/app b:/etc/app", /a and b have the same path/],
  ] as const) {
    assert.throws(() => filesOf(options), expected, options);
  }
});

test("the files of a directory are released, compared and exported by name", async ({
  write,
  remove,
  run,
  units,
}) => {
  write({
    "d/a.service": service("File=conf.d:/etc/app/conf.d\nSecret=keys:/etc/app/keys"),
    "d/conf.d/a.conf": "a\n",
    "d/conf.d/a.conf~": "",
    "d/conf.d/more/b.conf": "b\n",
    "d/keys/one": "hidden\n",
  });
  await run(0, "apply d");
  assert.equal(namesIn(units), ["conf.d/a.conf", "conf.d/more/b.conf", "keys/one"]);

  await run(0, "export --secrets copy");
  await run(0, "diff copy");

  // The cluster keeps a directory of secrets that this host lacks.
  for (const path of ["d/conf.d/a.conf", "d/keys"]) remove(path);
  write({ "d/conf.d/c.conf": "c\n" });
  const difference = await run(null, "diff d");
  assert.match(difference, /conf\.d\/a\.conf.*-a\n.*conf\.d\/c\.conf.*\+c\n/s);
  assert.not.match(difference, "keys");

  await run(0, "apply d");
  assert.equal(namesIn(units), ["conf.d/c.conf", "conf.d/more/b.conf", "keys/one"]);
  await run(0, "rollback a");
  assert.equal(namesIn(units), ["conf.d/a.conf", "conf.d/more/b.conf", "keys/one"]);
});

test("a file can become a directory", async ({ write, remove, run, cluster }) => {
  write({ "d/a.service": service("File=conf"), "d/conf": "" });
  await run(0, "apply d");
  remove("d/conf");
  write({ "d/conf/a": "" });
  await run(0, "apply d");

  const paths = Object.values(cluster.machines).flatMap(({ files }) => [...files.keys()]);
  assert.equal(
    paths.filter((path) => path.includes("/conf") && path.includes("flotilla-files")),
    ["/run/flotilla-files/a.service/conf/a"],
  );
});

test("what cannot be attached or seen is refused", async ({ write, link, place, run, units }) => {
  write({ outside: "", "d/conf": "RESTIC_PASSWORD=x\n", "d/odd/a b": "", "d/linked/a": "" });
  link("d/linked/b", "../../outside");
  link("d/loop/again", ".");
  place("d/empty/none");

  for (const [text, expected] of [
    [service("File=empty"), /that directory has no files/],
    [service("File=odd"), /"odd\/a b" is not a valid file name/],
    [service("File=linked"), /outside the directory/],
    [service("File=loop"), /loop/],
    [service("File=conf:/etc/conf", "RootDirectory=/srv/a"), /sets RootDirectory=/],
    [
      service("File=conf:/srv/a\nData=/srv/a/db\nDataBackup=/srv/repo\nDataSecret=conf"),
      /would hide the data/,
    ],
  ] as const) {
    write({ "d/a.service": text });
    const output = await run(1, "apply d");
    assert.match(output, expected, output);
  }

  assert.is(units.size, 0);
});

test("a path is refused for the instances of a socket with Accept=yes", async ({ write, run }) => {
  const socket = { "d/a.socket": "[Socket]\nListenStream=7000\nAccept=yes\n" };
  write({ "d/a@.service": service("File=conf:/etc/conf"), "d/conf": "", ...socket });
  assert.match(await run(1, "apply d"), "a.socket sets Accept=yes");

  await run(0, "submit d/a@.service");
  assert.match(await run(1, "start d/a.socket"), "a.socket sets Accept=yes");
});

test.run();
