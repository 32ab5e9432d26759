import { z } from "zod";
import { version } from "../../util/version.ts";
import { errorAnswer } from "../contract/words.ts";
import { dialectOf } from "../server/explain.ts";
import type { Route } from "../server/route.ts";

/** A JSON schema, with types for the parts that this folder reads. */
export type JsonSchema = Readonly<Record<string, unknown>> & {
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
};

/** The JSON schema of what a request may send (`input`), or of what an answer contains (`output`). */
export function jsonSchema(schema: z.ZodType, io: "input" | "output"): JsonSchema {
  const { $schema: _, ...plain } = z.toJSONSchema(schema, { io, unrepresentable: "any" });
  return plain as JsonSchema;
}

export const isKeyed = ({ method, isKeyless }: Route): boolean => method !== "GET" && !isKeyless;

/** The OpenAPI 3.1 description of these routes, made from the schemas that check their requests. */
export function openApi(routes: readonly Route[]) {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const route of routes) {
    const path = route.path.replaceAll(/:([A-Za-z]+)/g, "{$1}");
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operation(route) };
  }
  return {
    openapi: "3.1.0",
    info: {
      title: "Flotilla",
      version,
      description:
        "Runs systemd units on a cluster of machines. /v1 is Flotilla's API; /fleet/v1 is fleet's API, unchanged.",
    },
    security: [{ certificate: [] }, { token: [] }],
    paths,
    components: {
      schemas: { Error: jsonSchema(errorAnswer, "output") },
      securitySchemes: {
        certificate: {
          type: "mutualTLS",
          description: "a client certificate signed by the cluster's CA, which grants the admin role",
        },
        token: { type: "http", scheme: "bearer", description: "flotillactl token create NAME --role ROLE" },
      },
    },
  };
}

function operation(route: Route) {
  const dialect = dialectOf(route.path);
  const parameters = [...pathParameters(route), ...queryParameters(route), ...keyParameter(route)];
  return {
    operationId: operationId(route),
    tags: [dialect?.tag ?? route.path.split("/")[2] ?? route.path.slice(1)],
    summary: route.summary,
    "x-flotilla-role": route.role,
    ...(route.isOpen ? { security: [] } : {}),
    ...(parameters.length > 0 ? { parameters } : {}),
    ...(route.body
      ? { requestBody: { required: true, content: jsonContent(jsonSchema(route.body, "input")) } }
      : {}),
    responses: {
      ...success(route),
      default: {
        description: "Error",
        content: jsonContent(dialect?.errorSchema ?? { $ref: "#/components/schemas/Error" }),
      },
    },
  };
}

const operationId = ({ method, path }: Route): string =>
  [method.toLowerCase(), ...path.split(/[^A-Za-z0-9]+/).filter((part) => part !== "")]
    .map((part, at) => (at === 0 ? part : part.charAt(0).toUpperCase() + part.slice(1)))
    .join("");

const jsonContent = (schema: object) => ({ "application/json": { schema } });

const mediaTypes = { text: "text/plain", "event-stream": "text/event-stream", html: "text/html" } as const;

function success({ answer, message, method }: Route) {
  if (answer === "none")
    return {
      ...(method === "PUT" ? { 201: { description: "Created, or definition replaced" } } : {}),
      204: { description: "Done" },
    };
  const content =
    typeof answer === "string"
      ? { [mediaTypes[answer]]: { schema: { type: "string" }, ...messageOf(message) } }
      : jsonContent(jsonSchema(answer, "output"));
  return { 200: { description: "Success", content } };
}

/** OpenAPI 3.1 has no word for the messages of a stream. */
const messageOf = (message: Route["message"]) =>
  message && { "x-flotilla-message": jsonSchema(message, "output") };

const pathParameters = ({ path }: Route) =>
  [...path.matchAll(/:([A-Za-z]+)/g)].map(([, name]) => ({
    name,
    in: "path",
    required: true,
    schema: { type: "string" },
  }));

function queryParameters({ query }: Route) {
  const { properties = {}, required = [] } = jsonSchema(query, "input");
  return Object.entries(properties).map(([name, { description, ...schema }]) => ({
    name,
    in: "query",
    required: required.includes(name) && schema["default"] === undefined,
    ...(description === undefined ? {} : { description }),
    schema,
  }));
}

function keyParameter(route: Route) {
  if (!isKeyed(route)) return [];
  const description =
    "a unique key for each change; a retry with the same key is applied only once; a different request with the same key is rejected (422)";
  const schema = { type: "string", format: "uuid" };
  return [{ name: "Idempotency-Key", in: "header", required: true, description, schema }];
}
