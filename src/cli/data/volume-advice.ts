/** Advice for problems with volumes and data, by the code of the problem. */
const advice: Readonly<Record<string, string>> = {
  "volume-held":
    "detach it there; if its owner is dead, flotillactl volume release VOLUME --confirm-dead frees it",
  "volume-missing": "make it where the driver looks, or correct Volume=; it is tried again by itself",
  "volume-busy":
    "fuser -vm MOUNTPOINT there shows what has it mounted; when nothing has, start, move or unload what needs the volume",
  "data-elsewhere":
    "bring that machine back, and the unit goes there; flotillactl journal of the restore unit says why there is no snapshot, and flotillactl data forget UNIT lets it start without those data",
  "restore-failed":
    "flotillactl data list shows where its data are; flotillactl data forget UNIT lets it start without them",
};

/** The advice for the first code in a text, such as the reason why a unit does not start. */
export const adviceOn = (text: string): string | undefined =>
  Object.entries(advice).find(([code]) => text.includes(`${code}: `))?.[1];
