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
  const others = machines
    .filter((one) => one.platform !== null && one.platform !== platform)
    .map((one) => `${one.name} (${one.platform})`);
  const warning = `the images are built for ${platform}, so the project cannot run on ${others.join(", ")}; select machines of one kind with x-flotilla.metadata`;
  return { platform, warning: others.length > 0 ? warning : undefined };
}
