// Usage: node src/build/archive-templates.mjs COMMIT
// Archives the templates of a release, the scripts that they embed, and its example units, so that later clients recognize the
// units that it rendered.
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";

const git = (...args) => execFileSync("git", args, { encoding: "utf8" });
const commit = git("rev-parse", "--verify", "--short=7", process.argv[2] ?? "").trim();

// Archives have the backup scripts under the path that they had until 0.5.0.
const scripts = "src/features/datasets/scripts";
const others = ["src/util/durable.sh", "src/features/containers/scripts"];

const files = git(
  "ls-tree",
  "-r",
  "--name-only",
  commit,
  "templates",
  "units",
  "src/backup",
  scripts,
  ...others,
)
  .split("\n")
  .filter((path) => /^units\/|\.(njk|sh|toml)$/.test(path))
  .map((path) => [path.replace(scripts, "src/backup"), git("show", `${commit}:${path}`)]);

// Since 0.7.0 the build generates this file, so it is not in the commit.
const generated = "templates/btrfs-copy.sh";

if (git("show", `${commit}:.gitignore`).includes(generated)) {
  if (git("diff", "--name-only", commit, "--", scripts) !== "") {
    throw new Error(`${scripts} has changed since ${commit}: check that commit out first`);
  }

  await import("./bundle.mjs");
  files.push([generated, readFileSync(generated, "utf8")]);
}

writeFileSync(`templates/released/${commit}.json.gz`, gzipSync(JSON.stringify(Object.fromEntries(files))));
