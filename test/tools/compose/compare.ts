import { spawnSync } from "node:child_process";
import { isDeepStrictEqual } from "node:util";
import type { Conversion } from "../../../src/features/containers/decisions/compose/convert.ts";
import { type ReferenceService, referenceModel, renderedModel } from "./model.ts";

export type Reference = Readonly<Record<string, ReferenceService>>;

/** The services according to Docker Compose, or its error message. It needs no engine for this. */
export function readReference(program: string, directory: string): Reference | string {
  const { status, stdout, stderr, error } = spawnSync(program, ["config", "--format=json"], {
    cwd: directory,
    env: { ...process.env, PWD: "." },
    encoding: "utf8",
    maxBuffer: 2 ** 26,
  });
  if (error) throw error;

  return status === 0 ? JSON.parse(stdout.replaceAll("$$", "$")).services : stderr.trim();
}

export interface Difference {
  readonly service: string;
  readonly subject: string;
  readonly ours: unknown;
  readonly theirs: unknown;
}

/** Each of these is in docs/reference/compose.md. Most count only if the user gets a warning. */
export function isDeliberate(
  { findings, archives }: Conversion,
  { service, subject, ours, theirs }: Difference,
): boolean {
  const says = (start: string, part: string): boolean =>
    findings.some(({ message }) => message.startsWith(start) && message.includes(part));

  const warns = (key: string, part: string): boolean => says(`services.${service}${key}`, part);
  if (subject === "image") return ours === "built";
  if (["command", "entrypoint"].includes(subject) && Array.isArray(theirs)) {
    // Compose keeps the line break of a continued line.
    return [theirs, theirs.map((word) => word.replaceAll(" \n", " "))].some((words) =>
      isDeepStrictEqual(
        ours,
        words.filter((word) => word !== "\n"),
      ),
    );
  }

  if (subject === "networks") return warns(" ", "share no network");
  if (subject === "ports") return warns(".ports", "any free port") || warns(".ports", "network_mode: host");

  if (subject.startsWith("volumes.")) {
    const privateFiles = archives.flatMap(({ members }) => members.flatMap((one) => one.placeholders));
    if (theirs === undefined) return privateFiles.some((name) => subject.endsWith(`/${name}`));
    if (ours === undefined) {
      return (
        subject === "volumes./etc/timezone" ||
        (subject.endsWith(".sock") && warns(".volumes", "Docker socket"))
      );
    }

    if (ours === "ro" && theirs === "rw") {
      return warns(".volumes", "read-only") || warns(".volumes", "does not exist");
    }

    return /\d/.test(`${theirs}`) && warns(".", "read as octal");
  }

  return (
    warns(`.${subject} `, "keeps its text") || says(`${subject.replace("environment.", "")} `, "a comment")
  );
}

export interface Comparison {
  /** The number of subjects for which either side has a value. */
  readonly values: number;
  readonly differences: readonly Difference[];
}

export function compare(conversion: Conversion, reference: Reference): Comparison {
  const rendered = conversion.files.flatMap(
    ({ name }) => /^(.+?)@?\.container$/.exec(name.slice(conversion.name.length + 1))?.[1] ?? [],
  );

  const all = [...new Set([...rendered, ...Object.keys(reference)])].flatMap((service): Difference[] => {
    const given = reference[service];
    if (!given || !rendered.includes(service)) {
      return [{ service, subject: "exists", ours: !given, theirs: !!given }];
    }

    const inherited = (given.volumes_from ?? []).flatMap((from) => {
      const [other = "", mode] = from.split(":");
      return (reference[other]?.volumes ?? []).map((one) =>
        mode === "ro" ? { ...one, read_only: true } : one,
      );
    });

    const ours = renderedModel(conversion, service);
    const theirs = referenceModel({ ...given, volumes: [...inherited, ...(given.volumes ?? [])] });

    // Docker chooses its default when it creates the container.
    if (given.hostname === undefined) delete ours["hostname"];
    return Object.keys({ ...ours, ...theirs }).map((subject) => ({
      service,
      subject,
      ours: ours[subject],
      theirs: theirs[subject],
    }));
  });

  return {
    values: all.filter(({ ours, theirs }) => [ours ?? [], theirs ?? []].flat().length > 0).length,
    differences: all.filter(({ ours, theirs }) => !isDeepStrictEqual(ours, theirs)),
  };
}
