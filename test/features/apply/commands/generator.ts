import { type QuadletFile, serviceOf, unitOfGenerated } from "../../../../src/features/containers/options.ts";
import type { ServedCluster } from "../../../api/served.ts";

/** Stands in for Podman's generator, on machines without files. */
export function fakeGenerator({ cluster }: { readonly cluster: ServedCluster }): void {
  const generate = ({ name, text }: QuadletFile) => {
    const made = `${text.replace(/^\[(Container|Network)\]/m, "[X-Options]")}[Service]\nExecStart=/bin/run ${name}\n`;
    return { source: name, ...unitOfGenerated(name, { name: serviceOf(name), text: made }, "/generated") };
  };

  cluster.machineRequests.inspectPaths = async () => [];
  cluster.machineRequests.quadlet = async (_, files) => ({
    machine: { id: "m1", address: "m1" },
    units: files.map(generate),
    messages: [],
  });
}

/** Lets the machines find every path and program that the leader asks for. */
export function findEverything({ machines }: ServedCluster): void {
  for (const { link } of Object.values(machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, "found"])),
    });
  }
}

/** Lets the snapshot before a release succeed. */
export function saveEverything({ leader }: ServedCluster): void {
  leader.backup = async () =>
    JSON.stringify([{ short_id: "1234abcd", time: "2026-01-01T00:00:00Z", hostname: "m1" }]);
}
