// Loaded before property tests, so that a run can be repeated.
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.FLOTILLA_SEED ?? 1) });
