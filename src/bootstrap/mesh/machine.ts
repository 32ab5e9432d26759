// Runs mesh.sh on a machine, and reads its survey.

import type { Connection } from "../../core/machine/ssh/ssh.ts";
import { valuesOfKey } from "../../util/key-lines.ts";
import { shellScript } from "../../util/shell-script.ts";
import { configuration } from "../member-files.ts";
import { runShell } from "../operations.ts";
import { MESH_INTERFACE } from "../subnet.ts";
import { type Config, MESH_CONFIG_FILE, MESH_UNIT, MESH_UNIT_FILE, parseConfig } from "./files.ts";
import { BLOCK_PRIORITY, PEER_PRIORITY } from "./filter.ts";

/** A policy of the filter that admits a peer. */
export interface Admission {
  /** `192.0.2.11/32` */
  readonly source: string;
  readonly isAnyPort: boolean;
}

/** What a machine has of the mesh. */
export interface MeshSurvey {
  readonly hasWireGuard: boolean;
  readonly hasTools: boolean;
  /** Its routes and Podman's networks, without the mesh. */
  readonly networks: readonly string[];
  /** Where its flotillad is configured to listen. */
  readonly memberAddress: string | undefined;
  /** Without the private key; empty if there is no such file. */
  readonly configText: string;
  readonly config: Config;
  readonly publicKey: string | undefined;
  readonly unitText: string;
  readonly isEnabled: boolean;
  /** The filter that is in force. Undefined if the kernel cannot have one. */
  readonly filter: { readonly isBlocking: boolean; readonly admitted: readonly Admission[] } | undefined;
  /** The filter was installed, so it must follow the peers. */
  readonly isFiltered: boolean;
  /** Where each peer's last packet came from, by its key: `HOST:PORT`. */
  readonly sources: ReadonlyMap<string, string>;
  /** Undefined if the interface is not up. Each peer is `KEY ADDRESS/32`. */
  readonly running:
    | { readonly publicKey: string; readonly port: number; readonly peers: readonly string[] }
    | undefined;
}

export function parseMeshSurvey(output: string): MeshSurvey {
  const valuesOf = (key: string): string[] => valuesOfKey(output, key);

  const textOf = (key: string): string =>
    valuesOf(key)
      .map((line) => `${line}\n`)
      .join("");

  const [runningKey] = valuesOf("public-key");
  const peers = valuesOf("allowed-ips").flatMap((line) => line.replace("\t", " ") || []);
  const sources = valuesOf("endpoints").map((line) => line.split("\t"));
  const canFilter = valuesOf("xfrm").length > 0;
  const isBlocking = valuesOf("blocks").length > 0;
  const admitted = valuesOf("admits")
    .map((line) => line.split(" "))
    .map(([source = "", ports]) => ({ source, isAnyPort: ports === "any-port" }));

  return {
    hasWireGuard: valuesOf("wireguard").length > 0,
    hasTools: valuesOf("tools").length > 0,
    networks: valuesOf("network"),
    memberAddress: valuesOf("member-address")[0],
    configText: textOf("config"),
    config: parseConfig(textOf("config")),
    publicKey: valuesOf("saved-key")[0],
    unitText: textOf("unit"),
    isEnabled: valuesOf("boot").length > 0,
    filter: canFilter ? { isBlocking, admitted } : undefined,
    isFiltered: canFilter && (isBlocking || textOf("unit").includes(" xfrm ")),
    sources: new Map(sources.map(([key = "", source = ""]) => [key, source])),
    running: runningKey
      ? { publicKey: runningKey, port: Number(valuesOf("listen-port")[0]), peers }
      : undefined,
  };
}

type Verb = "survey" | "make-key" | "remove-filter" | "write" | "activate" | "await";

const LIMIT_MS = 100_000;

/** Rejects with "step-failed". */
export async function runMeshScript(connection: Connection, verb: Verb, ...args: string[]): Promise<string> {
  const script = shellScript("bootstrap/scripts/mesh.sh", {
    INTERFACE: MESH_INTERFACE,
    CONFIG_FILE: MESH_CONFIG_FILE,
    UNIT: MESH_UNIT,
    UNIT_FILE: MESH_UNIT_FILE,
    CONFIGURATION: configuration,
    PEER_PRIORITY,
    BLOCK_PRIORITY,
  });

  const text = shellScript("bootstrap/scripts/mesh-facts.sh") + script;
  return runShell(connection, text, [verb, ...args], { limitMs: LIMIT_MS });
}

/** Only a survey that may load the filter's kernel module proves that the machine can have the filter. */
export const surveyMesh = async (connection: Connection, mayLoad = false): Promise<MeshSurvey> =>
  parseMeshSurvey(await runMeshScript(connection, "survey", ...(mayLoad ? ["load"] : [])));
