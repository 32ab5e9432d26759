import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  convertIn,
  listArchives,
  writeArchive,
} from "../../../../src/features/containers/commands/compose-files.ts";
import {
  listLocalFiles,
  settleDifferences,
} from "../../../../src/features/containers/commands/import-differences.ts";
import { isQuadlet, quadletDirectory, serviceOf } from "../../../../src/features/containers/options.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";

// Runs the preparatory steps of converted units in a temporary directory, and reads what their containers would see.

const top = fs.realpathSync(fs.mkdtempSync(`${tmpdir()}/flotilla-`));
const [project, dataset] = [`${top}/shop`, `${top}/dataset`];

// Only root can give files away.
const user = process.getuid!() || 70;
test.after.each(() => fs.rmSync(top, { recursive: true }));

function write(files: Record<string, string>, mode = 0o644, directory = project) {
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
    fs.writeFileSync(`${directory}/${name}`, text);
    fs.chmodSync(`${directory}/${name}`, mode);
  }
}

function define(services: Record<string, string>, more = "") {
  const lines = Object.entries(services).map(
    ([name, keys]) => `  ${name}: { image: a, network_mode: none, ${keys} }\n`,
  );
  write({ "compose.yaml": `services:\n${lines.join("")}${more}` });
}

function convert(deployed = new Map<string, string>()) {
  const conversion = convertIn(project, "compose.yaml", undefined, { deployed });
  const { listings, findings } = listArchives(project, conversion);
  const reports = [...conversion.findings, ...findings]
    .map(({ kind, message }) => `${kind} ${message}`)
    .join("\n");

  const units = new Map(
    conversion.files.flatMap(({ name, text }) => (isQuadlet(name) ? [[serviceOf(name), text]] : [])),
  );
  return { ...conversion, listings, reports, units };
}

const standIns = `dataset_of() { echo ${dataset}; }
sync() { :; }
chown() { [ "$(id -u)" != 0 ] || command chown "$@"; }
podman() { [ ! -e ${top}/meanwhile ] || sh ${top}/meanwhile; case $* in *User*) cat ${top}/image/user ;; *Volumes*) echo /volume ;; "image mount"*) echo ${top}/image ;; esac; }
`;

test.before.each(() =>
  write({ user: "", "etc/passwd": `app:x:${user}:${user}::/:\n` }, 0o644, `${top}/image`),
);

