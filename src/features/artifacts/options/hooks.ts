import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { type FlotillaOption, impliedFile } from "../../../core/unit/option.ts";
import { listOf, type ParseContext, warn } from "../../../core/unit/parse-context.ts";
import { type ArtifactOption, checksumFile, readArtifact } from "./artifact.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly artifact: ArtifactOption | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Artifact",
    rank: 130,
    value: "PATH|URL [sha256:CHECKSUM]",
    example: "Artifact=dist/app.tar.gz, or Artifact=https://example.org/app sha256:CHECKSUM",
    format: 10,
    meaning:
      "A program or tar archive that the cluster copies to every eligible machine before the unit changes. PATH is relative to " +
      `the unit file, and a URL requires the checksum. In the options of systemd, \${ARTIFACT} is replaced by the path of the ` +
      "file, or of the directory with the unpacked archive.",
    read(ctx) {
      const artifact = readArtifact(ctx);
      return {
        artifact,
        files: artifact && artifact.hash === undefined ? impliedFile(checksumFile, "file") : [],
      };
    },
  },
];

/** systemd shows the text of a unit to every user. */
function warnOfCredentials(ctx: ParseContext): void {
  const artifact = listOf(ctx, "X-Flotilla", "Artifact").at(-1);
  if (!artifact || !/^https?:\/\/[^\s/]*@/.test(artifact.value)) return;
  const remedy = "download the file first, and give its path";
  warn(ctx, artifact.line, `every user of the machine can read the credentials in Artifact=: ${remedy}`);
}

export const hooks: OptionHooks = { options, warn: warnOfCredentials };
