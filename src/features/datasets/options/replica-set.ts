// The names of the units of a replica set. Its dataset has the name of their template.

export const instancesOf = (template: string): string[] =>
  [1, 2, 3].map((number) => template.replace("@.", `@${number}.`));

/** `db.service` for `db@.service`: the single server that the replica set can replace. */
export const singleServiceOf = (template: string): string => template.replace("@.", ".");

/** The unit that runs beside the primary, and carries its addresses and backups. */
export const primaryUnitOf = (template: string): string => `flotilla-primary@${singleServiceOf(template)}`;

/** The inverse of `primaryUnitOf`; undefined for any other unit. */
export const templateOfPrimaryUnit = (unit: string): string | undefined =>
  unit.startsWith("flotilla-primary@")
    ? unit.replace(/^flotilla-primary@(.+)\.service$/, "$1@.service")
    : undefined;
