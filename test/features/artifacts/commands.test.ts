import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { expectRunnable } from "../../../src/features/artifacts/commands/check.ts";
import { download } from "../../../src/features/artifacts/commands/download.ts";
import { artifactOf } from "../../../src/features/artifacts/options.ts";
import { expectRunnableOn } from "../../../src/features/artifacts/requests.ts";
import { describeError } from "../../../src/util/error.ts";
import { missing, testUnless } from "../../needs.ts";
import { scratchStore } from "./local-store.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-artifacts-"));
test.after(() => rmSync(directory, { recursive: true }));
const hashOf = (bytes) => createHash("sha256").update(bytes).digest("hex");
const outcomeOf = (work) => work.then(() => "accepted", describeError);

/** What the client and a machine say to the file that `script` prints. `@` in `lines` stands for the artifact. */
async function judge(name, script, lines) {
  const cwd = mkdtempSync(join(directory, "build-"));
  const store = scratchStore(join(cwd, "store"));
  const prepare = "mkdir -p top/bin; echo '#!/bin/sh' >top/bin/run; chmod +x top/bin/run";
  execFileSync("sh", ["-ec", `${prepare}; { ${script}; } >${name}`], { cwd });

  const bytes = readFileSync(join(cwd, name));
  const service = lines.replaceAll("@", () => `\${ARTIFACT}`);
  const unit = parseUnit(
    "a.service",
    `[Service]\n${service}\n[X-Flotilla]\nArtifact=${name} sha256:${hashOf(bytes)}\n`,
  );

  const artifact = artifactOf(unit);
  await store.write(artifact.hash, bytes.length, 0, bytes);

  const onMachine = store
    .install(artifact)
    .then(() => expectRunnableOn(new Map([["m1", store]]), { unit, artifact }));
  return Promise.all([expectRunnable([unit], artifact, join(cwd, name)), onMachine].map(outcomeOf));
}

const [pointer, pack] = ["echo version https://git-lfs.github.com/spec/v1", "tar -cz -C top ."];
const long = "d".repeat(120);

const cases = [
  ["app", pointer, "ExecStart=/usr/bin/java -jar @", "is a Git LFS pointer"],
  ["app", String.raw`printf '#!/bin/sh\r\n'`, "ExecStart=@", "CRLF"],
  ["app", String.raw`printf '\357\273\277#!/bin/sh\n'`, "ExecStart=@", "byte-order mark"],
  ["app", String.raw`printf '\317\372\355\376\0'`, "ExecStart=+@", "macOS"],
  ["app", String.raw`printf 'MZ\220\0'`, 'ExecStart="@" -v', "Windows"],
  ["app", "echo sleep 9", "ExecStart=@", "without a #! line"],
  ["app", ":", "ExecStart=@", "is empty"],
  ["app.gz", "gzip <top/bin/run", "ExecStart=@", "compressed file"],
  ["app.TAR.GZ", pack, "ExecStart=@/bin/run", "is a single file"],
  ["app.tgz", "tar -cz top", "ExecStart=@/bin/run", "top-level directory top"],
  ["app.tgz", "tar -cz top", "ExecStart=/bin/sh @/bin/run", "top-level directory top"],
  ["app.tgz", pack, "ExecStartPre=@/bin/run\nExecStart=@/none", "/none does not exist in the archive"],
  ["app.tgz", pack, "ExecStart=@", "is a directory"],
  ["app.tgz", `chmod -x top/bin/run; ${pack}`, "ExecStart=@/bin/run", "not executable"],
  ["app.tgz", `${pack} | head -c -9`, "ExecStart=@/bin/run", /not a complete tar archive: .*end of file/],
  ["app.tar", "tar -c -C top bin/run | head -c 515", "ExecStart=@/bin/run", /not a complete tar archive: \w/],
  ["app.tgz", `touch top/README; ${pack}`, "ExecStart=@/bin/run @/run", "accepted"],
  ["app.tgz", `cp -p top/bin/run 'top/a b'; ${pack}`, "ExecStart=@/a\\sb", "accepted"],
  ["app", "cat /bin/true", "ExecStart=@", "accepted"],
  ["data.gz", "gzip <top/bin/run", "ExecStart=/bin/zcat @", "accepted"],
  [
    "app.tgz",
    pack,
    "ExecStartPre=-@/optional\nExecStart=@/bin/run --config=@/optional\nWorkingDirectory=@",
    "accepted",
  ],
  [
    "app.tgz",
    `chmod -x top/bin/run; ${pack}`,
    "ExecStartPre=/bin/chmod +x @/bin/run\nExecStart=@/bin/run",
    "accepted",
  ],
  ["app.tgz", `ln -s /bin/sh top/sh; ${pack}`, "ExecStart=@/sh", "accepted"],
  ...["gnu", "pax"].map((format) => [
    "app.tar",
    `cd top; mv bin ${long}; ln ${long}/run ${long}/hard; ln -s ${long} bin; ln -s ../bin/hard ${long}/link; tar -c --format=${format} .`,
    `ExecStartPre=@/bin/run\nExecStart=@/bin/link`,
    "accepted",
  ]),
];

