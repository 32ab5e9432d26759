import { unifiedDiff } from "../../../cli/output/diff.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import type { DriftAnswer } from "../routes/drift.ts";

/** What is different on a machine, with the difference of the file if there is one. */
export function describeDrift({
  unit,
  machine,
  path,
  message,
  pushed,
  found,
}: DriftAnswer["drifts"][number]) {
  const where = `${unit} on ${callMachine(machine)}`;
  const lines = path === undefined ? [] : unifiedDiff(pushed ?? "", found ?? "", `cluster/${unit}`, path);
  return [
    `drift    ${where}: ${path === undefined ? "" : `${path}: `}${message}`,
    ...lines.map((line) => `    ${line}`),
  ];
}
