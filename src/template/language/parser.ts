// Templates follow Jinja2, whose grammar differs from that of nunjucks in precedence, tuples, slices and more. This
// file extends the parser of nunjucks, and replaces its rules for expressions and assignments. A .njk file keeps some
// rules of nunjucks, so the parser asks `isJinja` where they differ. The type declarations of nunjucks omit the parser,
// so the parts in use are declared here.

import nunjucks from "nunjucks";
import { describeError, FlotillaError } from "../../util/error.ts";
import { isJinjaFile } from "../file-name.ts";
import { withTimeLimit } from "../sandbox.ts";
import { type Token, Tokenizer } from "./tokenizer.ts";
import { integer, refuse } from "./values.ts";

type Field =
  | ("args" | "arr" | "body" | "cond" | "default" | "else_" | "expr")
  | ("key" | "left" | "name" | "right" | "target" | "val");

/** A node of the syntax tree. Its `typename` determines which fields it has. */
export interface Node
  extends Readonly<Record<Field, Node>>,
    Readonly<Record<"cases" | "children", readonly Node[]>> {
  readonly typename: string;
  readonly fields: readonly (keyof Node)[];
  /** Counts from 0. */
  readonly lineno: number;
  /** A constant, a name or a node. */
  readonly value: unknown;
  readonly operator: string;
}

export interface Syntax {
  readonly root: Node;
  readonly tokens: readonly Token[];
}

declare class StandardParser {
  constructor(lexer: object);
  dropLeadingWhitespace: boolean;
  peekToken(): Token | null;
  nextToken(): Token;
  advanceAfterBlockEnd(name?: string): Token;
  parseAsRoot(): Node;
  parseStatement(): Node | null;
  parseUntilBlocks(...names: string[]): Node;
  parsePrimary(noPostfix?: boolean): Node;
  parseOr(): Node;
  parseRaw(name?: string): Node;
  parseFilterName(): Node;
}

const { parser, nodes } = nunjucks as unknown as {
  parser: { Parser: typeof StandardParser };
  nodes: { KeywordArgs: new (line: number, column: number, pairs: Node[]) => Node };
};

type Place = Pick<Node, "lineno">;

export const nodeOf = (typename: string, { lineno }: Place, fields: object): Node =>
  ({ typename, lineno, fields: Object.keys(fields), ...fields }) as unknown as Node;

const constants = new Map(Object.entries({ True: true, False: false, None: null }));
const comparisons = ["==", "!=", "<", ">", "<=", ">=", "===", "!==", "in", "not"];
const products = [["*", "/", "//", "%"], ["**"]];

/** Operators by rising precedence. In a .njk file, `1 + 2 ~ "s"` is "3s", which Jinja2 refuses. */
const precedence = { jinja: [["+", "-"], ["~"], ...products], nunjucks: [["+", "-", "~"], ...products] };

const changesTarget = ({ typename, name }: Node): boolean =>
  typename === "FunCall" &&
  /^(push|pop|shift|unshift|splice|sort|reverse|fill|reset)$/.test(String(name.val?.value));

/** The public methods replace those of nunjucks. */
class Parser extends parser.Parser {
  private readonly tokenizer: Tokenizer;

  constructor(tokenizer: Tokenizer) {
    super(tokenizer.lexer);
    this.tokenizer = tokenizer;
  }

  override parseStatement(): Node | null {
    if (!this.isAt("with")) return super.parseStatement();

    const tag = this.nextToken();
    const children = this.listUntil(["%}", "-%}"], () => {
      const target = this.parseTarget();
      this.demand("=");
      return nodeOf("Set", tag, { target, value: this.parseExpression() });
    });

    return nodeOf("With", tag, { children, body: this.parseBody("with") });
  }

  override parseRaw(name?: string): Node {
    if (!this.tokenizer.isJinja) return super.parseRaw(name);

    const tag = this.advanceAfterBlockEnd();
    this.dropLeadingWhitespace = false;

    return nodeOf("Output", tag, {
      children: [nodeOf("TemplateData", tag, { value: this.tokenizer.readRaw() })],
    });
  }