/** Returns a function that finds a path of the container on this host. */
function start(service: string) {
  const { files, listings, reports, units } = convert();
  assert.not.match(reports, /^(error|missing)/m, reports);

  const runtime = `${top}/run/${service}`;
  fs.rmSync(runtime, { recursive: true, force: true });
  for (const path of [runtime, dataset]) fs.mkdirSync(path, { recursive: true });

  for (const { name, text } of files) {
    write({ [name]: text.replace(/"\$@"\n$/, (call) => standIns + call) }, 0o600, `${top}/units`);
  }

  for (const listing of listings) writeArchive(listing, `${top}/units/${listing.name}`);

  const text = units
    .get(`shop-${service}.service`)!
    .replaceAll("--image=", "--image=sha256:")
    .replaceAll(quadletDirectory, `${top}/units`)
    .replaceAll("%t/flotilla-compose/%N", runtime)
    .replaceAll("/var/lib/flotilla-compose/shop", dataset);

  const steps = text.match(/(?<=^ExecStartPre=)(?!.*other_volumes).*/gm) ?? [];
  const { status, stderr } = spawnSync("sh", ["-ec", steps.join("\n")], {
    env: { ...process.env, RUNTIME_DIRECTORY: runtime },
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(stderr);

  const binds = [...text.matchAll(/^Volume=([^:]+):([^:\n]+)/gm)].sort((a, b) => b[2]!.length - a[2]!.length);
  return (path: string) => {
    const [, source, target] = binds.find((one) => `${path}/`.startsWith(`${one[2]}/`))!;
    return source + path.slice(target!.length);
  };
}

const read = (path: string) => fs.readFileSync(path, "utf8");
const access = (path: string) => `${fs.statSync(path).uid} ${(fs.statSync(path).mode & 0o777).toString(8)}`;

const overlaps = [
  ["./a:/a", "./a/b/f:/a/b/f:ro"],
  ["./a/b/f:/a/b/f", "./a:/a:ro"],
  ["./a/b:/a/b", "./a:/a:ro"],
  ["./a:/a", "./a/b:/a/b:ro"],
];

for (const [written, shown] of overlaps) {
  for (const isReaderFirst of [false, true]) {
    test(`${shown} shows a write to ${written}, if it starts ${isReaderFirst ? "first" : "last"}`, () => {
      define({ writer: `user: "${user}", volumes: [${written}]`, reader: `volumes: [${shown}]` });
      write({ "a/b/f": "first" });

      const early = isReaderFirst ? start("reader") : undefined;
      if (early) assert.is(read(early("/a/b/f")), "first");

      const writer = start("writer");
      assert.is(access(writer("/a/b/f")), `${user} 644`);
      assert.is(fs.statSync(writer(written!.split(":")[1]!)).uid, user);

      fs.writeFileSync(writer("/a/b/f"), "renewed");
      assert.is(read((early ?? start("reader"))("/a/b/f")), "renewed");
    });
  }
}

test("a release reaches overlapping mounts once, and does not part them", () => {
  define({ writer: "volumes: [./a:/a]", reader: "volumes: [./a/f:/f:ro]" });
  for (const text of ["1", "2"]) {
    write({ "a/f": text });
    const mounted = fs.openSync(start("reader")("/f"), "r");
    assert.is(fs.readFileSync(mounted, "utf8"), text);
    assert.is(fs.statSync(start("writer")("/a/f")).ino, fs.fstatSync(mounted).ino);
    fs.closeSync(mounted);
  }

  write({ "a/f": "3" });
  fs.appendFileSync(start("writer")("/a/f"), " renewed");
  assert.is(read(start("reader")("/f")), "3 renewed");

  write({ "a/f": "4" });
  assert.throws(() => start("reader"), /but so has a container/);
});

test("a reader gets a generated file, and follows links only within the shared directory", () => {
  define({ writer: "volumes: [./a:/a]", reader: "volumes: [./a/f.pem:/f.pem:ro]" });
  assert.throws(() => start("reader"), /does not exist yet/);

  const writer = start("writer");
  fs.writeFileSync(writer("/a/1.pem"), "generated");
  fs.symlinkSync("1.pem", writer("/a/f.pem"));
  assert.is(read(start("reader")("/f.pem")), "generated");

  fs.rmSync(writer("/a/1.pem"));
  fs.symlinkSync(`${project}/compose.yaml`, writer("/a/1.pem"));
  assert.throws(() => start("reader"), /symbolic link/);
});

test("a reader can mount a link of the project", () => {
  define({ writer: "volumes: [./a:/a]", reader: "volumes: [./a/in:/in:ro, ./a/out:/out:ro]" });
  write({ "a/f": "inside", f: "outside" });
  fs.symlinkSync("f", `${project}/a/in`);
  fs.symlinkSync("../f", `${project}/a/out`);

  const reader = start("reader");
  fs.appendFileSync(start("writer")("/a/f"), " renewed");
  assert.equal([read(reader("/in")), read(reader("/out"))], ["inside renewed", "outside"]);
});

test("private files belong to the container's user, and stay out of the archive", () => {
  define(
    { app: "user: app, secrets: [s], volumes: [./r:/r:ro, ./w:/w, ./rd:/rd:ro, ./wd:/wd]" },
    "secrets: { s: { file: s } }",
  );

  write({ r: "hunter2", w: "hunter2", "rd/k": "hunter2", "wd/sub/k": "hunter2", s: "hunter2" }, 0o600);
  const paths = ["/r", "/w", "/rd/k", "/wd/sub/k", "/run/secrets/s"].map(start("app"));
  assert.equal(
    paths.map(access),
    [400, 600, 400, 600, 400].map((mode) => `${user} ${mode}`),
  );
  assert.equal([...new Set(paths.map(read))], ["hunter2"]);
  assert.not.match(read(`${top}/units/shop-app.files.tar`), "hunter2");
  assert.match(access(`${top}/units/shop-app.files.tar`), / 600$/);
});

test("without user, the owner comes from PUID, the image's USER or its VOLUME", () => {
  write({ k: "key" }, 0o600);

  const accessWith = (keys: string) => {
    define({ app: `volumes: [./k:/k:ro], ${keys}` });
    return access(start("app")("/k"));
  };

  const [root, other] = [`${process.getuid!()} 400`, `${user} 400`];
  assert.equal([accessWith(""), accessWith(`environment: [PUID=${user}]`)], [root, other]);

  fs.mkdirSync(`${top}/image/volume`);
  fs.chownSync(`${top}/image/volume`, user, process.getgid!());
  assert.equal([accessWith(""), accessWith("cap_drop: [ALL]")], [other, root]);

  fs.writeFileSync(`${top}/image/user`, "app");
  assert.is(accessWith("cap_drop: [ALL]"), other);
});

test("a file in the dataset follows a change of its mode", () => {
  define({ app: "user: app, volumes: [./k:/k, ./d:/d]" });
  for (const mode of ["644", "600", "644"]) {
    write({ k: "key", "d/k": "key" }, Number.parseInt(mode, 8));
    assert.equal(
      ["/k", "/d/k"].map(start("app")).map((path) => access(path).slice(-3)),
      [mode, mode],
    );
  }
});

for (const isNew of [true, false]) {
  test(`a link that appears while ${isNew ? "a new" : "an existing"} private file is prepared is not followed`, () => {
    define({ app: "user: app, volumes: [./d/sub/k:/k]", other: "volumes: [./d:/d]" });
    write({ "d/sub/k": "key" }, 0o600);

    const parent = `${dataset}/directories/d/sub`;
    if (!isNew) write({ k: "key" }, 0o644, parent);

    const meanwhile = `[ -L ${parent} ] || { mv ${parent} ${parent}.old; ln -s ${top}/host ${parent}; }`;
    write({ "host/k": "host", meanwhile }, 0o644, top);

    if (isNew) assert.throws(() => start("app"), /symbolic link/);
    else start("app");

    assert.equal([read(`${top}/host/k`), access(`${top}/host/k`)], ["host", `${process.getuid!()} 644`]);
  });
}

test("a private file that two users share stays readable for both", () => {
  define({ a: "user: app, volumes: [./k:/k]", b: "user: other, volumes: [./k:/k:ro]" });
  write({ k: "key" }, 0o600);
  assert.is(access(start("a")("/k")), `${user} 644`);
  assert.match(convert().reports, "different users");
});

test("replicas and secrets keep their copies, with a warning", () => {
  const volumes = "volumes: [./a/f:/f:ro, ./k:/k:ro]";
  define(
    { writer: "volumes: [./a:/a], configs: [c]", many: `scale: 2, ${volumes}` },
    "configs: { c: { file: a/f } }",
  );

  write({ "a/f": "first" });
  write({ k: "key" }, 0o600);

  const { reports } = convert();
  for (const pattern of [/many.*does not show.*replicas/, /configs.*does not show/]) {
    assert.match(reports, pattern);
  }

  assert.not.match(reports, /^(error|missing)/m);
});

test("a missing read-only directory is empty, unless it was deployed with files", () => {
  define({ app: "volumes: [./a/b:/b:ro, ./c:/c:ro]", writer: "volumes: [./c/d/e:/e]" });
  const app = start("app");
  assert.equal([fs.readdirSync(app("/b")), fs.readdirSync(app("/c/d"))], [[], ["e"]]);
  assert.match(convert(convert().units).reports, /^warning .*a\/b, which does not exist/m);

  write({ "a/b/f": "" });
  const { units } = convert();
  fs.rmSync(`${project}/a`, { recursive: true });
  assert.match(convert(units).reports, /^missing .*a\/b, which does not exist/m);
});

test("a warning names the costs of a dataset that has only the project's files", () => {
  write({ "app.conf": "a" });
  define({ app: "volumes: [./app.conf:/app.conf]" });
  assert.match(convert().reports, /stateful.*quorum.*:ro/);

  define({ app: "volumes: [./app.conf:/app.conf, /data]" });
  assert.not.match(convert().reports, "stateful");
});

async function importWith(keepLocal: string[]) {
  define({ app: "volumes: [./f:/f, ./same:/same, ./d:/d]" });
  write({ f: "local", "d/a b": "local", same: "server" });
  write({ f: "server", "d/a b": "server", same: "server" }, 0o644, `${dataset}/directories`);

  const copies = ["f", "d", "same"].map((name) => ({
    from: `${dataset}/directories/${name}`,
    to: `directories/${name}`,
  }));

  const files = listLocalFiles(project, convert(), copies);
  const input = files.map(({ from }) => `${from}\n`).join("");
  const script = shellScript("features/containers/scripts/import.sh");

  const remote = execFileSync("bash", ["-c", script, "import", "checksums"], {
    input,
    encoding: "utf8",
  }).split("\n");

  const versions = await settleDifferences(
    project,
    files,
    remote,
    { keepLocal, yes: true },
    new AbortController().signal,
  );

  fs.writeFileSync(`${dataset}/imported.sha256`, versions);
}

const imported = () => ["/f", "/d/a b", "/same"].map(start("app")).map(read);

test("an import keeps the machine's files, until the project's are edited", async () => {
  await importWith([]);
  write({ same: "edited" });
  assert.equal(imported(), ["server", "server", "edited"]);

  write({ f: "edited", "d/a b": "edited" });
  assert.equal(imported(), ["edited", "edited", "edited"]);
});

test("an import keeps the corrections that the user names", async () => {
  assert.match(await importWith(["typo"]).catch(String), "names no file");
  await importWith(["f", "./d/"]);
  assert.equal(imported(), ["local", "local", "server"]);
});

test.run();
