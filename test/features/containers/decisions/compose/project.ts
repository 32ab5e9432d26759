import { convertProject } from "../../../../../src/features/containers/decisions/compose/convert.ts";
import type { ProjectFiles } from "../../../../../src/features/containers/decisions/compose/load.ts";

/** Converts the project `shop` from files in memory. A name that ends in a slash is an empty directory. */
export function convert(
  texts: Readonly<Record<string, string>>,
  environment: ProjectFiles["environment"] = {},
  imageVolumes: Readonly<Record<string, readonly string[]>> = {},
  cluster: Pick<ProjectFiles, "deployed" | "members" | "machines" | "isRerendering" | "survey"> = {},
) {
  const files: ProjectFiles = {
    name: "Shop",
    environment,
    ...cluster,
    imageVolumes: new Map(Object.entries(imageVolumes)),
    privateFiles: () => [],
    label: (path) => path,
    read: (path) => Buffer.from(texts[path] ?? ""),
    inspect: (path) => {
      const below = Object.keys(texts).filter((name) => name.startsWith(`${path}/`));
      const isFile = Object.hasOwn(texts, path);
      if (!isFile && below.length === 0) return undefined;

      const isEmpty = !isFile && below.every((name) => name.endsWith("/"));
      return {
        kind: isFile ? "file" : "directory",
        bytes: texts[path]?.length ?? 0,
        isExecutable: false,
        isSqlite: texts[path] ? texts[path].startsWith("SQLite format 3\0") : undefined,
        isEmpty,
      };
    },
  };

  const conversion = convertProject("compose.yaml", files, "#!/bin/sh\n");
  const text = (name: string): string => conversion.files.find((file) => file.name === name)?.text ?? "";
  return {
    ...conversion,
    text,
    /** The values of an option in a file. */
    values: (name: string, key: string): string[] =>
      text(name)
        .split("\n")
        .flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : [])),
    reports: conversion.findings.map(({ kind, at, message }) => `${kind} ${at} ${message}`),
  };
}

/** A Compose file with the service `web`, whose keys begin on line 4. */
export const web = (...lines: string[]): string =>
  `services:\n  web:\n    image: nginx\n${lines.map((line) => `    ${line}\n`).join("")}`;
