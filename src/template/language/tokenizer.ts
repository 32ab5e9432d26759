// Templates are rendered by nunjucks, whose syntax differs a little from Jinja2's. This file adapts its tokenizer, so
// that it reads Jinja2's numbers, and in a .j2 file also its strings and white space.

import nunjucks from "nunjucks";
import { refuse } from "./values.ts";

export interface Token {
  readonly type: string;
  readonly value: string;
  /** Counts from 0. */
  readonly lineno: number;
  /** The offset in the template. */
  readonly start: number;
}

type Lexeme = Pick<Token, "type" | "value">;

interface Lexer {
  readonly index: number;
  readonly lineno: number;
  in_code: boolean;
  nextToken(): Lexeme | null;
  forwardN(count: number): void;
}

const { lexer } = nunjucks as unknown as { lexer: { lex(text: string, options: object): Lexer } };

/** A tag on a line of its own leaves no empty line. line-breaks.ts keeps these options from joining settings. */
const whitespaceOptions = { trimBlocks: true, lstripBlocks: true } as const;

/** Words, operators, comments and pieces of text. */
const TOKENS_MAX = 100_000;

const escapes: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\n": "",
  "\\": "\\",
  '"': '"',
  "'": "'",
};

/** Reads a string as Python does, which keeps a backslash that escapes nothing. */
const decode = (literal: string): string =>
  literal
    .slice(1, -1)
    .replace(/\\([0-7]{1,3}|x\p{AHex}{2}|u\p{AHex}{4}|U\p{AHex}{8}|.)/gsu, (all, code: string) => {
      if (/^[0-7]/.test(code)) return String.fromCodePoint(Number.parseInt(code, 8));
      if (code.length > 2) return String.fromCodePoint(Number.parseInt(code.slice(1), 16));
      return escapes[code] ?? all;
    });

export class Tokenizer {
  /** Without the white space inside tags, and without the contents of raw blocks. */
  readonly tokens: Token[] = [];
  readonly lexer: Lexer;
  readonly isJinja: boolean;
  /** The offset of the token that is being read. */
  start = 0;
  private readonly text: string;
  private readonly readStandard: () => Lexeme | null;
  /** For a .j2 file. These are Ansible's defaults. */
  private readonly options = { trim_blocks: true, lstrip_blocks: false };
  private openBraces = 0;

  constructor(text: string, isJinja: boolean) {
    this.text = text;
    this.isJinja = isJinja;
    this.lexer = lexer.lex(text, isJinja ? {} : whitespaceOptions);
    this.readStandard = this.lexer.nextToken.bind(this.lexer);
    this.lexer.nextToken = () => this.next();
  }

  /** Reads the contents and the closing tag of a raw block in a .j2 file. */
  readRaw(): string {
    if (this.tokens.at(-1)?.value === "-%}") this.take(/\s+/y);
    const contents = this.readData(/.*?(?=\{%[-+]?\s*endraw\s*[-+]?%\})/sy) ?? refuse("expected endraw");
    const tag = this.take(/.*?%\}/sy) ?? "";
    this.trimAfter(tag);

    return tag[2] === "-" ? contents.trimEnd() : contents;
  }

  private next(): Token | null {
    if (this.isJinja && this.lexer.index === 0) this.readOptions();
    const { index: start, lineno, in_code } = this.lexer;
    this.start = start;

    const lexeme = (in_code ? this.readCode() : this.readText()) ?? this.readStandard();
    if (!lexeme) return null;

    // After an indentation, nunjucks calls this method again.
    if (this.start !== start) return lexeme as Token;

    const token = { ...lexeme, start, lineno };
    const { type, value } = token;
    if (type === "left-curly") this.openBraces++;
    if (type === "right-curly") this.openBraces--;
    if (type === "string") token.value = this.stringOf(token);

    const isRaw = this.tokens.at(-1)?.value === "raw" && this.tokens.at(-2)?.type === "block-start";
    if (this.isJinja && !isRaw && /^(block-end|comment)$/.test(type)) this.trimAfter(value);
    if (type !== "whitespace" && this.tokens.push(token) > TOKENS_MAX) {
      refuse(`the template exceeds the limit of ${TOKENS_MAX} tokens`, "move long lists into a values file");
    }

    return token;
  }

  private stringOf({ start, value }: Token): string {
    const decoded = decode(this.text.slice(start, this.lexer.index));
    if (this.isJinja) return decoded;

    if (decoded !== value) {
      refuse("a backslash in a string would be dropped", "double it or remove it");
    }

    return value;
  }

  private readOptions(): void {
    for (const option of this.take(/#jinja2:.*\r?\n/y)
      ?.slice("#jinja2:".length)
      .split(",") ?? []) {
      const [, name, value] =
        /^\s*(trim_blocks|lstrip_blocks)\s*:\s*(False|["']?[Tt]rue["']?)\s*$/.exec(option) ?? [];

      if (!name) {
        refuse("#jinja2: can only set trim_blocks and lstrip_blocks", "write #jinja2: lstrip_blocks: True");
      }

      Object.assign(this.options, { [name]: value !== "False" });
    }
  }

  private readCode(): Lexeme | undefined {
    const end = this.lexeme("block-end", /\+%\}/y);
    if (end) this.lexer.in_code = false;

    return (
      end ??
      this.lexeme("whitespace", /:\s*(?=[-+]?%\})/y) ??
      this.lexeme("right-curly", /\}/y, this.openBraces > 0) ??
      this.lexeme("int", /(?<=\.)\d+\b|0(x[\da-f_]+|o[0-7_]+|b[01_]+)\b/iy) ??
      this.lexeme("float", /\d[\d_]*((\.\d+)?e[-+]?\d+|\.\d+)\b/iy) ??
      this.lexeme("int", /\d+(_\d+)+\b/y) ??
      this.lexeme("symbol", /[a-z]+(?=["'])/y) ??
      this.lexeme("symbol", /r(?=\/)/y, this.isJinja)
    );
  }

  private readText(): Lexeme | undefined {
    if (!this.isJinja) return undefined;

    const start = this.lexeme("block-start", /\{%\+/y);
    if (start) {
      this.lexer.in_code = true;
      return start;
    }

    const value = this.readData(/(?!\{[{%#]).+?(?=\{[{%#]|$)/sy);
    return value === undefined ? undefined : { type: "data", value };
  }

  private readData(pattern: RegExp): string | undefined {
    const data = this.take(pattern);
    const indentation = this.options.lstrip_blocks && this.match(/(?<=^([ \t]+))\{[%#](?!\+)/my)?.[1];
    return indentation ? data?.slice(0, -indentation.length) : data;
  }

  private trimAfter(tag: string): void {
    if (tag.at(-3) === "-") this.take(/\s+/y);
    else if (tag.at(-3) !== "+" && this.options.trim_blocks) this.take(/\r?\n/y);
  }

  private lexeme(type: string, pattern: RegExp, isAllowed = true): Lexeme | undefined {
    const value = isAllowed ? this.take(pattern) : undefined;
    return value === undefined ? undefined : { type, value };
  }

  private take(pattern: RegExp): string | undefined {
    const found = this.match(pattern)?.[0];
    this.lexer.forwardN(found?.length ?? 0);
    return found;
  }

  private match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.lexer.index;
    return pattern.exec(this.text);
  }
}
