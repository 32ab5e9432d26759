import "../features.ts";
import { readdirSync } from "node:fs";
import { API, isIntersectionType, isObjectType, isUnionType, type Type } from "typescript/sync";
import { floorFormat } from "../../src/core/format.ts";
import { flotillaOptions } from "../../src/core/unit/flotilla.ts";

/**
 * Everything that members must understand alike, one fact a line: the fields and values of log entries and of the state, read from
 * their types, and the unit options. `root` is the repository's directory.
 */
export async function formatShape(root: string): Promise<string[]> {
  const options = [...flotillaOptions().values()].map(
    ({ name, format = floorFormat }) => `option ${name}: format ${format}`,
  );

  const api = new API({ cwd: root });
  try {
    const files = {
      Envelope: `${root}/src/core/cluster/command.ts`,
      ClusterState: `${root}/src/core/cluster/state.ts`,
    };

    // Features add their commands and fields to both types.
    const ofFeatures = readdirSync(`${root}/src`, { recursive: true, encoding: "utf8" })
      .filter((path) => /\/state(\/.*)?\.ts$/.test(path))
      .map((path) => `${root}/src/${path}`);

    const program = api.createProgram([...Object.values(files), ...ofFeatures], {
      strict: true,
      allowImportingTsExtensions: true,
      noEmit: true,
    });

    const { checker } = program.getProject();

    const linesOf = (type: Type, path: string): string[] => {
      if (isUnionType(type)) return type.getTypes().flatMap((each) => linesOf(each, path));
      if (!isObjectType(type) && !isIntersectionType(type)) return [`${path}: ${checker.typeToString(type)}`];
      if (checker.isArrayLikeType(type) || /^(Readonly)?Map$/.test(type.getSymbol()?.name ?? "")) {
        return linesOf(checker.getTypeArguments(type).at(-1)!, `${path}[]`);
      }

      const fields = new Map(
        checker.getPropertiesOfType(type).map((field) => [field.name, checker.getTypeOfSymbol(field)!]),
      );

      const kind = fields.has("kind")
        ? /^"([^"]+)"$/.exec(checker.typeToString(fields.get("kind")!))?.[1]
        : undefined;

      const at = kind ? `${path}(${kind})` : path;
      return [
        ...[...fields].flatMap(([name, field]) => linesOf(field, `${at}.${name}`)),
        ...checker.getIndexInfosOfType(type).flatMap(({ valueType }) => linesOf(valueType, `${at}[]`)),
      ];
    };

    const stored = Object.entries(files).flatMap(([name, file]) => {
      const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!);
      return linesOf(checker.getDeclaredTypeOfSymbol(exported.find((each) => each.name === name)!), name);
    });
    return [...new Set([...stored, ...options])].sort();
  } finally {
    api.close();
  }
}
