// Runs all of bootstrap against fake machines, without root.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { bootstrap } from "../../../src/bootstrap/bootstrap.ts";
import { parseClusterFile } from "../../../src/bootstrap/cluster-file.ts";
import { createReport, type Report, type Run } from "../../../src/bootstrap/run.ts";
import { openStateDirectory } from "../../../src/bootstrap/state-dir.ts";
import { uninstall } from "../../../src/bootstrap/uninstall.ts";
import { type Clock, systemClock } from "../../../src/util/clock.ts";
import { createCluster } from "./cluster.ts";
import { fakeConnection } from "./connection.ts";
import { createMachine, type FakeMachine } from "./machine.ts";

const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

const release = { name: "1.0.0-111111111111", pack: async () => Buffer.from("archive") };

/** The table of a machine in cluster.toml. */
export const listed = (number: number, more: object = {}) => ({
  name: `m${number}`,
  address: `192.0.2.${number}`,
  member: number <= 3,
  host_key: hostKey,
  ...more,
});

/** Each pause between two polls takes no time, and counts as 5 s. */
function hurriedClock(): Clock {
  let skippedMs = 0;

  return {
    now: () => systemClock.now() + skippedMs,
    wall: systemClock.wall,
    after: (delayMs, run) => {
      skippedMs += delayMs <= 1000 ? 5000 : 0;
      return systemClock.after(delayMs <= 1000 ? 0 : delayMs, run);
    },
  };
}

export type Fleet = ReturnType<typeof createFleet>;

/** The blank machines m1 to m4. */
export function createFleet() {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-fleet-"));
  const statePath = join(directory, "state");
  const machines = new Map<string, FakeMachine>();
  const cluster = createCluster(machines);

  for (const number of [1, 2, 3, 4]) {
    machines.set(`m${number}`, createMachine(number, cluster));
  }

  const logInWithSsh = async (_run: Run, { target }) => ({
    hostKey,
    connection: fakeConnection(target.name, machines.get(target.name)!.answer),
  });

  async function runBootstrap(
    written: object,
    {
      isDry = false,
      rotate = [],
      isUninstalling = false,
      restore = undefined,
      lookFor = () => assert.unreachable("no machine is lost"),
      confirm = async (_question: string) => isUninstalling,
      vouch = async (_question: string) => false,
      isRescuing = false,
    } = {},
  ): Promise<Report> {
    const state = openStateDirectory(statePath, "shop", isDry);
    const report = createReport(() => {}, 0);

    try {
      const run: Run = {
        file: parseClusterFile({ name: "shop", ...written }, join(directory, "cluster.toml")),
        state,
        keys: { given: undefined, listed: undefined },
        logInWithSsh,
        configuredKnownHosts: () => assert.unreachable("cluster.toml has every host key"),
        workstation: { lookFor, warn: (message) => report.warn("cluster", { message }) },
        savedPublicAddress: () => undefined,
        knownHostsFile: undefined,
        jump: { dial: cluster.dial, proxyCommand: "" },
        report,
        clock: hurriedClock(),
        patienceMs: 0,
        signal: new AbortController().signal,
        isDry,
        restore,
        isRecovering: false,
        isRescuing,
        rotated: new Set(rotate),
        progress() {},
        confirm,
        vouch,
        commandLine: "flotillactl bootstrap cluster.toml",
      };

      await (isUninstalling ? uninstall(run, false) : bootstrap(run, release));
    } finally {
      state.unlock();
    }

    assert.equal(
      [...machines.values()].flatMap(({ unknown }) => unknown),
      [],
    );
    return report;
  }

  return {
    run: runBootstrap,
    cluster,
    statePath,
    machine: (name: string): FakeMachine => machines.get(name)!,
    /** Without a mesh, flotillad can no longer listen at its address. */
    bootElsewhere(name: string, hasMesh: boolean): void {
      const machine = machines.get(name)!;
      machine.bootId = "a later boot";
      Object.assign(cluster.enrolled.get(machine.id)!, { status: "lost" });
      if (hasMesh) machine.formerEndpoint = `192.0.2.${name.slice(1)}`;
      else machine.state.running = "";

      cluster.followMesh(machine);
    },
    /** Everything that bootstrap can change on the machines and in the cluster. */
    snapshot: () =>
      structuredClone({
        machines: [...machines.values()].map(({ state }) => state),
        members: [...cluster.members],
        enrolled: [...cluster.enrolled],
        settings: cluster.settings,
      }),
    end(): void {
      cluster.end();
      rmSync(directory, { recursive: true });
    },
  };
}
