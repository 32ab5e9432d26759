import type { Proof } from "../core/lease/proof.ts";
import type { StoredTexts } from "./stored-texts.ts";

/** The wording of formats up to 7. Frozen: members of those releases derive the same texts from the same log. */
export const textsBeforeFormat8: StoredTexts = {
  completedOn: (machine) => `it ended well on machine ${machine}`,
  constraintsChanged: () => "it belongs elsewhere now",
  cancelled: () => "it was cancelled",
  superseded: () => "other contents came before they were known to run",
  proof: describeProof,
};

const anchors = {
  renewal: "the last renewal that was sent",
  suspicion: "the suspicion",
  election: "the election",
};

function describeProof(proof: Proof): string {
  const { machine } = proof;
  switch (proof.kind) {
    case "stopped":
      return `systemd on ${machine} acknowledged the stop`;
    case "new-boot":
      return `${machine} came back under boot ${proof.now} with nothing of it running`;
    case "fence-device":
      return `${proof.device} reported that ${machine} is switched off`;
    case "lease-bound":
      return `the lease of ${machine} is over for certain: ${seconds(proof.waitedMs)} since ${anchors[proof.since]}`;
    case "operator":
      return `${proof.operator} said that ${machine} is down, ${seconds(proof.earlyMs)} before the lease's bound`;
  }
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
