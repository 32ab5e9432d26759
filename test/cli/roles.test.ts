import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";

const declarations = readdirSync("src", { recursive: true, encoding: "utf8" })
  .filter((file) => /(feature|commands\/list)\.ts$/.test(file))
  .flatMap((file) =>
    [
      ...readFileSync(join("src", file), "utf8").matchAll(/(roles: .*\s+)?load: \(\) => import\("(.*)"\)/g),
    ].map(([, roles = "", module = ""]) => ({ roles, path: join("src", dirname(file), module) })),
  );

/** The roles whose hooks are called in the code that remains of a command after tree shaking. */
async function rolesUsedBy(path: string): Promise<Set<string>> {
  const { outputFiles } = await build({
    stdin: { contents: `export { define } from "./${path}";`, resolveDir: "." },
    bundle: true,
    write: false,
    format: "esm",
    platform: "node",
    packages: "external",
  });

  return new Set(outputFiles[0]!.text.match(/(?<=hooksOf\()"\w+"/g));
}

test("every command declares the roles whose hooks it can reach", async () => {
  assert.ok(declarations.length > 45, String(declarations.length));
  const missing: string[] = [];

  // Completion loads all commands, but runs none of them.
  for (const { path, roles } of declarations.filter((one) => !one.path.includes("__complete"))) {
    for (const role of await rolesUsedBy(path)) if (!roles.includes(role)) missing.push(`${path}: ${role}`);
  }

  assert.equal(missing, []);
});

test.run();
