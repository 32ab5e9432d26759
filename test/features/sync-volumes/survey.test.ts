import "../../features.ts";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { syncVolumeProblems } from "../../../src/features/datasets/routes/volume-problems.ts";
import { whyUnable } from "../../../src/features/sync-volumes/decisions/establish.ts";
import * as status from "../../../src/features/sync-volumes/decisions/status.ts";
import { engineFile, parseReport, parseSurvey } from "../../../src/features/sync-volumes/scripts.ts";
import { testCluster } from "../../core/cluster/state.ts";
import { mirrored } from "./volume.ts";

const RUNNING = "7.0.0-9-generic";

const kernel = (release, modules = "drbd loop xfs wireguard", version = "8.4.11") =>
  Object.fromEntries(modules.split(" ").map((name) => [`lib/modules/${release}/kernel/${name}`, version]));

const healthy = { ...kernel(RUNNING), "proc/drbd": "version: 8.4.11 (api:1/proto:86-101)" };

/** Runs the survey on an Ubuntu machine that has these files. */
function survey(files, release = RUNNING, build = "9", ...options) {
  const root = mkdtempSync(`${tmpdir()}/flotilla-survey-`);
  const programs = [
    `uname() { echo '#${build}-Ubuntu SMP'; }; drbdsetup() { :; }; mkfs.xfs() { :; }; ip() { :; }; wg() { :; }`,
    `modprobe() { [ -e "/lib/modules/${release}/kernel/$2" ] && [[ $1 == -qn || ! -e /sys/module/refused ]]; }; modinfo() { cat "/lib/modules/$2/kernel/\${*: -1}"; }`,
  ];

  const paths = /\/(proc\/(drbd|sys)|sys\/module|lib\/modules|(etc|run|var\/lib)\/flotilla)/g;
  try {
    for (const [path, text] of Object.entries({
      "proc/sys/kernel/osrelease": release,
      "var/lib/x": "",
      ...files,
    })) {
      mkdirSync(dirname(`${root}/${path}`), { recursive: true });
      writeFileSync(`${root}/${path}`, `${text}\n`);
    }

    writeFileSync(
      `${root}/engine.sh`,
      [...programs, engineFile().text].join("\n").replace(paths, `${root}$&`),
    );
    return parseSurvey(
      "b",
      execFileSync("bash", [`${root}/engine.sh`, "survey", ...options], { encoding: "utf8" }),
    );
  } finally {
    rmSync(root, { recursive: true });
  }
}

function viewWith(machine, found) {
  const { state } = testCluster("a", "b", "c");
  state.syncVolumes.set(mirrored.unit, mirrored);

  return Object.assign(createView(state, parseUnit), {
    volumeSurveyOf: (id) => (id === machine ? found : undefined),
  });
}

const warnings = (files, release = RUNNING) =>
  status.machineWarnings(viewWith("c", survey(files, release)), "c").join();

function describe(view, volume, peerDisk) {
  const reportOf = () => parseReport(`epoch 10\ndisk current\nmount yes\npeer_disk ${peerDisk}`);
  return status.describeVolume(view, volume.unit, volume, {
    stalledMs: 0,
    surveyOf: view.volumeSurveyOf,
    reportOf,
  });
}

test("one sentence lists the missing modules, and names a package that follows kernel updates", () => {
  assert.is(
    whyUnable("b", survey(kernel(RUNNING, "loop")), 0),
    "machine b is missing the kernel modules drbd, xfs and wireguard: install the package linux-image-extra-virtual, and boot its kernel",
  );
  assert.match(warnings({}, "6.8.0-1020-gcp"), "linux-modules-extra-gcp,");
  assert.match(whyUnable("b", survey({}, RUNNING, "9~24.04.1"), 0), "linux-generic-hwe-24.04,");
});

test("with --no-load, a module is looked for, but not loaded", () => {
  const files = { ...kernel(RUNNING, "loop xfs wireguard"), "sys/module/refused": "" };
  assert.match(survey(files).missing[0].what, "modules drbd, loop, xfs and wireguard");
  assert.match(survey(files, RUNNING, "9", "--no-load").missing[0].what, /module drbd$/);
});

test("a volume without a second copy names the machine that lacks the module", () => {
  const view = viewWith("c", survey(kernel(RUNNING, "loop xfs wireguard")));
  const { problem } = describe(view, { ...mirrored, phase: "alone", secondary: null }, "unknown");
  assert.match(problem, "machine c is missing the kernel module drbd");
});

test("the newest installed kernel is checked, and older or removed ones are not", () => {
  const others = { ...kernel("7.0.0-8-generic", "loop"), "lib/modules/7.1.0-1-generic/modules.dep": "" };
  assert.is(warnings({ ...healthy, ...others }), "");

  const next = (...args) => warnings({ ...healthy, ...kernel("7.0.0-10-generic", ...args) });
  assert.is(next(), "");
  assert.match(next("loop xfs wireguard"), "7.0.0-10-generic, lacks the module drbd");
  assert.match(next(undefined, "9.3.0"), "has DRBD 9.3.0, and only 8.4.11 has been tested");
});

test("a module that is loaded, but no longer installed, is reported once", () => {
  const removed = kernel(RUNNING, "loop xfs wireguard");
  const loaded = { "sys/module/drbd/version": "8.4.11", "proc/drbd": healthy["proc/drbd"] };
  assert.match(warnings({ ...removed, ...loaded }), `${RUNNING}, lacks the module drbd`);
  assert.not.match(warnings(removed), "lacks the module");
});

test("DRBD 9 and untested kernels are recognized", () => {
  const loaded = (text) => warnings({ ...healthy, "proc/drbd": text });
  assert.match(loaded("version: 8.4.11 (api:1)\n(compat 8.4) core: 9.3.0"), "DRBD 9 in compatibility mode");
  assert.match(loaded("version: 9.2.1 (api:2)"), "is missing DRBD 8.4");
  assert.match(
    warnings({ ...healthy, ...kernel("6.8.0-1-aws") }, "6.8.0-1-aws"),
    "not been tested on Linux 6.8",
  );
});

test("a copy that has lost a file is a critical problem", () => {
  const severities = (...names) => {
    const files = Object.fromEntries(
      names.map((name) => [`var/lib/flotilla-copies/db.service.2/${name}`, ""]),
    );

    const found = survey({
      ...healthy,
      ...files,
      "run/flotilla-sync/volumes/db.service/up": "2 0 db.service",
    });

    const volume = describe(viewWith("b", found), mirrored, "current");
    return [...syncVolumeProblems(mirrored.unit, volume)].map(({ severity }) => severity);
  };

  assert.equal(severities("data.img", "metadata.img"), []);
  assert.equal(severities("data.img"), ["critical"]);
  assert.equal(severities(), ["critical"]);
});

test.run();
