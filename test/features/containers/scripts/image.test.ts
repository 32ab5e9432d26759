import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bundleOf } from "../../../../src/features/containers/options.ts";
import { imageInstaller, pullImage } from "../../../../src/features/containers/scripts/image.ts";
import { localStore } from "../../artifacts/local-store.ts";
import { generated, hashOf } from "../generated.ts";

// Podman syncs its records, but not the files of the layers. Here it is a script that logs what changes its storage.

const directory = mkdtempSync(`${tmpdir()}/flotilla-`);
test.after(() => rmSync(directory, { recursive: true }));
const id = hashOf("1");
const [state, store] = [`${directory}/state`, `${directory}/state/store`];

const programs = {
  podman: `case "$1 $2" in
    "image exists") [ -e ${state}/image ] ;;
    "info "*) echo ${directory} ;;
    "images "*) [ ! -e ${state}/image ] || echo sha256:${id} r.test/web:latest ;;
    "pull "*) echo pull >>${state}/log; touch ${state}/image; echo ${id}; [ ! -e ${state}/cut ] ;;
    "rmi "*) echo rmi >>${state}/log; rm ${state}/image ;;
  esac`,
  sync: `case $* in "-f ${directory}" | "-f "*-pulls) echo sync >>${state}/log ;; esac`,
};

for (const [name, text] of Object.entries(programs)) {
  writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

process.env["PATH"] = `${directory}:${process.env["PATH"]}`;

test.before.each(() => {
  rmSync(state, { recursive: true, force: true });
  mkdirSync(`${store}/${id}`, { recursive: true });
  for (const file of [`${store}/${id}/.file`, `${state}/log`]) writeFileSync(file, "");
});

const install = (target = localStore(store)) =>
  imageInstaller.install(target, {
    artifact: bundleOf({ reference: "r.test/web", id, layers: [] }),
    unit: generated("r.test/web"),
  });

const steps = () => readFileSync(`${state}/log`, "utf8").trim().split("\n");

test("an image counts as installed only when Podman's storage is synced", async () => {
  await install();
  assert.equal(steps(), ["pull", "sync"]);
});

test("a command that gets no input installs nothing", async () => {
  const withoutInput = { run: (text, words) => localStore(store).run(text, words, Buffer.alloc(0)) };
  assert.match((await install(withoutInput).catch(String)) ?? "", "the transfer was incomplete");

  await install();
  assert.equal(steps(), ["pull", "sync"]);
});

test("a pull syncs the storage if the image is new", async () => {
  for (const _ of ["new", "known"]) {
    await pullImage(localStore(store), { reference: "r.test/web", platform: undefined }, undefined);
  }

  assert.equal(steps(), ["pull", "sync", "pull"]);
});

test("the layers of an interrupted load are not trusted", async () => {
  writeFileSync(`${state}/cut`, "");
  assert.is(await install().catch(({ code }) => code), "artifact-failed");

  rmSync(`${state}/cut`);
  await install();
  assert.equal(steps(), ["pull", "pull", "rmi", "pull", "sync"]);

  rmSync(`${store}/${id}/@image`, { recursive: true });
  await install();
  assert.is(steps().length, 5);
});

test.run();
