// Asks the cluster what it would do with an apply's units and requests, without changing anything. A large directory is
// split into several requests.

import { type AnswerOf, type BodyOf, type Client, serverWaitMsFor } from "../../../api/client/client.ts";
import { inParts, unitsInParts } from "../../../api/contract/parts.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import type { GivenFile } from "../../../core/unit/unit.ts";
import type { CheckAnswer, DryRunRequest } from "../routes/hooks.ts";

/** The effect of submitting these units. Rejects if the submission would be refused. */
export async function requestCheck(
  client: Client,
  request: BodyOf<"POST /v1/units/check">,
): Promise<CheckAnswer> {
  const answers: CheckAnswer[] = [];
  for (const units of unitsInParts(request.units)) {
    answers.push(
      await client.call("POST /v1/units/check", { body: { units }, serverWaitMs: serverWaitMsFor(units) }),
    );
  }

  return { revision: answers.at(-1)?.revision ?? 0, units: answers.flatMap(({ units }) => units) };
}

/** Whether a secret of a unit has this text. */
export const hasSecretValue = (
  client: Client,
  unit: UnitView,
  name: string,
  text: string,
): Promise<boolean> => hasSecretFiles(client, unit, [{ kind: "file", name, text }]);

/** Whether a secret, or a directory of secrets, consists of these files. The cluster returns no secret, but compares it. */
export async function hasSecretFiles(
  client: Client,
  unit: UnitView,
  secrets: readonly GivenFile[],
): Promise<boolean> {
  const others = (unit.files ?? [])
    .filter(({ isSecret }) => !isSecret)
    .map(({ kind, name, text = "" }) => ({ kind, name, text }));

  const files = [...others, ...secrets];
  const { units } = await requestCheck(client, {
    units: [{ name: unit.name, text: unit.text ?? "", files, secretsOf: unit.name }],
  });

  return units[0]?.outcome === "unchanged";
}

type DryRunAnswer = Omit<AnswerOf<"POST /v1/dry-run">, "revision">;

/** The warnings that these requests would cause. Rejects if one of them would be refused. */
export async function requestDryRun(client: Client, request: DryRunRequest): Promise<DryRunAnswer> {
  const answers: DryRunAnswer[] = [];
  for (const body of dryRunInParts(request)) {
    answers.push(await client.call("POST /v1/dry-run", { body, serverWaitMs: serverWaitMsFor(body.units) }));
  }

  return {
    units: answers.flatMap(({ units }) => units),
    missingArtifacts: answers.flatMap(({ missingArtifacts }) => missingArtifacts),
  };
}

/** Each batch has the requests about its own units and about units of no batch. It does not see the units of other batches. */
function dryRunInParts({ units, requests }: DryRunRequest): DryRunRequest[] {
  const given = new Set(units.map(({ name }) => name));
  return (units.length === 0 ? [[]] : unitsInParts(units)).map((part) => {
    const own = new Set(part.map(({ name }) => name));
    return {
      units: part,
      requests: requests.flatMap(({ action, names }) => {
        const seen = names.filter((name) => own.has(name) || !given.has(name));
        return inParts(seen, ({ length }) => length).map((some) => ({ action, names: some }));
      }),
    };
  });
}
