import { desiredState } from "../../api/contract/unit.ts";
import type { Leading } from "../../api/routes/leading.ts";
import type { Desired } from "../../core/cluster/state.ts";
import { parseUnitFile } from "../../core/unit/file.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { unitHash } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { decodeSettings } from "../../util/text-file.ts";
import { fleetUnitRequest, foldKeys } from "./contract.ts";
import { renderOptions } from "./options.ts";
import { forgetStop, noteStop } from "./recent-stops.ts";

/** `created` also stands for new options of a known unit. */
export type Set = "created" | "updated";

/** Handles the PUT of a unit by fleet's rules. Errors that fleet also has are in fleet's words. */
export async function setUnit(
  { leader, requests }: Leading,
  name: string,
  request: { readonly contentTypes: readonly string[]; readonly body: Buffer; readonly key: string },
): Promise<Set> {
  expectJson(request.contentTypes);
  const wish = readRequest(request.body);
  if (wish.name !== "" && wish.name !== name)
    throw new FlotillaError(
      "unit-name-differs",
      `name in URL ${JSON.stringify(name)} differs from unit name in request body ${JSON.stringify(wish.name)}`,
    );
  const { isTemplate } = parseUnitName(name);
  const known = leader.view.state.units.get(name);
  if (!known && wish.options.length === 0)
    throw new FlotillaError("unit-incomplete", "unit does not exist and options field empty");
  const desired = readDesired(wish.desiredstate);
  if (isTemplate && known && desired !== undefined && desired !== "inactive")
    throw new FlotillaError("template-not-startable", `cannot activate template ${JSON.stringify(name)}`);
  const text = wish.options.length === 0 ? undefined : renderOptions(wish.options);
  // The stored file may have comments, which options do not have, so the hashes of the options are compared.
  const isChanged = text !== undefined && unitHash(parseUnitFile(text, name)) !== known?.hash;
  // A repeated request also comes here: its first attempt may have stored the same options.
  if (text !== undefined && (isChanged || leader.view.state.answers.has(request.key))) {
    // As in fleet, a known unit with new options is inactive until a request says otherwise: fleet's client waits for that. A
    // template is accepted with any desired state, and stays inactive.
    const staysInactive = isTemplate || (desired === undefined && known !== undefined);
    await requests.submit(
      [{ name, text }],
      { desired: staysInactive ? "inactive" : desired, replace: true },
      request.key,
    );
    return "created";
  }
  if (desired === undefined)
    throw new FlotillaError("unit-incomplete", "must provide DesiredState to update existing unit");
  forgetStop(leader, name);
  await requests.desire([name], desired, request.key);
  if (known?.desired === "launched" && desired === "loaded") noteStop(leader, name);
  return "updated";
}

function expectJson(given: readonly string[]): void {
  const refuse = (message: string) => new FlotillaError("content-type", message);
  if (given.length !== 1) throw refuse(`expected 1 Content-Type, got ${given.length}`);
  if (given[0]?.split(";")[0]?.trim() !== "application/json")
    throw refuse("only acceptable Content-Type is application/json");
}

function readRequest(body: Buffer) {
  try {
    return fleetUnitRequest.parse(foldKeys(JSON.parse(decodeSettings(body, "the request"))));
  } catch (cause) {
    throw new FlotillaError("body-malformed", "unable to decode body", { cause });
  }
}

/** fleet accepted any text here, and then lost the unit. */
function readDesired(given: string): Desired | undefined {
  if (given === "") return undefined;
  const parsed = desiredState.safeParse(given);
  if (parsed.success) return parsed.data;
  throw new FlotillaError(
    "desired-state-unknown",
    `invalid desiredState ${JSON.stringify(given)}: expect ${desiredState.options.join(", ")}`,
  );
}
