import type { Site } from "./site.ts";

const JOURNAL_LINES = "60";

/** What a person wants to see of a site that is not as it should be: the cluster's own words, then each machine's. */
export async function diagnose(site: Site): Promise<string> {
  const parts: string[] = [];

  const add = async (title: string, text: Promise<string>) => {
    parts.push(`---- ${title}\n${await text.catch(String)}`);
  };

  for (const verb of ["list-units", "list-machines", "lease"]) {
    await add(
      verb,
      site.ctl([verb]).then(({ stdout, stderr }) => stdout + stderr),
    );
  }

  for (const machine of site.rig.machines) {
    const run = (...argv: string[]) => machine.exec("timeout", "5", ...argv);
    await add(
      `${machine.name}: units`,
      run("systemctl", "--no-pager", "list-units", "--all", "chaos-*", "mnt-*", "flotilla*"),
    );

    await add(`${machine.name}: jobs`, run("systemctl", "--no-pager", "list-jobs"));
    await add(
      `${machine.name}: lease`,
      run("sh", "-c", "cd /run/flotilla; head -3 *; ls placed; cat /proc/uptime"),
    );

    await add(`${machine.name}: journal`, run("journalctl", "--no-pager", "-n", JOURNAL_LINES));
  }

  return parts.join("\n");
}
