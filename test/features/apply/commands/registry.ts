import { createHash } from "node:crypto";
import { createArtifacts } from "../../../../src/features/artifacts/controller/hooks.ts";
import { type QuadletFile, serviceOf, unitOfGenerated } from "../../../../src/features/containers/options.ts";
import type { ServedCluster } from "../../../api/served.ts";

const hashOf = (text: string): string => createHash("sha256").update(text).digest("hex");

function generate({ name, text }: QuadletFile) {
  const image = /^Image=(.*)/m.exec(text)?.[1];

  // Podman's generator writes some options in a random order.
  const options = image?.endsWith(":3") ? "--cgroups=split --rm" : "--rm --cgroups=split";
  const start = image ? `/usr/bin/podman run ${options} -d ${image}` : `/bin/run ${name}`;
  const made = `${text.replace(/^\[(Container|Network|Volume)\]/m, "[X-$1]")}[Service]\nExecStart=${start}\n`;
  return { source: name, ...unitOfGenerated(name, { name: serviceOf(name), text: made }, "/generated") };
}

/** Like `fakeGenerator`, but images are pulled and pinned. Raising `version` moves every tag. */
export function fakeRegistry({ leader, machineRequests }: ServedCluster) {
  const registry = { version: 1, credentials: [] as string[] };
  const files = new Map();
  const store = {
    list: async () => structuredClone(files),
    remove: async (hash) => void files.delete(hash),
    // All machines share the files, so a copy has nothing to do.
    read: () => {},
    receive: async () => {},
    install: async () => {},
    run: async (_script, [verb, ...words], credentials) => {
      if (verb === "save") for (const hash of words) files.set(hash, { size: 1, names: ["@image"] });
      if (verb !== "pull") return "";

      registry.credentials.push(String(credentials));
      const id = hashOf(words[0] + registry.version);
      return `pulled ${id} ${hashOf(id)}\nvolumes ${words[0].includes("postgres") ? '{"/var/db":{}}' : null}`;
    },
  };

  const context = { ...leader, voters: () => [], artifactStore: () => store };
  Object.assign(
    leader.artifacts,
    createArtifacts(context, () => {}),
  );

  machineRequests.inspectPaths = async () => [];
  machineRequests.quadlet = async (_, sources) => ({
    machine: { id: "m1", address: "m1" },
    units: sources.map(generate),
    messages: [],
  });

  return registry;
}
