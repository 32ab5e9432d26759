// Runs the client through the links that bootstrap installs on a member, with the system's Node and with its own.

import { execFile, execFileSync } from "node:child_process";
import { chmodSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { shellScript, withDurableWrites } from "../../../src/util/shell-script.ts";
import { buildClient } from "../../cli/flotillactl.ts";
import { workspaceSuite } from "../../cli/workspace.ts";

const test = workspaceSuite("unknown units");
const client = await buildClient();
test.after(() => client.remove());

for (const node of ["/nonexistent", process.execPath]) {
  const kind = node === process.execPath ? "a script" : "a link";

  test(`only fleetctl skips unknown units, if the command is ${kind}`, async (context) => {
    const { cluster, place, write, run, units } = context;
    const releases = dirname(place("releases/new"));
    const prefix = dirname(releases);
    write({ "package.json": '{"type": "module"}', "a.service": "[Service]\nExecStart=/bin/a\n" });

    for (const path of ["releases/new/bin/flotillactl", "releases/new/dist/flotillactl.js"]) {
      write({ [path]: `#!${process.execPath}\nimport "${client.file}";\n` });
      chmodSync(place(path), 0o755);
    }

    const values = { RELEASES: releases, FIND_PREFIX: `prefix=${prefix}`, OWN_NODE: node };
    const install = withDurableWrites(shellScript("bootstrap/scripts/switch-release.sh", values));
    execFileSync("sh", ["-ec", install, "install", "new"]);

    const env = { FLOTILLACTL_ENDPOINT: `unix://${cluster.socket}` };

    const call = (name: string, ...args: string[]) =>
      promisify(execFile)(place(`bin/${name}`), args, { env });

    await run(0, "submit a.service");

    const refusal = await call("flotillactl", "destroy", "a", "absent").catch((error) => error);
    assert.is(refusal.code, 1);
    assert.ok(units.has("a.service"));

    assert.equal(await call("fleetctl", "stop", "absent", "absent@*"), {
      stdout: "",
      stderr: "Units not found in registry\n",
    });
    assert.is((await call("fleetctl", "destroy", "absent", "a")).stdout, "Destroyed a.service\n");
    assert.not(units.has("a.service"));
  });
}

test.run();
