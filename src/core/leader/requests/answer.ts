import { FlotillaError } from "../../../util/error.ts";
import type { Answer } from "../../cluster/state.ts";

/** The result of a command about `at`. @throws FlotillaError with the code of its refusal */
export function resultOf(answer: Answer, at?: string): unknown {
  if (answer.ok) return answer.value;
  throw new FlotillaError(answer.code, answer.message, { at, hint: hints[answer.code] });
}

/** Hints for people, by the code of a refusal. */
const hints: Readonly<Record<string, string>> = {
  "machine-id-taken":
    "clones of a disk image share a machine ID: generate a new ID (rm /etc/machine-id; systemd-machine-id-setup); if the machine's address changed, remove the machine first",
  "machine-waits":
    "run flotillactl machine adopt, or flotillactl machine confirm-dead if the machine is powered off",
  "reboots-under-way":
    "flotillactl machine reboot --status shows the progress; --cancel stops after the current machine",
  "rollout-under-way":
    "wait with flotillactl rollout status --wait, or revert it with flotillactl rollout cancel",
  "address-taken": "remove the previous machine with flotillactl machine remove",
};
