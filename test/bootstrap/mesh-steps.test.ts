// Runs the steps of the mesh against SSH servers that answer in place of the machines' scripts.

import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { formatConfig } from "../../src/bootstrap/mesh/files.ts";
import { takeSteps } from "../../src/bootstrap/step.ts";
import { networkSteps } from "../../src/bootstrap/steps.ts";
import { connectSsh } from "../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../src/util/clock.ts";
import { sshServer } from "../cli/ssh-server.ts";
import { missing, skipFileIf } from "../needs.ts";

skipFileIf(missing("ssh-keygen"));

const machine = [1, 2].map((n) => ({
  name: `m${n}`,
  member: true,
  address: `10.77.0.${n}`,
  public_address: `192.0.2.${n}`,
}));

const file = parseClusterFile(
  { name: "a", mesh: "10.77.0.0/16", mesh_filter: true, machine },
  "cluster.toml",
);

const cleanups: (() => void)[] = [];

test.after.each(() => {
  for (const cleanup of cleanups.splice(0)) {
    cleanup();
  }
});

/** A machine that obeys a cluster, and has the files of the mesh of `cluster`, but no interface. */
async function siteOf(index: number, cluster: string, portState: string) {
  const listed = file.machines[index];
  const config = formatConfig({ ...file, name: cluster }, listed, []).replace(/.*\n/g, "config $&");
  const survey = `${config}wireguard kernel\ntools yes\nsaved-key key${index}\n`;

  const server = await sshServer(false, (command, channel) => {
    const finish = (output: string): void => {
      channel.write(output);
      channel.exit(0);
      channel.end();
    };

    channel.write("<flotilla-output>");
    channel.stderr.write("<flotilla-output>");

    if (command.includes("udp:7400")) {
      channel.write(`${portState}\nready\n`);
      channel.resume().on("end", () => finish("<10.77.0.1><10.77.0.2>"));
    } else {
      finish(/survey\W*$/.test(command) ? survey : "obeys a\n");
    }
  });

  const stream = connect(server.port, "127.0.0.1");
  cleanups.push(() => stream.destroy(), server.end);

  const target = { address: "127.0.0.1", port: server.port, user: "root", hostKey: undefined };
  const identity = { kind: "key", privateKey: readFileSync(server.identity, "utf8") } as const;
  const connection = await connectSsh({ target, identity, stream, clock: systemClock }, () => undefined);

  return {
    machine: listed,
    connection,
    facts: { machineId: listed.name },
    survey: {},
    commands: server.commands,
  };
}

/** Returns the failures. */
async function prepare(sites): Promise<string[]> {
  const failures = new Map<string, string>();
  const report = {
    fail: (name, { message }) => failures.set(name, message),
    hasFailed: (name) => failures.has(name),
    warn: () => {},
    changed: () => {},
  };

  const state = { founding: () => "done", read: () => undefined, remove: () => {} };
  const { signal } = new AbortController();

  const pass = { file, report, state, signal, rotated: new Set(), progress: () => {} };
  await takeSteps({ ...pass, isFirst: true, quorum: { kind: "exists" } }, sites, networkSteps);

  return [...failures.values()];
}

const isActivated = ({ commands }): boolean => commands.some((command) => /activate\W*$/.test(command));

test("the interface is started on a machine of this cluster, but not on one of another", async () => {
  const sites = [await siteOf(0, "a", "listening"), await siteOf(1, "b", "listening")];

  assert.equal(await prepare(sites), ["the machine is in the mesh of cluster b"]);
  assert.equal(sites.map(isActivated), [true, false]);
});

test("no datagram is sent to a machine on which the test cannot listen", async () => {
  const sites = [await siteOf(0, "a", "listening"), await siteOf(1, "a", "Permission denied")];
  assert.equal(await prepare(sites), []);

  const destinations = sites.map(({ commands, machine }) =>
    commands.find((command) => command.includes(`<${machine.address}>`)).match(/192\.0\.2\.\d/g),
  );
  assert.equal(destinations, [null, ["192.0.2.1"]]);
});

test.run();
