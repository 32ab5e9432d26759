import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { addGlobalOptions, type GlobalOptions } from "../../src/cli/arguments/global-options.ts";
import {
  applyContext,
  forgetContexts,
  noteContext,
  readContexts,
  writeContexts,
} from "../../src/cli/connection/contexts.ts";
import { served } from "../api/served.ts";
import { buildClient, runClient } from "./flotillactl.ts";

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
const before = process.env["XDG_CONFIG_HOME"];

test.before.each(() => {
  rmSync(home, { recursive: true, force: true });
  process.env["XDG_CONFIG_HOME"] = home;
});

test.after(() => {
  rmSync(home, { recursive: true, force: true });
  if (before === undefined) delete process.env["XDG_CONFIG_HOME"];
  else process.env["XDG_CONFIG_HOME"] = before;
});

const contextOf = (cluster: string, endpoint = `https://${cluster}:7401`) => ({
  ...{
    cluster,
    endpoint,
    caFile: `${cluster}/ca.crt`,
    certFile: `${cluster}/o.crt`,
    keyFile: `${cluster}/o.key`,
  },
});

/** The endpoint and the key that a command line goes by. */
const reached = (given: readonly string[], environment: NodeJS.ProcessEnv = {}, local = undefined) => {
  const program = addGlobalOptions(new Command(), environment);
  program.parse([...given], { from: "user" });
  applyContext(program, local);

  const { endpoint, keyFile } = program.opts<GlobalOptions>();
  return [endpoint, keyFile];
};

const socket = "unix:///run/flotillad/api.sock";

test("the cluster that was made first is meant until another one is named", () => {
  assert.equal(reached([]), [socket, undefined]);
  assert.is(noteContext("harbour", contextOf("aaaa")), "harbour");
  assert.is(noteContext("pier", contextOf("bbbb")), "pier");
  assert.is(readContexts().current, "pier");
  assert.equal(reached([]), ["https://bbbb:7401", "bbbb/o.key"]);
  assert.equal(reached(["--cluster", "harbour"]), ["https://aaaa:7401", "aaaa/o.key"]);
  assert.throws(() => reached(["--cluster", "quay"]), /cluster quay is not configured on this host/);

  // Bootstrap of a known one does not turn to it; another one of the same name gets its own.
  assert.is(noteContext("harbour", contextOf("aaaa", "https://new:7401")), "harbour");
  assert.is(readContexts().current, "pier");
  assert.is(noteContext("harbour", contextOf("cccc")), "harbour-cccc");
});

const endpointsOnMember = (cluster: string | undefined) =>
  ["open", "denied", "missing"].map((socket) => reached([], {}, { cluster, socket })[0]);

test("a member keeps its own cluster, through the saved settings if the socket is of no use", () => {
  noteContext("trial", contextOf("bbbb"));
  assert.equal(endpointsOnMember("aaaa"), [socket, socket, socket]);
  assert.is(endpointsOnMember(undefined)[1], "https://bbbb:7401");

  noteContext("live", contextOf("aaaa"));
  noteContext("third", contextOf("cccc"));
  assert.equal(endpointsOnMember("aaaa"), [socket, "https://aaaa:7401", "https://aaaa:7401"]);
});

test("on a member, the choice of cluster use lasts until that cluster is forgotten", () => {
  noteContext("live", contextOf("aaaa"));
  noteContext("trial", contextOf("bbbb"));
  writeContexts({ ...readContexts(), chosen: "trial" });
  noteContext("third", contextOf("cccc"));
  assert.equal(endpointsOnMember("aaaa"), Array(3).fill("https://bbbb:7401"));
  assert.is(endpointsOnMember("bbbb")[0], socket);

  forgetContexts((name) => name === "third");
  assert.is(endpointsOnMember("aaaa")[0], "https://bbbb:7401");
  forgetContexts((name) => name === "trial");
  assert.is(endpointsOnMember("aaaa")[0], socket);
});

test("a system service on a member ignores root's choice", () => {
  noteContext("trial", contextOf("bbbb"));
  writeContexts({ ...readContexts(), chosen: "trial" });

  const { env } = process;
  process.env = { XDG_CONFIG_HOME: home, INVOCATION_ID: "1" };
  try {
    assert.is(endpointsOnMember("aaaa")[0], socket);
  } finally {
    process.env = env;
  }
});

test("what is given wins", () => {
  noteContext("harbour", contextOf("aaaa"));
  const environment = { FLOTILLACTL_ENDPOINT: "https://env:7401" };
  assert.equal(reached([], environment), ["https://env:7401", undefined]);
  assert.equal(reached(["--endpoint", "https://flag:7401"]), ["https://flag:7401", undefined]);
  assert.equal(reached(["--cluster", "harbour"], environment), ["https://aaaa:7401", "aaaa/o.key"]);
  assert.equal(reached(["--key-file", "mine"]), ["https://aaaa:7401", "mine"]);
  assert.equal(reached(["--tunnel", "m1"]), [socket, undefined]);
});

test("a file that cannot be read is named", () => {
  noteContext("harbour", contextOf("aaaa"));
  writeFileSync(join(home, "flotilla", "clusters.json"), "{");
  assert.throws(() => reached([]), /cannot read the saved connection settings/);
  assert.equal(reached(["--endpoint", socket]), [socket, undefined]);
});

test("cluster status and machine add use the current cluster, and cluster list needs none", async () => {
  const [client, cluster] = await Promise.all([buildClient(), served(["m1"])]);
  const run = (...args) => runClient(client.file, args, { endpoint: "", env: { XDG_CONFIG_HOME: home } });
  try {
    const endpoint = `unix://${cluster.socket}`;
    noteContext("harbour", { cluster: "aaaa", endpoint, caFile: "", certFile: "", keyFile: "" });
    assert.match((await run("cluster", "status")).stdout, "1 of 1 ready");
    assert.match(
      (await run("--cluster", "quay", "cluster", "status")).stderr,
      "cluster quay is not configured",
    );
    assert.is((await run("--cluster", "quay", "cluster", "list")).exitCode, 0);

    assert.is((await run("cluster", "use", "harbour")).stderr, "");
    assert.is(readContexts().chosen, "harbour");

    const env = { XDG_CONFIG_HOME: home };
    const overridden = await runClient(client.file, ["cluster", "use", "harbour"], { endpoint, env });
    assert.match(overridden.stderr, "unset FLOTILLACTL_ENDPOINT");

    noteContext("harbour", {
      cluster: "aaaa",
      endpoint,
      caFile: "",
      certFile: "",
      keyFile: "",
      hasMesh: true,
    });

    const added = await run("machine", "add", "192.0.2.77", "--yes");
    assert.is(added.exitCode, 1);
    assert.match(added.stderr, /cannot add 192.0.2.77.*mesh.*flotillactl bootstrap/s);
  } finally {
    await Promise.all([client.remove(), cluster.end()]);
  }
});

test.run();
