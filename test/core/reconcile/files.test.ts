import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropIn, pathsIn } from "../../../src/core/lease/drop-in.ts";
import { pushFiles, removeFiles } from "../../../src/core/reconcile/execute.ts";
import { manifestOf, pushedFilesOf } from "../../../src/core/reconcile/wanted.ts";
import type { Attachment } from "../../../src/core/unit/attachment.ts";

const ours = "/run/systemd/system/x.service.d/zz-flotilla.conf";

const attach = (kind: Attachment["kind"], name: string, mode = 0o600): Attachment => ({
  ...{ kind, name, mode },
  text: `text of ${name}`,
  isSecret: false,
});

/** A machine's disk that notes what was done to it, and may break off. */
function disk() {
  const files = new Map<string, { text: string; mode?: number }>();
  const done: string[] = [];
  let left = Number.POSITIVE_INFINITY;

  const step = (what: string, path: string) => {
    if (left-- <= 0) throw new Error("cut off");
    done.push(`${what} ${path}`);
  };

  return {
    files,
    done,
    cutAfter: (steps: number) => {
      left = steps;
    },
    writeFiles: async (list: readonly { path: string; text: string; mode?: number }[]) => {
      for (const file of list) {
        step("write", file.path);
        files.set(file.path, file);
      }
    },
    removeFiles: async (paths: readonly string[]) => {
      for (const path of paths) {
        step("remove", path);
        files.delete(path);
      }
    },
  };
}

function pushed(version: number, ...files: Attachment[]) {
  const record = { name: "x.service", files, filesVersion: version };
  const manifest = manifestOf(record);
  const unit = { name: "x.service", text: "", isExclusive: true, ...(manifest ? { manifest } : {}) };
  return { text: "the unit", dropIn: dropIn(unit), files: pushedFilesOf(record) };
}

test("our drop-in comes first and goes last, and names everything else at every moment", async () => {
  const machine = disk();
  const first = pushed(7, attach("drop-in", "a.conf"), attach("file", "b.env"));
  await pushFiles(machine, "x.service", first, undefined, () => {});

  assert.equal(machine.done, [
    `write ${ours}`,
    "write /run/systemd/system/x.service.d/a.conf",
    "write /run/flotilla-files/x.service/b.env",
    `write ${ours}`,
    "write /run/systemd/system/x.service",
  ]);
  assert.is(machine.files.get("/run/flotilla-files/x.service/b.env")?.mode, 0o600);
  assert.is(machine.files.get("/run/systemd/system/x.service.d/a.conf")?.mode, 0o644);

  machine.done.length = 0;

  await pushFiles(machine, "x.service", pushed(9, attach("drop-in", "c.conf")), first.dropIn, () => {});
  assert.equal([...machine.files.keys()].sort(), [
    "/run/systemd/system/x.service",
    "/run/systemd/system/x.service.d/c.conf",
    ours,
  ]);

  await removeFiles(machine, "x.service", machine.files.get(ours)?.text);
  assert.is(machine.files.size, 0);
  assert.is(machine.done.at(-1), `remove ${ours}`);
});

test("wherever a push is cut off, what lies there can be removed, and counts as another version", async () => {
  const before = pushed(7, attach("drop-in", "a.conf"));
  const after = pushed(9, attach("drop-in", "b.conf"), attach("file", "c.env"));
  for (let steps = 0; steps < 7; steps++) {
    const machine = disk();
    await pushFiles(machine, "x.service", before, undefined, () => {});
    machine.cutAfter(steps);

    let known = before.dropIn;
    await pushFiles(machine, "x.service", after, known, (text) => {
      known = text;
    }).catch(() => {});

    const lying = machine.files.get(ours)?.text ?? "";

    // The last thing that is written may be the unit file: with the drop-in of this version all the rest is there.
    if (steps < 5) assert.is.not(lying, after.dropIn, `${steps}`);
    for (const text of [lying, steps === 0 ? lying : known]) {
      const there = [...machine.files.keys()].filter((path) => path !== ours && !path.endsWith("x.service"));
      assert.ok(
        there.every((path) => pathsIn(text).includes(path)),
        `${steps}`,
      );
    }
  }
});

test("without files nothing is said of them, so that nothing is pushed anew by an upgrade", () => {
  assert.not.match(pushed(0).dropIn, "Files");
  assert.equal(pathsIn(pushed(0).dropIn), []);
});

test.run();
