const units = ["", "K", "M", "G", "T", "P", "E"] as const;

/** A size as systemd writes it, to the base 1024: `512M`, `1.5G`. In bytes; undefined if invalid. */
export function parseSize(text: string): number | undefined {
  const [, number, unit = ""] = /^(\d{1,15}(?:\.\d{1,6})?)([KMGTPE]?)$/.exec(text) ?? [];
  if (number === undefined) return undefined;
  const bytes = Math.round(Number(number) * 1024 ** units.indexOf(unit as (typeof units)[number]));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** The shortest text for a size that is at most 5 % off. */
export function formatSize(bytes: number): string {
  const power = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), units.length - 1);
  const number = bytes / 1024 ** power;
  return `${Number(number.toFixed(number < 10 ? 1 : 0))}${units[power]}`;
}

/** A number of cores, `0.5` or `2`, or percent of one core, as in CPUQuota=: `50%`. In thousandths of a core. */
export function parseCpu(text: string): number | undefined {
  const [, number, percent] = /^(\d{1,6}(?:\.\d{1,3})?)(%?)$/.exec(text) ?? [];
  return number === undefined ? undefined : Math.round(Number(number) * (percent ? 10 : 1000));
}

/** `1500` -> `1.5` */
export const formatCpu = (milli: number): string => String(milli / 1000);
