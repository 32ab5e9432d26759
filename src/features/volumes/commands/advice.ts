/** Advice for problems with volumes and data, by the code of the problem. */
const advice: Readonly<Record<string, string>> = {
  "volume-held":
    "detach the volume from its owner; if the owner is powered off, run flotillactl volume release VOLUME --confirm-dead",
  "volume-missing":
    "mount the driver's storage, restore or create the volume there, or correct Volume=; VolumeSize= creates only a volume that never existed; the cluster retries automatically",
  "volume-busy":
    "run fuser -vm MOUNTPOINT on the machine and stop the processes that use the volume; then start, move or unload the units that need it",
  "data-elsewhere":
    "bring that machine back, and the unit will start there; the journal of the restore unit shows why no snapshot is available; to start without the data, run flotillactl data forget UNIT",
  "restore-failed":
    "correct the cause, such as the repository or password in restic.env, and apply again; flotillactl data list locates other copies; to start without the data, run flotillactl data forget UNIT",
};

/** The advice for the first code in a text, such as the reason why a unit does not start. */
export const adviceOn = (text: string): string | undefined =>
  Object.entries(advice).find(([code]) => text.includes(`${code}: `))?.[1];
