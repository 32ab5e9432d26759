/** The values of `key` in output whose lines have the form `KEY VALUE`. They keep their order and their white space. */
export const valuesOfKey = (output: string, key: string): string[] =>
  output.split("\n").flatMap((line) => (line.startsWith(`${key} `) ? line.slice(key.length + 1) : []));
