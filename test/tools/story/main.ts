import { parseCommandLine } from "../command-line.ts";
import { requireMachines } from "../rig/available.ts";
import { ownedRigs } from "../rig/rig.ts";
import { printDiagnostics } from "./diagnose.ts";

// Plays stories: node --import tsx test/tools/story/main.ts 004|all

/** What a story came to, and the figures of its last line. */
export interface Outcome {
  readonly isOk: boolean;
  readonly figures: string;
}

/** Each is told in a file of its own. */
const stories: Readonly<Record<string, () => Promise<{ play(): Promise<Outcome> }>>> = {
  "000": () => import("./000.ts"),
  "001": () => import("./001.ts"),
  "002": () => import("./002.ts"),
  "003": () => import("./003.ts"),
  "004": () => import("./004.ts"),
  "005": () => import("./005.ts"),
  "006": () => import("./006.ts"),
};

/** These take minutes, so `all` leaves them out. */
const longStories: typeof stories = {
  "000 --uml": () => import("./000-uml.ts"),
  drbd: () => import("./drbd.ts"),
  "007": () => import("./007.ts"),
  "008": () => import("./008.ts"),
  "009": () => import("./009.ts"),
};

const names = Object.keys(stories);
const told = { ...stories, ...longStories };
const USAGE = `usage: just story ${[...Object.keys(told), "all"].join("|")}
Sets up an example service on new machines, injects a fault, and checks the result. Needs root.`;
parseCommandLine(USAGE, { options: { uml: { type: "boolean" } }, allowPositionals: true });
const given =
  process.argv
    .slice(2)
    .join(" ")
    .match(/\S+( --uml)?/g) ?? [];
const asked = given.flatMap((name) => (name === "all" ? names : [name]));
const unknown = asked.filter((name) => !Object.hasOwn(told, name));
if (asked.length === 0 || unknown.length > 0) {
  console.error(USAGE);
  process.exit(2);
}
await requireMachines("story");
const lines: string[] = [];
for (const name of asked) {
  try {
    const story = await told[name]?.();
    const { isOk, figures } = (await story?.play()) ?? { isOk: false, figures: "" };
    lines.push(`story ${name}: ${isOk ? "ok" : "failed"} ${figures}`);
  } catch (error) {
    lines.push(`story ${name}: failed: ${error instanceof Error ? error.message : String(error)}`);
    for (const rig of ownedRigs()) {
      await printDiagnostics(rig);
      await rig.down();
    }
  }
  console.log(`\n${lines.at(-1)}`);
}
if (lines.length > 1) for (const line of lines) console.log(line);
process.exit(lines.some((line) => line.includes(": failed")) ? 1 : 0);
