// flotillad needs Node.js, which a member's machine may lack or have in too old a version. This file supplies one to
// such members during bootstrap. Each source is fetched only once, however many members need it.

import { createHash } from "node:crypto";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { describeError, FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import { listedPackages } from "../cluster-file.ts";
import { ownNodeIn } from "../member-files.ts";
import { runShell } from "../operations.ts";
import { forEachMachine, problemOfError, type Run } from "../run.ts";
import { hasPendingChanges } from "../step.ts";
import { type TargetMachine, withCurrentNode } from "../survey.ts";
import { availableNodes, fetchNode, installNodeHint, readNode } from "./binary.ts";
import { chooseNode, isPastEndOfLife, type NodeChoice, type NodeSource } from "./choice.ts";

/** Enough for some 40 MB over a slow connection. */
const UPLOAD_LIMIT_MS = 600_000;

/** `node` is the one to install there, if any. */
export type SuppliedMachine = TargetMachine & { readonly node: NodeChoice | undefined };

/** Supplies Node to the members that lack it. */
export interface NodeInstaller {
  /** Makes sure that this host has the Node that a machine needs, and changes no machine. Rejects with "node-unavailable". */
  check(target: TargetMachine): Promise<void>;
  /** Decides once the packages are installed. A member that can get no Node is reported and left out. */
  plan(targets: readonly TargetMachine[]): Promise<SuppliedMachine[]>;
  /** Rejects with "node-unfit" or "node-unavailable". */
  install(target: TargetMachine, choice: NodeChoice): Promise<void>;
}

const describeVersion = (version: string): string =>
  isPastEndOfLife(version, Date.now()) ? `${version} (past its end of life)` : version;

function oncePerSource<Result>(work: (source: NodeSource) => Promise<Result>): typeof work {
  const results = new Map<NodeSource, Promise<Result>>();
  return (source) => {
    const result = results.get(source) ?? work(source);
    results.set(source, result);
    return result;
  };
}

export function createNodeInstaller(
  run: Run,
  available: readonly NodeSource[] = availableNodes(),
): NodeInstaller {
  const fetch = oncePerSource((source) => fetchNode(run, source));
  const pack = oncePerSource(async (source) => {
    const program = await readNode(source, await fetch(source));
    const sha256 = createHash("sha256").update(program).digest("hex");
    return { sha256, stdin: await promisify(gzip)(program, { level: 1 }) };
  });

  const mayGetPackage = ({ machine, survey }: TargetMachine): boolean =>
    survey.node === ownNodeIn(survey.prefix) &&
    listedPackages(run.file, machine).some((name) => /^(nodejs|npm)/.test(name));

  const warned = new Set<string>();

  /** `isFinal`: no package will bring a Node any more. */
  const obtain = async (
    { machine, survey }: TargetMachine,
    isFinal: boolean,
  ): Promise<NodeChoice | undefined> => {
    const choice = chooseNode(available, survey, Date.now());
    if (!choice) return undefined;

    try {
      const [first] = choice.sources;
      if (!first) {
        throw new FlotillaError("node-unavailable", `bootstrap has no Node for ${survey.platform}`, {
          hint: installNodeHint,
        });
      }

      await fetch(first);
      return choice;
    } catch (error) {
      run.signal.throwIfAborted();
      const { message, hint } = problemOfError(error);
      const local = choice.sources.find(({ archive }) => !archive);

      if (local) {
        if (!warned.has(machine.name)) {
          run.report.warn(machine.name, {
            message: `the member gets Node ${describeVersion(local.version)}: ${message}`,
            hint,
          });
        }

        warned.add(machine.name);
        return { ...choice, sources: [local] };
      }

      if (isFinal && !choice.replaces) throw error;

      const outcome = choice.replaces
        ? `the member keeps Node ${describeVersion(choice.replaces)}`
        : "the package nodejs must be 26 or later";
      run.report.warn(machine.name, { message: `${outcome}: ${message}`, hint });

      return undefined;
    }
  };

  return {
    check: async (target) => {
      if (!mayGetPackage(target)) await obtain(target, true);
    },
    plan: (targets) =>
      forEachMachine(run, targets, async (before) => {
        if (run.report.hasFailed(before.machine.name)) return { ...before, node: undefined };
        if (!mayGetPackage(before)) return { ...before, node: await obtain(before, true) };

        const target = await withCurrentNode(before);
        return { ...target, node: await obtain(target, !hasPendingChanges(run, target.machine)) };
      }),
    install: async ({ connection, machine, survey }, { sources, replaces }) => {
      const script = shellScript("bootstrap/scripts/install-node.sh");
      for (const [index, source] of sources.entries()) {
        const { sha256, stdin } = await pack(source);
        try {
          await runShell(connection, script, [ownNodeIn(survey.prefix), sha256], {
            stdin,
            limitMs: UPLOAD_LIMIT_MS,
          });
          return;
        } catch (cause) {
          const message = `cannot install Node ${source.version}`;
          const instead = sources[index + 1]?.version ?? replaces;
          if (!instead) {
            throw new FlotillaError("node-unfit", message, {
              at: connection.at,
              hint: installNodeHint,
              cause,
            });
          }

          run.report.warn(machine.name, {
            message: `${message}, so ${describeVersion(instead)} is used: ${describeError(cause)}`,
          });
        }
      }
    },
  };
}
