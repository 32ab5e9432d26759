import { parseCommandLine } from "../command-line.ts";
import { requireMachines } from "../rig/available.ts";
import { ownedRigs } from "../rig/rig.ts";
import { printDiagnostics } from "./diagnose.ts";

// Plays stories: node test/tools/story/main.ts redis-backup|all

/** What a story came to, and the figures of its last line. */
export interface Outcome {
  readonly isOk: boolean;
  readonly figures: string;
}

/** Each is told in a file of its own. */
const stories: Readonly<Record<string, () => Promise<{ play(): Promise<Outcome> }>>> = {
  "redis-nfs": () => import("./redis-nfs.ts"),
  "mariadb-gluster": () => import("./mariadb-gluster.ts"),
  "redis-sentinel": () => import("./redis-sentinel.ts"),
  "mariadb-volume": () => import("./mariadb-volume.ts"),
  "redis-backup": () => import("./redis-backup.ts"),
  "postgresql-volume": () => import("./postgresql-volume.ts"),
  "postgresql-replicas": () => import("./postgresql-replicas.ts"),
};

/** These take minutes, so `all` leaves them out. */
const longStories: typeof stories = {
  "redis-nfs --uml": () => import("./redis-nfs-uml.ts"),
  drbd: () => import("./drbd.ts"),
  "miniflux-releases": () => import("./miniflux-releases.ts"),
  "wordpress-compose": () => import("./wordpress-compose.ts"),
  "mariadb-sync": () => import("./mariadb-sync.ts"),
  "public-site": () => import("./public-site.ts"),
  "public-site-mesh": async () => ({ play: (await import("./public-site.ts")).playWithMesh }),
};

/** The first stories can also be selected by their index here, as 000 to 009. */
const numbered = [
  "redis-nfs",
  "mariadb-gluster",
  "redis-sentinel",
  "mariadb-volume",
  "redis-backup",
  "postgresql-volume",
  "postgresql-replicas",
  "miniflux-releases",
  "wordpress-compose",
  "mariadb-sync",
];

const names = Object.keys(stories);
const told = { ...stories, ...longStories };

const USAGE = `usage: just story NAME...|all
Sets up an example service on new machines, injects a fault, and checks the result. Needs root.
In all: ${names.join(", ")}
Only by name: ${Object.keys(longStories).join(", ")}`;

parseCommandLine(USAGE, { options: { uml: { type: "boolean" } }, allowPositionals: true });

const given =
  process.argv
    .slice(2)
    .map((word) => (/^00\d$/.test(word) ? numbered[Number(word)] : word))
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
