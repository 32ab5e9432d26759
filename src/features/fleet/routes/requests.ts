// The requests of fleet's API that change something: the PUT of a unit, and the PATCH of machines' metadata. They are
// validated by fleet's rules, with fleet's error messages, and then passed to the leader.

import { z } from "zod";
import { desiredState } from "../../../api/contract/unit.ts";
import type { Leading } from "../../../api/routes/leading.ts";
import { parseJson, validate } from "../../../api/server/body.ts";
import type { MetadataChange } from "../../../core/cluster/machines.ts";
import type { Desired } from "../../../core/cluster/state.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { parseUnitFile } from "../../../core/unit/file.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart, unitHash } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { fleetUnitRequest, foldKeys } from "./contract.ts";
import { renderOptions } from "./options.ts";
import { beginTransition, endTransition } from "./transitions.ts";

/** `created` also stands for new options of a known unit. */
type SetResult = "created" | "updated";

/** Handles the PUT of a unit by fleet's rules. Errors that fleet also has are in fleet's words. */
export async function setUnit(
  leading: Leading,
  name: string,
  request: { readonly contentTypes: readonly string[]; readonly body: Buffer; readonly key: string },
): Promise<SetResult> {
  const { leader, requests } = leading;
  expectJson(request.contentTypes);
  const given = await readRequest(request.body);
  if (given.name !== "" && given.name !== name) {
    throw new FlotillaError(
      "unit-name-differs",
      `name in URL ${JSON.stringify(name)} differs from unit name in request body ${JSON.stringify(given.name)}`,
    );
  }

  const { isTemplate, template = "" } = parseUnitName(name);
  const known = leader.view.state.units.get(name);
  if (!known && given.options.length === 0) {
    const text = leader.view.state.units.get(template)?.text;
    if (text === undefined) {
      throw new FlotillaError("unit-incomplete", "unit does not exist and options field empty");
    }

    const options = { desired: readDesired(given.desiredstate), replace: false };
    await requests.submit([{ name, text, filesOf: template }], options, request.key);
    return "created";
  }

  const desired = readDesired(given.desiredstate);
  if (isTemplate && known && desired !== undefined && desired !== "inactive") {
    throw new FlotillaError("template-not-startable", `cannot activate template ${JSON.stringify(name)}`);
  }

  const text = given.options.length === 0 ? undefined : renderOptions(given.options);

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

    // A unit that another one requires never becomes inactive.
    endTransition(leader, name);
    if ((desired ?? "inactive") === "inactive" && isWanted(leader.view, name)) {
      beginTransition(leader, name, "inactive");
    }

    return "created";
  }

  if (desired === undefined) {
    throw new FlotillaError("unit-incomplete", "must provide DesiredState to update existing unit");
  }

  await setDesired(leading, name, desired, request.key);
  return "updated";
}

/**
 * A unit keeps running while a launched one requires it, which fleet's client has no way to report. As in fleet and systemd,
 * a stop therefore includes those units. The request has not named them, so they return when the unit is launched again.
 */
async function setDesired(
  { leader, requests }: Leading,
  name: string,
  desired: Desired,
  key: string,
): Promise<void> {
  const { state, catalog } = leader.view;
  const has =
    (wanted: Desired) =>
    (unit: string): boolean =>
      state.units.get(unit)?.desired === wanted;

  const requirers = closureOf(name, catalog.requirers).filter((unit) => unit !== name && !isPart(unit));
  const causesOf = (unit: string): readonly string[] => state.units.get(unit)?.stoppedWith ?? [];
  const isBack = (unit: string): boolean => has("launched")(unit) || !state.units.has(unit);

  const isJob = (unit: string): boolean => catalog.get(unit)?.runsOnce === true;

  const stopped = endTransition(leader, name).filter(has("loaded"));
  if (desired === "launched") {
    // A job does not return, because a migration would run again.
    const returning = (isBack(name) ? [] : requirers.filter((unit) => !isJob(unit))).filter(
      (unit) => causesOf(unit).includes(name) && causesOf(unit).every((one) => one === name || isBack(one)),
    );

    return requests.desire([...new Set([name, ...stopped, ...returning])], desired, key);
  }

  const isLowered = !has(desired)(name) && !has("inactive")(name);
  if (!isLowered) return requests.desire([name], desired, key);

  const users = requirers.filter(has("launched"));

  // A unit whose requirements have returned by other means was left down on purpose.
  const isWaiting = (unit: string): boolean =>
    users.includes(unit) || isJob(unit) || !causesOf(unit).every(isBack);

  const reached = requirers.filter((unit) => users.includes(unit) || causesOf(unit).length > 0);
  const waiting = reached.filter(isWaiting);
  const others = reached.filter((unit) => !isWaiting(unit));

  if (waiting.length > 0) {
    await requests.desire(waiting, "loaded", `${key}/returning`, undefined, { stoppedWith: name });
  }

  if (others.length > 0) await requests.desire(others, "loaded", `${key}/users`);

  await requests.desire([name], desired, key);
  if (desired === "loaded") beginTransition(leader, name, "launched", users);
}

function expectJson(given: readonly string[]): void {
  const refuse = (message: string) => new FlotillaError("content-type", message);
  if (given.length !== 1) throw refuse(`expected 1 Content-Type, got ${given.length}`);
  if (given[0]?.split(";")[0]?.trim() !== "application/json") {
    throw refuse("only acceptable Content-Type is application/json");
  }
}

async function readRequest(body: Buffer) {
  const given = await parseJson(body, "unable to decode body");
  try {
    return validate(fleetUnitRequest, foldKeys(given));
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

const VALUE_LENGTH_MAX = 1024;
const OPERATIONS_MAX = 1000;

/** A value is a string in fleet's documentation, and an object in its program. */
const value = z.union([z.string(), z.preprocess(foldKeys, z.object({ value: z.string() }))]);

const operations = z
  .array(z.preprocess(foldKeys, z.object({ op: z.string(), path: z.string(), value: value.optional() })))
  .max(OPERATIONS_MAX);

/**
 * Reads changes of metadata from a list like JSON Patch: `[{op: add|replace|remove, path: /ID/metadata/KEY, value}]`. Throws
 * "patch-invalid", with fleet's words.
 */
export function readPatch(body: unknown): MetadataChange[] {
  return validate(operations, body).map(({ op, path, value }) => {
    if (op !== "add" && op !== "remove" && op !== "replace") {
      throw invalid("invalid op: expect add, remove, or replace");
    }

    const [, machine, key] = /^\/([^/]+)\/metadata\/([A-Za-z0-9_.-]+)$/.exec(path) ?? [];
    if (machine === undefined || key === undefined) throw invalid("machine metadata path invalid");
    if (op === "remove") return { machine, key, value: null };

    const text = typeof value === "string" ? value : (value?.value ?? "");
    if (text === "") throw invalid("invalid value: add and replace require a value");
    if (text.length > VALUE_LENGTH_MAX || /\p{Cc}/u.test(text)) {
      throw invalid(
        `invalid value: at most ${VALUE_LENGTH_MAX} characters, none of them a control character`,
      );
    }

    return { machine, key, value: text };
  });
}

const invalid = (message: string) =>
  new FlotillaError("patch-invalid", message, {
    hint: 'write [{"op": "replace", "path": "/MACHINE/metadata/KEY", "value": "VALUE"}]',
  });
