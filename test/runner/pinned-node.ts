// Fetches the Node that bootstrap installs on members, and prints a directory for the PATH that holds it.

import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { machine, type } from "node:os";
import { resolve } from "node:path";
import { fetchNode, readNode } from "../../src/bootstrap/node/binary.ts";
import { pinnedNodes } from "../../src/bootstrap/node/choice.ts";

const platform = `${type()} ${machine()}`;
const source = pinnedNodes.find((node) => node.platform === platform);
if (!source) throw new Error(`no Node is pinned for ${platform}`);

// Bootstrap does not read .npmrc.
process.env["npm_config_registry"] = execFileSync("npm", ["config", "get", "registry"], {
  encoding: "utf8",
}).trim();

const archive = await fetchNode({ signal: new AbortController().signal, progress: console.error }, source);

const directory = resolve("node_modules/.cache/pinned-node");
mkdirSync(directory, { recursive: true });

// A running program cannot be overwritten.
writeFileSync(`${directory}/node.new`, await readNode(source, archive), { mode: 0o755 });
renameSync(`${directory}/node.new`, `${directory}/node`);
console.log(directory);
