/** syslog's severities, as journald reads them from a `<N>` prefix (sd-daemon(3)). */
export type Severity = "error" | "warning" | "notice" | "info" | "debug";

/** Extra fields of a record: `{ machine, unit, reason }`. */
export type Fields = Readonly<Record<string, string | number | boolean | undefined>>;

/** Writes a record of what a component does. */
export type Log = (severity: Severity, message: string, fields?: Fields) => void;

/** Writes nothing. For tests, and for components whose records are not needed. */
export const silentLog: Log = () => {};
