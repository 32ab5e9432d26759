// Runs the commands of every guide on one cluster, the tutorial's. Arguments select guides: `guides.test.ts backups dns`.
import { readdirSync } from "node:fs";
import { test } from "uvu";
import { skipFileIf } from "../../needs.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openPowerDesk } from "../../tools/rig/power-desk.ts";
import { checkout } from "../../tools/rig/release.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { addBtrfsDisks, hasBtrfs } from "../fixtures/local-disks.ts";
import { detachLeftDevices } from "../fixtures/volume-image.ts";

skipFileIf(hasBtrfs() ? undefined : "the kernel has no btrfs");
const rig = await openTestRig(import.meta.url, {
  machines: 3,
  packages: ["postgresql", "btrfs-progs", "glusterfs-server", "git", "python3"],
  binds: [{ from: "/dev/fuse", to: "/dev/fuse", isReadOnly: false }],
});
process.prependListener("exit", () => {
  for (const name of ["files", "postgresql"])
    detachLeftDevices(`${rig.storage.directory}/volumes/${name}.img`);
});
await addBtrfsDisks(rig);
const desk = await openPowerDesk(rig);
test.after(desk.close);

const reader = await openReader(rig);
const tutorial = stepsOfPage("tutorial.md");
await reader.follow(tutorial.slice(0, tutorial.findIndex(({ text }) => /bootstrap .*--yes/.test(text)) + 1));
// Databases and restic keep the host's cores busy, which must not expire a lease.
await reader.run({ at: "set-up", text: "flotillactl lease --ttl 8000" });

/** This guide replaces the cluster. */
const LAST = "guides/disaster-recovery.md";
const guides = readdirSync(`${checkout}/docs/guides`).map((file) => `guides/${file}`);
const filters = process.argv.slice(2);
const pages = [...guides.filter((page) => page !== LAST), "reference/backup-units.md", LAST].filter(
  (page) => filters.length === 0 || filters.some((filter) => page.endsWith(`/${filter}.md`)),
);

for (const page of pages) {
  const steps = stepsOfPage(page).filter(({ skip }) => skip === undefined);
  if (steps.length === 0) continue;
  test(`the commands of ${page} work as written`, async () => {
    await reader.powerOn();
    await reader.run({
      at: "clean-up",
      text: "flotillactl list-unit-files --no-legend --fields unit | sed '/^flotilla-/d' | xargs -rd '\\n' flotillactl destroy",
    });
    await reader.follow(steps);
  });
}

test.run();
