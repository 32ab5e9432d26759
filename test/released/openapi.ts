import { includes, type Role } from "../../src/core/cluster/credentials.ts";

// What has changed between two OpenAPI descriptions for a program that was written against the first.

/** A JSON schema, as far as this looks into one. */
interface Schema {
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
}

type Contents = Readonly<Record<string, { readonly schema: Schema }>>;

interface Operation {
  readonly "x-flotilla-role": Role;
  readonly parameters?: readonly {
    readonly name: string;
    readonly required: boolean;
    readonly schema: Schema;
  }[];
  readonly requestBody?: { readonly content: Contents };
  readonly responses: Readonly<Record<string, { readonly content?: Contents }>>;
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** One value that is sent. */
interface Value {
  /** `POST /v1/units takes units[].name`. */
  readonly at: string;
  /** The object that it is in. */
  readonly within: string;
  readonly isRequired: boolean;
  /** Types, and words: `integer`, `null`, `"loaded"`. */
  readonly types: readonly string[];
}

function valuesOf(schema: Schema, at: string, within = "", isRequired = true): Value[] {
  const choices = schema.anyOf ?? schema.oneOf ?? [schema];
  const inner = choices.flatMap((choice) => {
    const { items, properties = {}, additionalProperties: others, required = [] } = choice;
    const here = `${at}${kindOf(properties)}`;
    return [
      ...Object.entries(properties).flatMap(([name, each]) =>
        valuesOf(each, `${here}.${name}`, here, required.includes(name)),
      ),
      ...(items ? valuesOf(items, `${here}[]`, here) : []),
      ...(typeof others === "object" ? valuesOf(others, `${here}.*`, here) : []),
    ];
  });

  // A field that several choices have can have the types of any of them.
  const merged = inner.map((value) => ({
    ...value,
    types: [...new Set(inner.filter((other) => other.at === value.at).flatMap(({ types }) => types))],
  }));
  return [{ at, within, isRequired, types: choices.flatMap(typesOf) }, ...merged];
}

/** Of several kinds of objects in one place each is known by a word of its own. */
const kindOf = ({ kind }: Readonly<Record<string, Schema>>): string =>
  kind?.const === undefined ? "" : `(${kind.const})`;

function typesOf({ type = "anything", enum: words, const: word }: Schema): string[] {
  if (words) return words.map((each) => JSON.stringify(each));
  return word === undefined ? [type].flat() : [JSON.stringify(word)];
}

const typeOfWord = (type: string): string =>
  type.startsWith('"') ? "string" : type === "true" || type === "false" ? "boolean" : type;

const covers = (types: readonly string[], type: string): boolean =>
  [type, typeOfWord(type), type === "integer" ? "number" : type, "anything"].some((each) =>
    types.includes(each),
  );

/** Values, types and words that are gone, whoever sent them. */
function missing(before: readonly Value[], now: readonly Value[]): string[] {
  return before.flatMap((value) => {
    const today = now.find(({ at }) => at === value.at);
    if (!today) return [`${value.at} is missing`];

    const gone = value.types.filter((type) => !covers(today.types, type));
    return gone.map((type) => `${value.at} is never ${type} now`);
  });
}

/** What is broken for who sends such requests. */
function brokenRequest(before: readonly Value[], now: readonly Value[]): string[] {
  const objects = new Set(before.map(({ within }) => within));
  const asked = new Set(before.filter(({ isRequired }) => isRequired).map(({ at }) => at));
  const added = now.filter(
    ({ at, within, isRequired }) => isRequired && objects.has(within) && !asked.has(at),
  );

  return [...missing(before, now), ...added.map(({ at }) => `${at} has to be given now`)];
}

/** What is broken for who reads such answers. */
function brokenAnswer(before: readonly Value[], now: readonly Value[]): string[] {
  const surprises = before.flatMap(({ at, isRequired, types }) => {
    const today = now.find((value) => value.at === at);
    const known = types.map(typeOfWord);
    const others = today?.types.filter((type) => !covers(known, typeOfWord(type))) ?? [];
    const isLeftOut = isRequired && today?.isRequired === false;

    return [
      ...(isLeftOut ? [`${at} may be left out now`] : []),
      ...others.map((type) => `${at} may be ${type} now`),
    ];
  });

  return [...missing(before, now), ...surprises];
}

const requestOf = ({ parameters = [], requestBody }: Operation, at: string): Value[] => {
  const properties = Object.fromEntries(parameters.map(({ name, schema }) => [name, schema]));
  const required = parameters.filter((each) => each.required).map(({ name }) => name);
  const bodies = Object.values(requestBody?.content ?? {}).map(({ schema }) => schema);

  return [
    ...valuesOf({ type: "object", properties, required }, `${at} parameters`),
    ...bodies.flatMap((schema) => valuesOf(schema, `${at} takes`)),
  ];
};

const answerOf = ({ responses }: Operation, at: string): Value[] =>
  Object.entries(responses).flatMap(([status, { content = {} }]) =>
    Object.entries({ ...content, "": { schema: {} } }).flatMap(([media, { schema }]) =>
      valuesOf(schema, `${at} answers ${status} ${media}`.trim()),
    ),
  );

/** What a program written against `before` misses, or does not expect, in `now`. */
export function broken(before: OpenApi, now: OpenApi): string[] {
  const errorOf = ({ components }: OpenApi) => valuesOf(components.schemas["Error"] ?? {}, "an error");
  const ofRoutes = Object.entries(before.paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, old]) => {
      const at = `${method.toUpperCase()} ${path}`;
      const operation = now.paths[path]?.[method];
      if (!operation) return [`${at} is missing`];

      const role = operation["x-flotilla-role"];
      return [
        ...(includes(old["x-flotilla-role"], role) ? [] : [`${at} needs the role ${role} now`]),
        ...brokenRequest(requestOf(old, at), requestOf(operation, at)),
        ...brokenAnswer(answerOf(old, at), answerOf(operation, at)),
      ];
    }),
  );

  return [...ofRoutes, ...brokenAnswer(errorOf(before), errorOf(now))];
}
