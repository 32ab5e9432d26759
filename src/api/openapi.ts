// Describes the API from the declarations of its routes, in two forms: an OpenAPI document for programs, and an HTML
// page for people. Both come from the schemas that validate the requests, so they cannot be out of date.

import { z } from "zod";
import { version } from "../util/version.ts";
import { errorAnswer } from "./contract/common.ts";
import { dialectOf } from "./server/explain.ts";
import type { Route } from "./server/route.ts";

/** A JSON schema, with types for the parts that this file reads. */
export type JsonSchema = Readonly<Record<string, unknown>> & {
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
};

/** The JSON schema of what a request may send (`input`), or of what an answer contains (`output`). */
function jsonSchema(schema: z.ZodType, io: "input" | "output"): JsonSchema {
  const { $schema: _, ...plain } = z.toJSONSchema(schema, { io, unrepresentable: "any" });
  return plain as JsonSchema;
}

const isKeyed = ({ method, isKeyless }: Route): boolean => method !== "GET" && !isKeyless;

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

function success({ answer, message, method, progress }: Route) {
  if (answer === "none") {
    return {
      ...(method === "PUT" ? { 201: { description: "Created, or definition replaced" } } : {}),
      204: { description: "Done" },
    };
  }

  const content =
    typeof answer === "string"
      ? { [mediaTypes[answer]]: { schema: { type: "string" }, ...messageOf(message) } }
      : jsonContent(jsonSchema(answer, "output"));

  return {
    200: { description: "Success", content },
    ...(progress && {
      202: {
        description: "Only with `Prefer: respond-async`: in progress; repeat the request with the same key",
        content: jsonContent(jsonSchema(progress, "output")),
      },
    }),
  };
}

/** OpenAPI 3.1 cannot describe the messages of a stream, so this is an extension. */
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

const style = `
body { font: 16px/1.5 system-ui, sans-serif; max-width: 60rem; margin: 2rem auto; padding: 0 1rem; color: #222; }
h2 { margin-top: 2.5rem; border-bottom: 1px solid #ccc; }
details { margin: .4rem 0; } summary { cursor: pointer; }
code, pre { font: 14px/1.4 ui-monospace, monospace; } pre { background: #f5f5f2; padding: .7rem; overflow-x: auto; }
.method { display: inline-block; width: 4.5rem; font-weight: bold; } .role { color: #666; font-size: .85rem; }
`;

/** One page that describes all routes to people. It has no scripts, and loads nothing from elsewhere. */
export function docsPage(routes: readonly Route[]): string {
  const groups = new Map<string, Route[]>();
  for (const route of routes) {
    const name = `/${route.path.split("/").slice(1, 3).join("/")}`;
    groups.set(name, [...(groups.get(name) ?? []), route]);
  }

  const body = [...groups].map(
    ([name, group]) => `<h2>${escapeHtml(name)}</h2>\n${group.map(describeRoute).join("\n")}`,
  );

  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>Flotilla API</title><style>${style}</style></head><body>
<h1>Flotilla API</h1>
<p>flotillad ${escapeHtml(version)}. Machine-readable description: <a href="/v1/openapi.json">/v1/openapi.json</a> (OpenAPI 3.1).
Every request under /v1 that changes state requires an <code>Idempotency-Key</code>, a UUID. A retry with the same key is applied only once.
Errors are <code>{"error": {code, message, hint?, at?}}</code>; codes are stable. Roles: <code>read</code>,
<code>operate</code>, <code>admin</code>; each role includes the preceding roles.</p>
${body.join("\n")}
</body></html>
`;
}

function describeRoute(route: Route): string {
  const { method, path, role, summary, query, body, answer, message } = route;
  const parameters = Object.entries(jsonSchema(query, "input").properties ?? {});
  const parts = [
    parameters.length === 0
      ? ""
      : `<p>Query</p><pre>${escapeHtml(parameters.map(parameterLine).join("\n"))}</pre>`,
    body ? `<p>Request</p><pre>${escapeHtml(shapeOf(jsonSchema(body, "input")))}</pre>` : "",
    typeof answer === "string"
      ? `<p>Response: ${answer}</p>`
      : `<p>Response</p><pre>${escapeHtml(shapeOf(jsonSchema(answer, "output")))}</pre>`,
    message ? `<p>Each message</p><pre>${escapeHtml(shapeOf(jsonSchema(message, "output")))}</pre>` : "",
    isKeyed(route) ? "<p>Requires an <code>Idempotency-Key</code>.</p>" : "",
  ];

  return `<details><summary><span class="method">${method}</span> <code>${escapeHtml(path)}</code>
${escapeHtml(summary)} <span class="role">${role}</span></summary>${parts.join("")}</details>`;
}

const parameterLine = ([name, schema]: [string, JsonSchema]): string =>
  `${name}: ${shapeOf(schema)}${schema["description"] === undefined ? "" : `   ${String(schema["description"])}`}`;

const entities: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };
const escapeHtml = (text: string): string => text.replaceAll(/[&<>"]/g, (char) => entities[char] ?? char);

/** A JSON schema as a short sketch for people: `{ name: string, units: [...] }`, with the description of each field. */
function shapeOf(schema: JsonSchema, indent = ""): string {
  const { enum: words, const: word, anyOf, oneOf, type, items, properties, required = [] } = schema;
  const choices = [anyOf, oneOf].find(Array.isArray);
  if (choices) return choices.map((choice) => shapeOf(choice as JsonSchema, indent)).join(" | ");
  if (Array.isArray(words)) return words.map((each) => JSON.stringify(each)).join(" | ");
  if (word !== undefined) return JSON.stringify(word);
  if (type === "array") return `[${shapeOf((items ?? {}) as JsonSchema, indent)}]`;
  if (type !== "object") return String(type ?? "any");
  if (!properties) return `{ ...: ${shapeOf((schema["additionalProperties"] ?? {}) as JsonSchema, indent)} }`;

  const inner = `${indent}  `;
  const lines = Object.entries(properties).map(([name, each]) => {
    const comment = each["description"] === undefined ? "" : `   // ${String(each["description"])}`;
    return `${inner}${name}${required.includes(name) ? "" : "?"}: ${shapeOf(each, inner)}${comment}`;
  });

  return lines.length === 0 ? "{}" : `{\n${lines.join("\n")}\n${indent}}`;
}
