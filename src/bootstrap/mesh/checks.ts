// Tests the network under the mesh: the UDP port before a machine joins, and the sessions and the containers' packets afterwards.
// The cluster's own connections, which pass through the mesh, are tested in ../network.ts.

import { runScript } from "../../core/machine/script.ts";
import { FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import { commandsToAllow, commandsToTrust, type Firewall, howToRun } from "../firewall.ts";
import { orWithoutMesh } from "../mesh-advice.ts";
import { type Blocked, IN_USE, judgeBlocked, listenOn, orWarn } from "../network.ts";
import { runShell } from "../operations.ts";
import { forEachMachine, type Run } from "../run.ts";
import type { Step } from "../step.ts";
import { MESH_INTERFACE } from "../subnet.ts";
import type { TargetMachine } from "../survey.ts";
import { runMeshScript } from "./machine.ts";
import type { MeshNode } from "./plan.ts";

export interface MeshTarget extends TargetMachine, MeshNode {
  readonly firewall: Firewall;
}

/** WireGuard repeats a lost handshake after 5 s, and acknowledges a packet that has drawn no answer after 10 s. */
const SESSION_LIMIT_S = 13;

const SMALL_DATAGRAM = "<small>";

/** With its headers, it fills a packet of 1500 bytes. */
const FULL_DATAGRAM = "x".repeat(1472);

const blockedPath = ({ file }: Run, from: MeshTarget, to: MeshTarget, error: string): Blocked => ({
  from: from.machine,
  to: to.machine,
  service: "WireGuard",
  protocol: "udp",
  host: to.endpoint,
  port: file.memberPort,
  source: from.endpoint,
  destination: to.endpoint,
  error,
});

const isNew = ({ mesh, machine, survey }: MeshTarget): boolean =>
  mesh.configText === "" || (machine.isMember && survey.logBytes === 0);

/** Prints the firewall's commands. Throws "connections-missing" if a path is fatal. */
function reportBlocked(
  run: Run,
  targets: readonly MeshTarget[],
  blocked: readonly Blocked[],
  isFatal: (path: Blocked) => boolean,
): void {
  for (const { machine, firewall } of targets) {
    const incoming = blocked.filter(({ to }) => to === machine);
    if (incoming.length > 0) {
      run.report[incoming.some(isFatal) ? "fail" : "warn"](machine.name, judgeBlocked(incoming, firewall));
    }
  }

  if (blocked.some(isFatal)) {
    throw new FlotillaError("connections-missing", "the machines cannot reach each other over the mesh", {
      hint: orWithoutMesh(
        run,
        "correct the errors above, and run bootstrap again; docs/reference/ports.md lists all ports",
      ),
    });
  }
}

/** No test finds these rules missing: the services' ports are unknown, and a session outlives the start of a firewall. */
export function adviseOnFirewalls(run: Run, targets: readonly MeshTarget[]): void {
  for (const to of targets.filter(({ firewall }) => firewall.kind !== undefined && !firewall.hasMeshRule)) {
    const { machine, firewall } = to;
    const tunnels = targets
      .filter((from) => from !== to)
      .map((from) => blockedPath(run, from, to, "no rule"));

    run.report.warn(machine.name, {
      message: `${firewall.kind} has no rule for the mesh's interface ${MESH_INTERFACE}`,
      hint: `to admit the traffic of the cluster and its services, ${howToRun(firewall)}`,
      commands: [...commandsToTrust(firewall, MESH_INTERFACE), ...commandsToAllow(firewall, tunnels)],
    });
  }
}

/**
 * Sends datagrams to the machines on which the mesh does not hold the port yet, and changes nothing. WireGuard needs only one
 * direction to be open, so the other draws a warning. Rejects with "connections-missing".
 */
export async function checkPort(run: Run, targets: readonly MeshTarget[]): Promise<void> {
  const port = run.file.memberPort;
  const untested = `UDP port ${port} was not tested`;
  const free = targets.filter(({ mesh }) => mesh.running?.port !== port && !mesh.filter?.isBlocking);
  if (free.length === 0) {
    return;
  }

  run.progress("testing the UDP port of the mesh");

  const opened = await forEachMachine(run, free, async (target) => {
    const listeners = await orWarn(run, target, untested, listenOn(target.connection, [`udp:${port}`]));
    return listeners ? [{ ...target, listeners, state: listeners.states[0] }] : [];
  });

  const receivers = opened.flat().filter(({ state }) => state === "listening");

  const senders = await forEachMachine(run, targets, async (target) => {
    const hosts = receivers
      .filter(({ machine }) => machine !== target.machine)
      .map(({ endpoint }) => endpoint);
    const sending = runScript(target.connection, {
      shell: "bash",
      text: shellScript("bootstrap/scripts/send-datagrams.sh"),
      args: [`<${target.address}>`, `${port}`, ...hosts],
      asUser: true,
      failure: { code: "step-failed" },
    });

    const result = await orWarn(run, target, untested, sending);
    return result ? [{ target, errors: result.stdout.split("\n") }] : [];
  });

  const results = await forEachMachine(run, opened.flat(), async (to): Promise<Blocked[]> => {
    const received = await orWarn(run, to, untested, to.listeners.close());
    if (to.state === IN_USE && to.mesh.configText === "") {
      throw new FlotillaError("connections-missing", `another program uses UDP port ${port}`, {
        hint: "stop that program (`ss -lunp` names it), or set member_port in cluster.toml",
      });
    }

    if (to.state !== "listening") {
      run.report.warn(to.machine.name, { message: `${untested}: ${to.state}` });
      return [];
    }

    const unheard = senders
      .flat()
      .filter(
        ({ target }) => target.machine !== to.machine && received?.includes(`<${target.address}>`) === false,
      );

    return unheard.map(({ target, errors }) => {
      const error = errors.find((line) => line.startsWith(`${to.endpoint} `))?.slice(to.endpoint.length + 1);
      return blockedPath(run, target, to, error ?? "no datagram arrived");
    });
  });

  const blocked = results.flat();

  const isFatal = ({ from, to }: Blocked): boolean =>
    blocked.some((back) => back.from === to && back.to === from) &&
    targets.some((target) => (target.machine === from || target.machine === to) && isNew(target));

  reportBlocked(run, targets, blocked, isFatal);
}

/**
 * Waits until every machine has a session with every other, and returns whether all sessions were seen. Rejects with
 * "connections-missing" if a new machine has none.
 */
export async function checkSessions(run: Run, targets: readonly MeshTarget[]): Promise<boolean> {
  run.progress("waiting for the sessions of the mesh");

  const results = await forEachMachine(run, targets, async (to) => {
    const others = targets.filter((target) => target !== to);
    const keys = others.map(({ publicKey }) => publicKey);
    const waiting = runMeshScript(to.connection, "await", `${SESSION_LIMIT_S}`, ...keys);
    const silent = await orWarn(run, to, "the mesh's sessions were not tested", waiting);
    if (silent === undefined) {
      return undefined;
    }

    return others
      .filter(({ publicKey }) => silent.includes(publicKey))
      .map((from) => blockedPath(run, from, to, "no session"));
  });

  const isFatal = ({ from, to }: Blocked): boolean =>
    targets.some((target) => (target.machine === from || target.machine === to) && isNew(target));

  const blocked = results.flatMap((paths) => paths ?? []);
  reportBlocked(run, targets, blocked, isFatal);

  return results.filter((paths) => paths?.length === 0).length === targets.length;
}

/** This test is a plan, because its container creates Podman's storage and firewall rules. */
export const containerPackets: Step = {
  async *plan(pass, targets) {
    if (pass.isFirst && pass.file.mesh !== undefined && targets.length > 1) {
      yield { changes: [], apply: () => checkContainers(pass, targets) };
    }
  },
};

/**
 * On each machine with Podman, sends full-sized packets from a container to the next machine. A bridge has a larger MTU than the
 * mesh, so they arrive only if the container hears ICMP from its machine. Every finding is a warning.
 */
async function checkContainers(run: Run, targets: readonly TargetMachine[]): Promise<void> {
  const { report, file } = run;
  const port = file.memberPort + 1;
  await forEachMachine(run, targets, async (from) => {
    const to = targets[(targets.indexOf(from) + 1) % targets.length] ?? from;
    const untested = "the containers' packets through the mesh were not tested";
    const received = await orWarn(run, from, untested, sendFromContainer(from, to, port));
    if (received === undefined || received.includes(FULL_DATAGRAM)) {
      return;
    }

    const path = `from a container through the mesh to ${to.machine.name}`;
    report.warn(
      from.machine.name,
      received.includes(SMALL_DATAGRAM)
        ? {
            message: `full-sized packets ${path} do not arrive, although small ones do`,
            hint: "let this machine's firewall send ICMP to Podman's bridges; otherwise connections between containers hang",
          }
        : {
            message: `packets ${path} do not arrive at UDP port ${port}`,
            hint: `let this machine's firewall forward from Podman's bridges to ${MESH_INTERFACE}, and that of ${to.machine.name} admit them on ${MESH_INTERFACE}`,
          },
    );
  });
}

/**
 * Returns what has arrived, or undefined if the machine runs no containers. TCP would prove nothing, because a machine announces
 * the mesh's MTU to its peer, whereas a container behind it does not.
 */
async function sendFromContainer(
  from: TargetMachine,
  to: TargetMachine,
  port: number,
): Promise<string | undefined> {
  if (from.machine.isWitness || (await runShell(from.connection, "command -v podman || true")) === "") {
    return undefined;
  }

  const { name, address } = to.machine;
  const listeners = await listenOn(to.connection, [`udp:${address}:${port}`]);
  try {
    const [state] = listeners.states;
    if (state !== "listening") {
      throw new FlotillaError("step-failed", `cannot listen on UDP port ${port} of ${name}: ${state}`);
    }

    const sender = shellScript("bootstrap/scripts/send-datagrams.sh");
    const args = [sender, `${SMALL_DATAGRAM} ${FULL_DATAGRAM}`, `${port}`, address];
    await runShell(from.connection, shellScript("bootstrap/scripts/in-container.sh"), args);
  } catch (error) {
    await listeners.close();
    throw error;
  }

  return listeners.close();
}
