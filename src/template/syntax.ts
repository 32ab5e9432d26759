// The parser of nunjucks, which its type declarations omit.

import nunjucks from "nunjucks";
import { describeError, FlotillaError } from "../util/error.ts";

type Field =
  | ("args" | "arr" | "body" | "cond" | "default" | "else_" | "expr")
  | ("key" | "left" | "name" | "right" | "target" | "val");

/** A node of the syntax tree. Its `typename` determines which fields it has. */
export interface Node
  extends Readonly<Record<Field, Node>>,
    Readonly<Record<"cases" | "children" | "ops" | "targets", readonly Node[]>> {
  readonly typename: string;
  readonly fields: readonly (keyof Node)[];
  /** Counts from 0. */
  readonly lineno: number;
  /** A constant, a name or a node. */
  readonly value: unknown;
  /** The operator of a comparison. */
  readonly type: string;
}

export interface Token {
  readonly type: string;
  readonly value: string;
  /** The offset in the template. */
  readonly start: number;
}

export interface Syntax {
  readonly root: Node;
  /** Without the white space inside tags, and without the contents of raw blocks. */
  readonly tokens: readonly Token[];
}

interface Tokenizer {
  readonly index: number;
  nextToken(): Omit<Token, "start"> | null;
}

const { lexer, parser } = nunjucks as unknown as {
  lexer: { lex(text: string, options: object): Tokenizer };
  parser: { Parser: new (tokenizer: Tokenizer) => { parseAsRoot(): Node } };
};

/** A tag on a line of its own leaves no empty line. line-breaks.ts keeps these options from joining settings. */
export const whitespaceOptions = { trimBlocks: true, lstripBlocks: true } as const;

/** A directory may render the same template hundreds of times. */
const parsed = new Map<string, Syntax>();

/** @throws FlotillaError `template-render` for a syntax error */
export function parseSyntax(text: string, source: string): Syntax {
  const known = parsed.get(text);
  if (known) return known;
  // The parser must drive the tokenizer, because only the parser knows raw blocks.
  const tokenizer = lexer.lex(text, whitespaceOptions);
  const next = tokenizer.nextToken.bind(tokenizer);
  const tokens: Token[] = [];
  let start = 0;
  tokenizer.nextToken = () => {
    start = tokenizer.index;
    const token = next();
    if (token && token.type !== "whitespace" && tokens.at(-1)?.start !== start)
      tokens.push({ ...token, start });
    return token;
  };
  try {
    const syntax = { root: new parser.Parser(tokenizer).parseAsRoot(), tokens };
    parsed.set(text, syntax);
    return syntax;
  } catch (error) {
    const message = describeError(error);
    const tag = tokens.findLast(({ type }) => type.endsWith("-start"));
    const offset = message.includes("end of comment") ? start : (tag?.start ?? start);
    throw new FlotillaError("template-render", message.replace(/^parse\w+: /, ""), {
      at: `${source}:${text.slice(0, offset).split("\n").length}`,
      hint: "check the tag; to print {{, {% or {# literally, put the text between {% raw %} and {% endraw %}",
    });
  }
}
