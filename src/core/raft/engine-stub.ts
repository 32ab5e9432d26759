import { createRequire, Module } from "node:module";

/*
 * The engine's ported/ folder needs one constant, null, from a module that loads sqlite, rxjs and an MQTT client: 400 files.
 * Imported before the engine, this file replaces that module by the constant. In the bundle, which lacks the package,
 * src/build/bundle.mjs does it.
 */
const require = createRequire(import.meta.url);

function heavyModule(): string | undefined {
  try {
    return require.resolve("@coaty/consensus.raft/non-ported/raft-controller.js");
  } catch {
    return undefined;
  }
}

const path = heavyModule();

if (path !== undefined) {
  const stub = new Module(path);
  stub.filename = path;
  stub.loaded = true;
  stub.exports = { emptyRaftData: null };
  require.cache[path] = stub;
}
