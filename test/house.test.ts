import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { controllerDefinitions } from "../src/core/leader/leader.ts";
import { flotillaOptions } from "../src/core/unit/flotilla.ts";
import { features, order } from "../src/features/list.ts";
import "./member-features.ts";

// The house rules that no linter knows: which way imports run, and what may have effects.

const src = fileURLToPath(new URL("../src/", import.meta.url));
const files = readdirSync(src, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".ts"));

const resolved = (file: string, path: string): string => relative(src, join(src, dirname(file), path));

/** Every file that a file names, for types or values, at once or on demand. */
function importsOf(file: string): string[] {
  const text = readFileSync(join(src, file), "utf8");
  return [...text.matchAll(/(?:from|import|declare module)\s*\(?\s*"(\.[^"]+)"/g)].map(([, path = ""]) =>
    resolved(file, path),
  );
}

/** The files that are loaded with a file; types are gone by then. */
function valuesOf(file: string): string[] {
  const text = readFileSync(join(src, file), "utf8").replace(/import type [^;]*;/g, "");
  return [...text.matchAll(/^import\s[^"]*"(\.[^"]+)"/gm)].map(([, path = ""]) => resolved(file, path));
}

/** The imports for which `isWrong` holds, as sentences. */
const wrongImports = (
  targetsOf: typeof importsOf,
  isWrong: (file: string, target: string) => boolean,
): string[] =>
  files.flatMap((file) =>
    targetsOf(file)
      .filter((target) => isWrong(file, target))
      .map((target) => `${file} imports ${target}`),
  );

test("the core imports no feature, and the utilities import nothing else", () => {
  const isWrong = (file: string, target: string): boolean =>
    file.startsWith("core/")
      ? !/^(core|util)\//.test(target)
      : file.startsWith("util/") && !target.startsWith("util/");

  assert.equal(wrongImports(importsOf, isWrong), []);
});

/** A role imports values only from the roles before it, in any feature. */
const roles = [
  "options",
  "state",
  "decisions",
  "scripts",
  "controller",
  "requests",
  "routes",
  "commands",
  "setup",
];
const roleOf = (file: string): string => /^features\/[^/]+\/([a-z]+)/.exec(file)?.[1] ?? "";

test("every feature is listed, and has the same file names", () => {
  const names = readdirSync(join(src, "features")).filter((name) => name !== "list.ts");
  assert.equal(features.map(({ name }) => name).sort(), names.sort());

  const others = names.flatMap((name) =>
    readdirSync(join(src, "features", name))
      .filter((entry) => entry !== "feature.ts" && !roles.includes(entry.replace(/\.ts$/, "")))
      .map((entry) => `${name}/${entry}`),
  );
  assert.equal(others, []);
});

test("the roles of features import one way", () => {
  const rankOf = (file: string): number => roles.indexOf(roleOf(file));
  assert.equal(
    wrongImports(valuesOf, (file, target) => rankOf(file) >= 0 && rankOf(target) > rankOf(file)),
    [],
  );
});

const layerOf = (file: string): number =>
  features.findIndex(({ name }) => file.startsWith(`features/${name}/`));

test("a feature imports values only from the features before it, also on demand", () => {
  const loadedBy = (file: string): string[] => {
    const text = readFileSync(join(src, file), "utf8").replace(/(im|ex)port type \{[^;]*;/g, "");
    return [...text.matchAll(/(?:from|import)\s*\(?\s*"(\.[^"]+)"/g)].map(([, path = ""]) =>
      resolved(file, path),
    );
  };

  assert.equal(
    wrongImports(loadedBy, (file, target) => layerOf(file) >= 0 && layerOf(target) > layerOf(file)),
    [],
  );
});

test("no feature imports the daemon", () => {
  assert.equal(
    wrongImports(importsOf, (file, target) => file.startsWith("features/") && target.startsWith("daemon/")),
    [],
  );
});

test("only the handlers of the log know the formats below the floor", () => {
  const hasHandlers = (file: string): boolean => file.startsWith("core/cluster/") || roleOf(file) === "state";

  assert.equal(
    wrongImports(importsOf, (file, target) => target === "core/cluster/replay.ts" && !hasHandlers(file)),
    [],
  );
});

test("only the web UI imports its own files", () => {
  assert.equal(
    wrongImports(importsOf, (file, target) => !file.startsWith("page/") && target.startsWith("page/")),
    [],
  );
});

test("the order lists each controller once, and only options that exist", () => {
  assert.equal(
    controllerDefinitions().map(({ name, label }) => name ?? label),
    [...new Set(order.controllers)],
  );
  assert.equal(
    [...flotillaOptions().keys()].filter((name) => order.options.includes(name)),
    order.options,
  );
});

test("the client loads no code of the API's server", () => {
  const isClient = (file: string): boolean =>
    /^(api\/client|bootstrap|cli)[/.]/.test(file) || ["commands", "setup"].includes(roleOf(file));

  const isServer = (file: string): boolean =>
    /^api\/(?!contract\/|client\/)/.test(file) || roleOf(file) === "controller";

  assert.equal(
    wrongImports(valuesOf, (file, target) => isClient(file) && isServer(target)),
    [],
  );
});

function findCycles(graph: ReadonlyMap<string, readonly string[]>): string[] {
  const done = new Set<string>();
  const cycles: string[] = [];

  const visit = (node: string, path: readonly string[]): void => {
    if (path.includes(node)) cycles.push([...path.slice(path.indexOf(node)), node].join(" > "));
    if (done.has(node) || path.includes(node)) return;

    for (const target of graph.get(node) ?? []) visit(target, [...path, node]);
    done.add(node);
  };

  for (const node of graph.keys()) visit(node, []);
  return cycles;
}

test("no cycle of imports exists, except of types", () => {
  assert.equal(findCycles(new Map(files.map((file) => [file, valuesOf(file)]))), []);
});

test("nor does one exist among the files and folders of bootstrap", () => {
  const partOf = (file: string): string[] => /^bootstrap\/[^/]+/.exec(file) ?? [];
  const graph = new Map<string, string[]>();

  for (const file of files) {
    for (const part of partOf(file)) {
      const targets = valuesOf(file).flatMap(partOf);
      graph.set(part, [...(graph.get(part) ?? []), ...targets.filter((target) => target !== part)]);
    }
  }

  assert.equal(findCycles(graph), []);
});

test("no step of bootstrap knows whether the run is dry", () => {
  const definesStep = (text: string): boolean => /: Step(<\w+>)? = \{|clusterSetting\(/.test(text);
  const steps = files
    .map((file) => [file, readFileSync(join(src, file), "utf8")])
    .filter(([, text]) => definesStep(text));

  assert.ok(steps.length > 10);
  assert.equal(
    steps.filter(([, text]) => text.includes("isDry")).map(([file]) => file),
    [],
  );
});

test("what decides reads no clock, no disk and no network", () => {
  const pure =
    /^(core\/(unit|cluster|schedule|leader\/decisions)|features\/[^/]+\/(options|state|decisions))[/.]/;

  const impure =
    /\b(Date\.now|Math\.random|performance\.now|setTimeout|process\.\w)|(?<!\{ isIP\w* \} )from "node:(fs|net|http|child_process|timers)/;
  const wrong = files.filter((file) => pure.test(file) && impure.test(readFileSync(join(src, file), "utf8")));
  assert.equal(wrong, []);
});

test("what people write is read by text-file.ts, which knows how editors save it", () => {
  // These read what Flotilla itself ships, or only compare.
  const own = ["manual/main.ts", "bootstrap/release.ts", "util/shell-script.ts"];
  const reader = /\breadFile(Sync)?\([^;]*"utf-?8"/;
  const wrong = files.filter(
    (file) => !own.includes(file) && reader.test(readFileSync(join(src, file), "utf8")),
  );
  assert.equal(wrong, []);
});

/** Returns the first line of each string that is a shell script of more than two lines. A unit file is not a script. */
async function scriptsIn(source: string): Promise<string[]> {
  // This drops the comments and turns a template literal into double-quoted strings on one line.
  const { code } = await transform(source, { loader: "ts", supported: { "template-literal": false } });
  const shellSyntax = /"\$[\w{(]|\$\(|^\s*(fi|done|esac)$| (&&|\|\|) |[ \d]>(&|\/dev\/)/;
  return code.split("\n").flatMap((statement) => {
    const lines = [...statement.matchAll(/(["'`])((?:\\.|(?!\1).)*)\1/g)]
      .map(([, , text = ""]) => text.replaceAll("\\\\", "").replaceAll('\\"', '"'))
      .join("")
      .split("\\n")
      .filter((line) => line !== "" && !/^[A-Z][a-z]\w*=/.test(line));

    return lines.length > 2 && lines.some((line) => shellSyntax.test(line)) ? lines.slice(0, 1) : [];
  });
}

test("shell scripts of more than two lines are in .sh files", async () => {
  assert.equal(await scriptsIn(`run(\`cd \${directory}\nrm -f "$1"\nsync\`);`), ["cd "]);

  const found = files.map(async (file) =>
    (await scriptsIn(readFileSync(join(src, file), "utf8"))).map((line) => `${file}: ${line}`),
  );
  assert.equal((await Promise.all(found)).flat(), []);
});

test("only the refusal of an old cluster names a release; comments say what stored data lack", () => {
  // Addresses such as 10.0.1.0 are not releases.
  const release = /(?<![\d.])0\.[1-9]\d*\.\d+(?!\.?\d)/;
  const named = files.filter((file) => release.test(readFileSync(join(src, file), "utf8")));
  assert.equal(named, ["bootstrap/upgrade.ts"]);
});

test("no module takes a path from its URL without fileURLToPath, which decodes spaces", () => {
  const urlAsPath = /import\.meta\.(url|resolve\([^)]*\))[\s,)]*\.pathname\b/;
  const modules = [src, join(src, "../test")].flatMap((directory) =>
    readdirSync(directory, { recursive: true, encoding: "utf8" })
      .filter((file) => /\.(ts|mjs)$/.test(file))
      .map((file) => join(directory, file)),
  );
  assert.equal(
    modules.filter((file) => urlAsPath.test(readFileSync(file, "utf8"))),
    [],
  );
});

test.run();
