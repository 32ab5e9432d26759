// A restic repository keeps the password with which it was created. If a new definition has another one, this file
// tries it before the submission is accepted.

import type { Leader } from "../../../core/leader/leader.ts";
import { type GivenUnit, readGiven } from "../../../core/leader/requests/given-unit.ts";
import { mapInTurns } from "../../../core/leader/requests/turns.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import { attachedFile, parseEnvironmentFile } from "../../../core/unit/environment-file.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { dataSecretOf } from "../options/backup.ts";
import { derivedNames } from "../options/data.ts";

const LIMIT_S = 20;

const variableIn = (file: Attachment | undefined, name: string): string | undefined =>
  file && parseEnvironmentFile(file.text).variables.get(name);

const passwordOf = (unit: Unit): string | undefined => variableIn(dataSecretOf(unit), "RESTIC_PASSWORD");

const repositoryOf = (unit: Unit): string | undefined =>
  variableIn(dataSecretOf(unit), "RESTIC_REPOSITORY") ??
  (unit.flotilla.primary?.data ?? unit.flotilla.data)?.repository;

/** The backup units to which a new definition gives another password for the same repository. */
export function changedPasswords(catalog: Catalog, unit: Unit): [by: string, password: string][] {
  const [known, password] = [catalog.get(unit.name), passwordOf(unit)];
  if (!known || !password || password === passwordOf(known)) return [];
  if (repositoryOf(unit) !== repositoryOf(known)) return [];

  const { backup, archive } = derivedNames(unit.flotilla.primary?.template.replace("@", "") ?? unit.name);
  return [backup, archive]
    .flatMap((name) => catalog.get(name) ?? [])
    .filter((part) => attachedFile(part, dataSecretOf(known)?.name))
    .map(({ name }) => [name, password]);
}

/**
 * Refuses a new password that the repository rejects, because it would end all backups and restores. A repository that does not
 * answer must not hold up a release; its failing backups are reported anyway.
 * @throws FlotillaError `backup-password`
 */
export async function checkPasswords(leader: Leader, given: readonly GivenUnit[]): Promise<void> {
  const { view, controllers, log } = leader;
  const withSecret = given.filter(({ name }) => {
    const known = view.catalog.get(name);
    return known && dataSecretOf(known);
  });

  const changes = await mapInTurns(leader, withSecret, (one) =>
    changedPasswords(view.catalog, readGiven(view, one)),
  );
  for (const [by, password] of new Map(changes.flat())) {
    const home = view.state.machines.get(view.homeOf(by) ?? "");
    if (!home || !controllers.get(home.id)?.link) continue;

    await leader.backup(home, by, { do: "try-password", password }, LIMIT_S).catch((error: unknown) => {
      if (!(error instanceof FlotillaError) || error.code !== "backup-password") {
        return log("warning", `cannot check the new password: ${describeError(error)}`, { unit: by });
      }

      throw new FlotillaError("backup-password", "the new RESTIC_PASSWORD does not open the repository", {
        at: by,
        hint: 'first add it with restic key add; see "Change the password" in docs/guides/backups.md',
      });
    });
  }
}
