// The compiler of nunjucks, corrected so that it emits calls of runtime.ts in place of JavaScript's operators. Names and other
// text of a template reach the generated code only as literals.

import nunjucks from "nunjucks";
import { type Node, nodeOf } from "./parser.ts";
import type { Runtime, Scope, Target } from "./runtime.ts";

declare class StandardCompiler {
  _emit(code: string): void;
  compile(node: Node): void;
  getCode(): string;
}

const { compiler } = nunjucks as unknown as { compiler: { Compiler: typeof StandardCompiler } };

/** Code, and nodes that have yet to be compiled. */
type Code = string | Node | readonly Code[];

const literal = (value: unknown): string => JSON.stringify(value) ?? "undefined";
const list = (items: readonly Code[]): Code => ["[", items.map((item) => [item, ","]), "]"];
const lazy = (node: Node | undefined): Code => (node ? ["(scope) => ", node] : "undefined");

/** A function that returns what the statements print. */
const block = (body: Node | undefined): Code => [
  '(scope) => { let output = "";',
  body || "",
  "return output; }",
];

function targetOf(node: Node): Target {
  if (node.typename === "Tuple") return node.children.map(targetOf);
  if (node.typename === "Symbol") return String(node.value);
  return { namespace: String(node.target?.value), key: String(node.val?.value) };
}

/** How a message refers to an expression. */
function labelOf({ typename, value, target, val }: Node): string {
  if (typename !== "LookupVal") return /^(Symbol|Literal)$/.test(typename) ? String(value) : "(...)";
  const isName = val.typename === "Literal" && typeof val.value === "string";
  return labelOf(target) + (isName ? `.${val.value}` : `[${labelOf(val)}]`);
}

const runnerFor =
  (node: Node) =>
  (method: keyof Runtime, ...operands: Code[]): Code => [
    `runtime.run(${node.lineno + 1}, "${method}", `,
    list(operands),
    ")",
  ];

function statementCode(node: Node): Code | undefined {
  const { args, body, children, cond, else_, name, target } = node;
  const run = runnerFor(node);

  const macro = (): Code => {
    const parameters = args.children
      .flatMap((one) => (one.typename === "KeywordArgs" ? one.children : one))
      .map(({ key, value }) =>
        list(key ? [literal(String(key.value)), lazy(value as Node)] : [literal(String(value))]),
      );

    return run("macro", "scope", list(parameters), block(body));
  };

  switch (node.typename) {
    case "Root":
      return ["return ", block(nodeOf("NodeList", node, { children }))];
    case "Output":
      return children.map((one) => [
        "output += ",
        one.typename === "TemplateData" ? one : run("print", one),
        ";",
      ]);
    case "If":
    case "IfAsync":
      return ["if (", run("isTrue", cond), ") {", body, "} else {", else_ ?? "", "}"];
    case "For":
      return [
        "output += ",
        run("loop", "scope", literal(targetOf(target)), node.arr, lazy(cond), block(body), block(else_)),
        ";",
      ];
    case "Set":
      return [run("assign", "scope", literal(targetOf(target)), node.value as Node), ";"];
    case "With":
    case "Block": {
      const bindings = (children ?? []).map((one) =>
        list([literal(targetOf(one.target)), one.value as Node]),
      );
      return ["output += ", run("within", "scope", list(bindings), block(body)), ";"];
    }
    case "Capture":
      return run("capture", "scope", block(body));
    case "Macro":
      return [run("assign", "scope", literal(String(name.value)), macro()), ";"];
    case "Caller":
      return macro();
    case "Include":
    case "Import":
    case "FromImport":
    case "Extends":
      return [run("include"), ";"];
    default:
      return undefined;
  }
}

function expressionCode(node: Node): Code | undefined {
  const { args, body, children, cond, else_, left, name, operator, right, target } = node;
  const run = runnerFor(node);
  switch (node.typename) {
    case "Symbol":
      return run("variable", "scope", literal(node.value));
    case "Float":
      return run("float", String(node.value));
    case "Array":
      return run("list", list(children));
    case "Tuple":
      return run("tuple", list(children));
    case "Dict":
      return run("table", list(children));
    case "KeywordArgs":
      return run("keywords", list(children));
    case "Pair":
      return list([node.key.typename === "Symbol" ? literal(node.key.value) : node.key, node.value as Node]);
    case "LookupVal":
      return run("member", target, node.val, literal(labelOf(node)));
    case "Slice":
      return run("slice", target, list(children));
    case "InlineIf":
      return ["(", run("isTrue", cond), " ? ", body, " : ", else_ ?? run("omitted"), ")"];
    case "Or":
    case "And":
      return run("choose", literal(node.typename === "Or"), left, ["() => ", right]);
    case "Not":
      return ["!", run("isTrue", target)];
    case "Sign":
      return run("sign", literal(operator), target);
    case "Binary":
      return run("calculate", literal(operator), left, right);
    case "Compare":
      return run("compare", literal(operator), left, right);
    case "Is":
      return run("test", literal(name.value), list([target, ...args.children]));
    case "Filter":
      return run("filter", literal(name.value), list(args.children));
    case "FunCall":
      if (name.typename === "LookupVal") return run("method", name.target, name.val, list(args.children));

      return run(
        "call",
        name.typename === "Symbol" ? run("callee", "scope", literal(name.value)) : name,
        list(args.children),
      );
    case "Subject":
      return run("optional", target);
    default:
      return undefined;
  }
}

class Compiler extends compiler.Compiler {
  override compile(node: Node): void {
    const code = statementCode(node) ?? expressionCode(node);
    if (code !== undefined) {
      this.emit(code);
    } else if (node.typename !== "Switch") {
      super.compile(node);
    } else {
      super.compile(
        nodeOf("Switch", node, { ...node, expr: nodeOf("Subject", node, { target: node.expr }) }),
      );
    }
  }

  private emit(code: Code): void {
    if (typeof code === "string") this._emit(code);
    else if ("typename" in code) this.compile(code);
    else for (const part of code) this.emit(part);
  }
}

type Program = (runtime: Runtime) => (scope: Scope) => string;

/** Compiling costs far more than rendering. */
const programs = new WeakMap<Node, Program>();

export function compile(root: Node): Program {
  const known = programs.get(root);
  if (known) return known;

  const instance = new Compiler();
  instance.compile(root);

  const program = new Function("runtime", `"use strict"; ${instance.getCode()}`) as Program;
  programs.set(root, program);
  return program;
}