  parseFor(): Node {
    const tag = this.nextToken();
    const end = `end${tag.value.replace("async", "").toLowerCase()}`;
    const target = this.parseTuple(() => this.parseTarget());
    this.demand("in");

    const items = this.parseTuple(() => this.parseOr());
    const cond = this.accept("if") && this.parseOr();
    const selection = this.accept("else")
      ? { arr: nodeOf("InlineIf", tag, { cond, body: items, else_: this.parseExpression() }) }
      : { arr: items, cond };

    if (this.isAt("recursive")) refuse("a loop cannot be recursive", "use a macro that calls itself");
    this.advanceAfterBlockEnd(tag.value);

    const body = this.parseUntilBlocks(end, "else");
    const else_ = this.isAt("else") && this.advanceAfterBlockEnd() && this.parseUntilBlocks(end);
    this.advanceAfterBlockEnd();
    return nodeOf("For", tag, { target, ...selection, body, else_ });
  }

  parseSet(): Node {
    const tag = this.nextToken();
    const target = this.parseTuple(() => this.parsePostfix(this.parseTarget()));
    if (!this.accept("=")) return nodeOf("Set", tag, { target, value: this.parseCapture(tag) });

    const value = this.parseTuple(() => this.parseExpression());
    this.advanceAfterBlockEnd("set");
    return nodeOf("Set", tag, { target, value });
  }

  parseExpression(): Node {
    let body = this.parseOr();
    while (this.accept("if")) {
      body = nodeOf("InlineIf", body, {
        body,
        cond: this.parseOr(),
        else_: this.accept("else") && this.parseExpression(),
      });
    }

    return body;
  }

  /** Parses all comparisons. `a < b < c` means `a < b and b < c`. */
  parseIn(): Node {
    let left = this.parseBinary(0);
    let chain: Node | undefined;
    while (this.isAt(...comparisons)) {
      const isNegated = this.accept("not");
      const operator = isNegated ? this.demand("in").value : this.nextToken().value;
      const right = this.parseBinary(0);
      const target = nodeOf("Compare", left, { operator, left, right });
      const link = isNegated ? nodeOf("Not", left, { target }) : target;

      chain = chain ? nodeOf("And", chain, { left: chain, right: link }) : link;
      left = right;
    }

    return chain ?? left;
  }

  override parsePrimary(noPostfix = false): Node {
    const node = this.parseAtom();
    return noPostfix ? node : this.parsePostfix(node);
  }

  parsePostfix(target: Node): Node {
    if (this.isAt("(")) {
      return this.parsePostfix(nodeOf("FunCall", target, { name: target, args: this.parseSignature() }));
    }

    if (this.accept("[")) return this.parsePostfix(this.parseSubscript(target));
    if (!this.accept(".")) return target;

    const { type, value } = this.peek();
    if (!/^(symbol|int|boolean|none)$/.test(type)) refuse(`expected a name after the dot, got ${value}`);

    const val = nodeOf("Literal", this.nextToken(), { value: type === "int" ? Number(value) : value });
    return this.parsePostfix(nodeOf("LookupVal", val, { target, val }));
  }

  /** Parses arguments, if there are any. */
  parseSignature(): Node {
    const place = this.peek();
    if (!this.accept("(")) return nodeOf("NodeList", place, { children: [] });

    const all = this.listUntil([")"], () => {
      if (this.isAt("*", "**")) refuse("arguments cannot be unpacked", "write each argument separately");
      const key = this.parseExpression();
      return this.accept("=") ? nodeOf("Pair", key, { key, value: this.parseExpression() }) : key;
    });

    this.demand(")");
    const pairs = all.filter(({ typename }) => typename === "Pair");
    const children = all.filter((one) => !pairs.includes(one));
    if (pairs.length > 0) children.push(new nodes.KeywordArgs(place.lineno, 0, pairs));

    return nodeOf("NodeList", place, { children });
  }

  private parseBinary(level: number): Node {
    const operators = precedence[this.tokenizer.isJinja ? "jinja" : "nunjucks"][level];
    if (!operators) return this.parseFilters(this.parseSigned());

    let left = this.parseBinary(level + 1);
    while (this.isAt(...operators)) {
      left = this.combine(left, this.nextToken().value, this.parseBinary(level + 1));
    }

    return left;
  }

