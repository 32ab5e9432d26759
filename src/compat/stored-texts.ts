import { supports } from "../core/format.ts";
import { describeProof } from "../core/lease/proof.ts";
import { textsBeforeFormat8 } from "./stored-texts-7.ts";

const texts = {
  completedOn: (machine: string): string => `completed successfully on machine ${machine}`,
  constraintsChanged: (): string => "its placement constraints changed",
  cancelled: (): string => "cancelled by an operator",
  superseded: (): string => "replaced before it was verified",
  proof: describeProof,
};

export type StoredTexts = typeof texts;

/**
 * The texts that applying the log writes into records other than events. Members derive them from the log, so an entry from before
 * format 8 must still produce the text that its release recorded. Texts that are the same in all formats are written where they are used.
 */
export const textsOf = (state: { readonly format: number }): StoredTexts =>
  supports(state, "reworded-events") ? texts : textsBeforeFormat8;
