// Prints, as JSON, the backup programs that this checkout stores in units. It also runs in a checkout of the latest release.
import { kindNames } from "../../src/features/datasets/options/kinds.ts";
import { btrfsScript, programLines } from "../../src/features/datasets/scripts/program.ts";

const embedded = ["save", "archive", "restore", "restore-archive", "mount"].flatMap((program) =>
  kindNames.map((kind) => ({ program, kind, text: programLines(program, kind) })),
);

console.log(JSON.stringify({ btrfs: btrfsScript(), embedded }));
