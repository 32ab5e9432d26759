import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize, relative } from "node:path";
import { transform } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";

// The house rules that no linter knows: which way imports run, and what may have effects.

const src = new URL("../src/", import.meta.url).pathname;
const files = readdirSync(src, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".ts"));

function importsOf(file: string): string[] {
  const text = readFileSync(join(src, file), "utf8");
  return [...text.matchAll(/(?:from|import)\s*\(?\s*"(\.[^"]+)"/g)].map((match) =>
    relative(src, normalize(join(src, dirname(file), match[1] ?? ""))),
  );
}

test("the client knows of the API only its contract", () => {
  const isClient = (file: string): boolean => /^(api\/client|bootstrap|cli)\//.test(file);
  const wrong = files.flatMap((file) =>
    importsOf(file)
      .filter((target) => isClient(file) && /^api\/(?!contract\/|client\/)/.test(target))
      .map((target) => `${file} imports ${target}`),
  );
  assert.equal(wrong, []);
});

test("no circle of imports is left, but of types", () => {
  /** What a file imports to run; types are gone by then. */
  const valuesOf = (file: string): string[] => {
    const text = readFileSync(join(src, file), "utf8").replace(/import type [^;]*;/g, "");
    const imports = [...text.matchAll(/import\s+(?:\{([^}]*)\}|[^"]*?)\s*from\s+"(\.[^"]+)"/g)];
    const isNeeded = (names = "x") => names.split(",").some((name) => name.trim() && !/^\s*type /.test(name));
    return imports
      .filter(([, names]) => isNeeded(names))
      .map(([, , from = ""]) => relative(src, normalize(join(src, dirname(file), from))));
  };
  const graph = new Map(files.map((file) => [file, valuesOf(file)]));
  const done = new Set<string>();
  const circles: string[] = [];
  const visit = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) circles.push([...path.slice(path.indexOf(file)), file].join(" > "));
    if (done.has(file) || path.includes(file)) return;
    for (const target of graph.get(file) ?? []) visit(target, [...path, file]);
    done.add(file);
  };
  for (const file of files) visit(file, []);
  assert.equal(circles, []);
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

test.run();
