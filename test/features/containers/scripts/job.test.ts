import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { isRecordedJob } from "../../../../src/features/containers/scripts/job.ts";
import { shellScript, withDurableWrites } from "../../../../src/util/shell-script.ts";

const test = suite("the record of a completed job");

test.before.each((context) => {
  const root = mkdtempSync(`${tmpdir()}/flotilla-job-`);
  for (const name of ["bin", "data"]) mkdirSync(`${root}/${name}`);
  for (const name of ["systemctl", "sync"]) {
    writeFileSync(`${root}/bin/${name}`, `#!/bin/sh\n${name === "sync" ? "" : 'echo "$RUN"'}\n`, {
      mode: 0o755,
    });
  }

  const install = (hash: string, secret: string) => {
    const values = {
      PROJECT: "shop",
      UNIT: "job",
      RECORD: `${root}/data/record`,
      HASH: hash,
      SECRETS: "env",
    };
    const text = withDurableWrites(shellScript("features/containers/scripts/job.sh", values));
    writeFileSync(`${root}/job.sh`, text.replace("/run/flotilla-compose", root));
    writeFileSync(`${root}/env`, secret);
  };

  const call = (RUN: string, ...args: string[]) =>
    execFileSync("sh", [`${root}/job.sh`, ...args], {
      env: { RUN, PATH: `${root}/bin:${process.env.PATH}` },
    });

  install("a", "1");
  Object.assign(context, {
    root,
    install,
    complete: (run: string) => call(run, "complete"),
    runs: (run: string) => String(call(run, "start", "echo", "ran")) === "ran\n",
  });
});

test.after.each(({ root }) => rmSync(root, { recursive: true }));

test("a job is repeated only within one run of its project, or without its data", ({
  runs,
  complete,
  root,
}) => {
  assert.ok(runs("first"));
  complete("first");
  assert.equal([runs("moved"), runs("rebooted"), runs("rebooted")], [false, false, true]);

  // That repetition has not completed.
  assert.ok(runs("moved again"));
  complete("moved again");
  rmSync(`${root}/data/record`);
  assert.ok(runs("restored"));
});

test("another definition or secret runs, even if it was installed before the job completed", ({
  runs,
  complete,
  install,
}) => {
  for (const [hash, secret] of [
    ["b", "1"],
    ["b", "2"],
  ]) {
    runs(`old ${secret}`);
    install(hash, secret);
    complete(`old ${secret}`);
    assert.ok(runs(`new ${secret}`));
  }
});

test("a job whose result is in the machine's memory is not recorded", () => {
  const volume = (name, type) => ({
    text: `[X-Volume]\nType=${type}\n[Service]\nExecStart=podman volume create --ignore ${name}\n`,
  });
  const units = {
    "shop.service": { flotilla: { data: {} } },
    "memory.service": volume("memory", "tmpfs"),
    "nas.service": volume("nas", "nfs"),
  };
  const catalog = { get: (name) => units[name], requirements: () => ["shop.service"] };

  for (const [options, expected] of [
    ["-v memory:/keys", false],
    ["--privileged", false],
    ["-v memory:/keys:ro", true],
    ["-v nas:/files", true],
    ["--privileged -v /var/lib/flotilla-compose/shop/volumes/db:/db:z", true],
  ]) {
    const job = {
      compose: { project: "shop", service: "job" },
      isOneshot: true,
      requires: ["memory.service", "nas.service"],
      text: `ExecStart=podman run ${options} image\n`,
    };
    assert.is(isRecordedJob(catalog, job), expected, options);
  }
});

test.run();
