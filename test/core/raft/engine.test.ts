import { createRequire } from "node:module";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createEngine, defaultTiming, resumeElection, Snapshot } from "../../../src/core/raft/engine.ts";
import { createStorage } from "../../../src/core/raft/storage.ts";

const heavy = /sqlite|rxjs|mqtt|@coaty[\\/]core/;

test("the engine comes without the database and the message broker of its package", () => {
  const loaded = Object.keys(createRequire(import.meta.url).cache);
  assert.ok(loaded.some((path) => path.includes("consensus.raft")));
  assert.equal(
    loaded.filter((path) => heavy.test(path)),
    [],
  );
});

test("it can be bundled, and then needs no package", async () => {
  const { outputFiles } = await build({
    entryPoints: ["src/core/raft/member.ts"],
    bundle: true,
    write: false,
    format: "esm",
    platform: "node",
    target: "node26",
    outfile: "member.js",
    logLevel: "silent",
    plugins: [
      {
        name: "engine-alone",
        setup: (bundler) =>
          bundler.onLoad({ filter: /non-ported[\\/]raft-controller\.js$/ }, () => ({
            contents: "exports.emptyRaftData = null;",
          })),
      },
    ],
  });
  assert.not.match(outputFiles[0]?.text ?? "", heavy);
});

test("a new connection resumes an election in the member's turn, but begins none", () => {
  const snapshot = new Snapshot();
  snapshot.metadata.confState.voters = ["a", "b", "c"];

  const storage = createStorage({ snapshot, entries: [] }, () => snapshot);
  const node = createEngine({ id: "b", storage, timing: defaultTiming, random: () => 0, log: () => {} });

  const ticksUntilRequest = () => {
    resumeElection(node);
    let ticks = 0;
    for (; node.raft.msgs.splice(0).length === 0; ticks++) node.tick();
    return ticks;
  };

  assert.equal([ticksUntilRequest(), ticksUntilRequest()], [13, 3]);
});

test.run();
