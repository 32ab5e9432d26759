// MaxDataLoss=, the cluster file's max_data_loss and `init --max-data-loss` take the same values.

import { parseTimeSpan } from "../../../core/unit/values.ts";

/** In milliseconds; undefined if the text is invalid. */
export const parseLossLimit = (text: string): number | undefined =>
  text === "infinity" ? Number.POSITIVE_INFINITY : parseTimeSpan(text);

export const isLossLimit = (text: string): boolean => parseLossLimit(text) !== undefined;

export const lossLimitForms = 'a time such as "5min", "0" or "infinity"';