  /** In a .njk file, `a + b is even` tests the sum. */
  private combine(left: Node, operator: string, right: Node): Node {
    if (this.tokenizer.isJinja || !/^(Is|Not)$/.test(right.typename)) {
      return nodeOf("Binary", left, { operator, left, right });
    }

    return { ...right, target: this.combine(left, operator, right.target) };
  }

  private parseSigned(): Node {
    const sign = this.accept("-", "+");
    return sign
      ? nodeOf("Sign", sign, { operator: sign.value, target: this.parseSigned() })
      : this.parsePrimary();
  }

  /** Parses the filters and tests after an operand. */
  private parseFilters(target: Node): Node {
    if (this.accept("|")) {
      const name = this.parseName();
      const args = nodeOf("NodeList", name, { children: [target, ...this.parseSignature().children] });
      return this.parseFilters(nodeOf("Filter", name, { name, args }));
    }

    if (!this.accept("is")) return target;

    const isNegated = this.accept("not");
    const name = this.parseName();

    const hasBareArgument =
      /^(symbol|string|int|float|boolean|none|left-bracket|left-curly)$/.test(this.peek().type) &&
      !this.isAt("and", "or", "if", "else", "in", "not", "is");

    const args = hasBareArgument
      ? nodeOf("NodeList", name, { children: [this.parsePrimary()] })
      : this.parseSignature();
    const test = nodeOf("Is", name, { target, name, args });

    return this.parseFilters(isNegated ? nodeOf("Not", name, { target: test }) : test);
  }

  private parseName(): Node {
    const name = /^(boolean|none)$/.test(this.peek().type) ? this.nextToken() : this.parseFilterName();
    return nodeOf("Symbol", name, { value: String(name.value).replace(/^ansible\.builtin\./, "") });
  }

  private parseAtom(): Node {
    const token = this.peek();
    const { type, value } = token;
    if (this.isAt(...constants.keys())) {
      return nodeOf("Literal", this.nextToken(), { value: constants.get(value) });
    }

    if (type === "float") {
      return nodeOf("Float", this.nextToken(), { value: Number(value.replaceAll("_", "")) });
    }

    if (type === "int") {
      return nodeOf("Literal", this.nextToken(), { value: integer(Number(value.replaceAll("_", ""))) });
    }

    if (type === "string") {
      let text = "";
      while (this.peek().type === "string") text += this.nextToken().value;
      return nodeOf("Literal", token, { value: text });
    }

    if (!this.accept("(", "[", "{")) return super.parsePrimary(true);

    const end = { "(": ")", "[": "]" }[value] ?? "}";
    const children = this.listUntil([end], () => (end === "}" ? this.parsePair() : this.parseExpression()));

    // In nunjucks, `(list.push(item), list)` is the usual way to discard a result.
    const isGroup =
      children.length === 1
        ? this.tokenizer.tokens.at(-2)?.type !== "comma"
        : !this.tokenizer.isJinja && children.slice(0, -1).some(changesTarget);

    this.demand(end);
    return nodeOf({ "(": isGroup ? "Group" : "Tuple", "[": "Array" }[value] ?? "Dict", token, { children });
  }

  /** A bare name is a variable in a .j2 file, and otherwise the key itself. */
  private parsePair(): Node {
    const given = this.parseExpression();
    const key = this.tokenizer.isJinja ? nodeOf("Group", given, { children: [given] }) : given;
    this.demand(":");
    return nodeOf("Pair", key, { key, value: this.parseExpression() });
  }

  private parseSubscript(target: Node): Node {
    const children: Node[] = [];
    do {
      children.push(
        this.isAt(":", "]") ? nodeOf("Literal", target, { value: null }) : this.parseExpression(),
      );
    } while (children.length < 3 && this.accept(":"));

    this.demand("]");
    return children.length > 1
      ? nodeOf("Slice", target, { target, children })
      : nodeOf("LookupVal", target, { target, val: children[0] });
  }

