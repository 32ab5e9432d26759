// `apply` can take a unit file from a package on the machines. The cluster stores it like any other, and knows it by its
// last line. Such a unit replaces the package's own on every machine: see features/adoption/.

const MARK = "\n# Flotilla has taken this unit from a package, and runs it in place of the package's own.\n";

/** The mark comes last, so that messages have the line numbers of the package's file. */
export const asPackaged = (text: string): string => `${text.trimEnd()}\n${MARK}`;

export const isPackaged = (unit: { readonly text?: string | undefined } | undefined): boolean =>
  unit?.text?.endsWith(MARK) === true;
