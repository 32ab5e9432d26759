// An image is built for one kind of processor, but the machines of a cluster may differ. This file chooses the platform
// for a project's builds, and warns when an image would need emulation.

export interface MachinePlatform {
  readonly id: string;
  readonly name: string;
  /** `linux/arm64`. Null if the machine does not answer, or has no Podman. */
  readonly platform: string | null;
}

interface Constraints {
  readonly machineId: string | undefined;
  readonly metadata: { readonly key: string; readonly value: string }[];
}

/** Reads the unit that holds a converted project together. */
export const constraintsIn = (text: string): Constraints => ({
  machineId: /^MachineID=(.*)/m.exec(text)?.[1],
  metadata: [...text.matchAll(/^MachineMetadata=(.*?)=(.*)/gm)].map(([, key = "", value = ""]) => ({
    key,
    value,
  })),
});

/** A service has one image, so it is built for the project's machine `home`, or else for the most machines. */
export function choosePlatform(
  machines: readonly MachinePlatform[],
  home: string | undefined,
): { readonly platform: string | undefined; readonly warning: string | undefined } {
  const known = machines.flatMap(({ platform }) => platform ?? []).sort();
  const count = (platform: string): number => known.filter((one) => one === platform).length;
  const [commonest] = [...new Set(known)].sort((a, b) => count(b) - count(a));
  const platform = machines.find(({ id }) => id === home)?.platform ?? commonest;
  const others = describeOthers(machines, [platform]);
  const warning = `the images are built for ${platform}, so the project cannot run on ${others}; select machines of one kind with x-flotilla.metadata`;

  return { platform, warning: others && warning };
}

/** Other names of a processor, and the 32-bit processors whose programs it runs. */
const RUNS_ON: Readonly<Record<string, string>> = {
  x86_64: "amd64",
  386: "amd64",
  aarch64: "arm64",
  arm: "arm64",
};

/** A service's own `platform` is respected, although it was often written for a workstation. */
export function emulationWarning(machines: readonly MachinePlatform[], wanted: string): string | undefined {
  const [, processor] = wanted.split("/");
  if (processor === undefined) return undefined;

  const able = [processor, RUNS_ON[processor] ?? processor].map((name) => `linux/${name}`);
  const others = describeOthers(machines, able);
  return (
    others &&
    `the image is built for ${wanted}, which needs emulation on ${others}; remove platform to build for the machines`
  );
}

const describeOthers = (
  machines: readonly MachinePlatform[],
  platforms: readonly (string | undefined)[],
): string | undefined =>
  machines
    .filter(({ platform }) => platform !== null && !platforms.includes(platform))
    .map(({ name, platform }) => `${name} (${platform})`)
    .join(", ") || undefined;