  private parseTarget(): Node {
    if (this.peek().type === "symbol") return super.parsePrimary(true);

    if (!this.accept("(")) refuse("expected the name of a variable");
    const targets = this.parseTuple(() => this.parseTarget());
    this.demand(")");
    return targets;
  }

  /** Parses one item, or several without parentheses. */
  private parseTuple(parseItem: () => Node): Node {
    const first = parseItem();
    if (!this.accept(",")) return first;

    return nodeOf("Tuple", first, {
      children: [first, ...this.listUntil(["in", "=", ")", "%}", "-%}"], parseItem)],
    });
  }

  private parseCapture(tag: Token): Node {
    const capture = nodeOf("Capture", tag, { body: null });
    const filtered = this.parseFilters(capture);
    Object.assign(capture, { body: this.parseBody("set") });
    return filtered;
  }

  private parseBody(name: string): Node {
    this.advanceAfterBlockEnd(name);

    // nunjucks ignores the hyphen of {% set name -%}. In a .j2 file, the tokenizer has acted on it.
    if (name === "set") this.dropLeadingWhitespace = false;
    const body = this.parseUntilBlocks(`end${name}`);
    this.advanceAfterBlockEnd();
    return body;
  }

  private listUntil(ends: readonly string[], parseItem: () => Node): Node[] {
    const items: Node[] = [];
    while (!this.isAt(...ends)) {
      items.push(parseItem());
      if (!this.accept(",")) break;
    }

    return items;
  }

  private peek(): Token {
    return this.peekToken() ?? refuse("unexpected end of file");
  }

  private isAt(...values: string[]): boolean {
    return this.peek().type !== "string" && values.includes(this.peek().value);
  }

  private accept(...values: string[]): Token | undefined {
    return this.isAt(...values) ? this.nextToken() : undefined;
  }

  private demand(value: string): Token {
    return this.accept(value) ?? refuse(`expected ${value}, got ${this.peek().value}`);
  }
}

/** A directory may render the same template hundreds of times. */
/** The compiler and the checks of a template are recursive. */
const DEPTH_MAX = 300;

/** Whether a syntax tree has more levels than this. The body of a tag is no level of its own. */
function isDeeper(node: unknown, levels: number): boolean {
  if (typeof node !== "object" || node === null) return false;

  const isList = Array.isArray(node) || /^(Root|NodeList)$/.test((node as Node).typename);
  const left = isList ? levels : levels - 1;
  return left < 0 || Object.values(node).some((child) => isDeeper(child, left));
}

const parsed = new Map<string, Syntax>();

/** @throws FlotillaError `template-render` for a syntax error, `template-limit` */
export function parseSyntax(text: string, source: string): Syntax {
  const key = `${isJinjaFile(source)} ${text}`;
  const known = parsed.get(key);
  if (known) return known;

  let tokenizer = new Tokenizer(text, isJinjaFile(source));
  try {
    const root = withTimeLimit(() => {
      // The work may be repeated.
      tokenizer = new Tokenizer(text, isJinjaFile(source));
      return new Parser(tokenizer).parseAsRoot();
    });

    if (isDeeper(root, DEPTH_MAX)) throw new RangeError("the syntax tree is too deep");

    const syntax = { root, tokens: tokenizer.tokens };
    parsed.set(key, syntax);
    return syntax;
  } catch (error) {
    if (error instanceof RangeError && /call stack|too deep/.test(error.message)) {
      throw new FlotillaError("template-limit", `the template is nested more than ${DEPTH_MAX} levels deep`, {
        at: source,
        hint: "each tag, elif, operator and filter is a level; use a loop or a table instead",
      });
    }

    const { tokens } = tokenizer;
    const message = describeError(error);
    const tag = tokens.findLast(({ type }) => type.endsWith("-start"));
    const { start } = message.includes("end of comment") ? tokenizer : (tag ?? tokenizer);

    throw new FlotillaError("template-render", message.replace(/^parse\w+: /, ""), {
      at: `${source}:${text.slice(0, start).split("\n").length}`,
      hint:
        (error as FlotillaError).hint ??
        "check the tag; to print {{, {% or {# literally, put the text between {% raw %} and {% endraw %}",
    });
  }
}