// This comes first, because the parser is loaded only once. Few of the attempts meet the race.
test("an archive whose damage shows before the parser has loaded is refused", async () => {
  const path = join(directory, "truncated.tgz");
  const bytes = gzipSync(Buffer.alloc(10_240)).subarray(0, -9);
  writeFileSync(path, bytes);

  const unit = parseUnit("a.service", `[X-Flotilla]\nArtifact=truncated.tgz sha256:${hashOf(bytes)}\n`);
  const attempts = Array.from({ length: 200 }, () => outcomeOf(expectRunnable([], artifactOf(unit), path)));
  for (const outcome of await Promise.all(attempts)) assert.match(outcome, "not a complete tar archive");
});

test("the client and the machines refuse the same artifacts, with the cause", async () => {
  const outcomes = await Promise.all(cases.map((one) => judge(...one)));
  for (const [index, [, script, , expected]] of cases.entries()) {
    for (const outcome of outcomes[index]) assert.match(outcome, expected, `${script}: ${outcome}`);
  }
});

testUnless(missing("xz"))("other compressions are read too", async () => {
  for (const outcome of await judge("app.tar.xz", "tar -cJ top", "ExecStart=@/bin/run")) {
    assert.match(outcome, "top-level");
  }

  for (const outcome of await judge("app.tar.xz", "tar -cJ -C top . | head -c -4", "ExecStart=@/bin/run")) {
    assert.match(outcome, "not a complete tar archive");
  }
});

test("a machine must have the interpreter, unless the unit may provide it", async () => {
  const onMachine = async (first, lines = "") =>
    (await judge("app", `echo '${first}'`, `${lines}\nExecStart=@`))[1];

  assert.match(
    await onMachine("#!/no/python"),
    "interpreter /no/python, which is not installed on machine m1",
  );
  assert.match(await onMachine("#!/usr/bin/env no-python"), "interpreter no-python,");
  assert.is(await onMachine("#!/usr/bin/env sh"), "accepted");
  assert.is(await onMachine("#!/usr/bin/env no-python", "Environment=PATH=/opt/bin"), "accepted");
  assert.is(await onMachine("#!/no/python", "ExecStartPre=/opt/install-python"), "accepted");

  const [, foreign] = await judge("app", "sed 's|/ld-linux|/ld-other|' /bin/true", "ExecStart=@");
  assert.match(foreign, /interpreter \/lib.*ld-other/);
});

test("a download sends the password to its origin only, and decodes nothing", async () => {
  const [file, logins] = [gzipSync("program"), []];

  const listen = async (answer) => {
    const server = createServer((request, response) => {
      logins.push(request.headers.authorization && atob(request.headers.authorization.slice(6)));
      answer(request, response);
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");

    return `127.0.0.1:${server.address().port}`;
  };

  const mirror = await listen((_, response) =>
    response.writeHead(200, { "content-encoding": "gzip" }).end(file),
  );

  const origin = await listen(({ url }, response) => {
    const location = { "/a": "/b", "/b": `http://${mirror}/c` }[url];
    response.writeHead(location ? 302 : 403, location && { location }).end();
  });

  const path = join(directory, "download");

  const fetched = (name) =>
    download(`http://ci:hunter2%40@${origin}/${name}`, path, new AbortController().signal);

  await fetched("a");
  assert.equal(readFileSync(path), file);
  assert.equal(logins, ["ci:hunter2@", "ci:hunter2@", undefined]);

  assert.is(await outcomeOf(fetched("d?token=1")), `cannot download http://${origin}/d: HTTP status 403`);
});

test("a failed download says that it did not use the proxy of the environment", async () => {
  const { env } = process;

  const hintWith = (variables) => {
    process.env = variables;
    return download("http://127.0.0.1:1/a", join(directory, "none"), new AbortController().signal)
      .catch(({ hint }) => hint)
      .finally(() => (process.env = env));
  };

  for (const name of ["http_proxy", "HTTPS_PROXY", "all_proxy"]) {
    const hint = await hintWith({ [name]: "http://ci:hunter2@127.0.0.1:1" });
    assert.match(hint, new RegExp(`does not use the proxy in ${name}.*curl.*Artifact=`));
    assert.not.match(hint, "hunter2");
  }

  assert.not.match(await hintWith({ no_proxy: "localhost", http_proxy: "" }), "proxy");
});

test.run();
