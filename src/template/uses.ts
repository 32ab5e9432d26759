// A template does not declare the types of its parameters, and values from the command line are all text. This file
// walks the template's syntax tree, and records what is done with each variable: whether it is tested, printed, added
// or looped over. It follows a value through `set`, loops, macros and defaults. The types of the parameters are
// inferred from these uses.

import type { Node } from "./language/parser.ts";

export type UseKind =
  /** Its truth counts. A `flag` is the whole condition of an `if`. */
  | ("flag" | "test")
  /** It is the result of its own test, as in `name if name else "default"`. */
  | "selected"
  /** It gives way to another value if it is false, as in `name or 5`. */
  | "alternative"
  /** It is printed; it is compared with text, or passed to an operation on text. */
  | ("print" | "text")
  /** Only a number will do; a number or text will do, with different results. */
  | ("arithmetic" | "number")
  /** A `sequence` is text or a list. */
  | ("list" | "sequence" | "table")
  /** The template handles its absence; examines its type; marks it as being in systemd's syntax. */
  | ("optional" | "typeTest" | "safe");

export interface Use {
  readonly kind: UseKind;
  readonly line: number;
  /** The variables in the enclosing conditions. */
  readonly guards: readonly Variable[];
  /** The other operand of `+` or of a comparison. */
  readonly others: readonly Origin[];
  readonly operator: string;
}

export interface Variable {
  readonly uses: Use[];
  /** Its items, if it is a list. */
  item?: Variable;
}

/** Where the value of an expression may come from: a variable, or a constant or computation of some type. */
export type Origin = Variable | "string" | "number" | "boolean" | "list" | "strings";

interface Scope {
  readonly names: Map<string, readonly Origin[]>;
  readonly guards: readonly Variable[];
}

const words = (text: string): ReadonlySet<string> => new Set(text.split(" "));

/** Filters and methods. Those that suit both text and lists, such as `length`, prove nothing. */
const onLists = words(
  "join sort sum batch groupby select reject selectattr rejectattr push pop shift unshift append extend map unique min max flatten union intersect difference",
);

const onSequences = words("length count first last reverse slice concat includes indexOf at random list");
const onNumbers = words("abs round toFixed toPrecision");

const onAnything = words(
  "quote quoteExec percent environment string toString dump int float bool tojson to_json",
);

const givingNumbers = words("length count int float sum indexOf");

export const isVariable = (origin: Origin): origin is Variable => typeof origin !== "string";

export const isOptional = ({ uses }: Variable): boolean => uses.some(({ kind }) => kind === "optional");

function itemOf(variable: Variable): Variable {
  variable.item ??= { uses: [] };
  return variable.item;
}

const itemsOf = (origins: readonly Origin[]): Origin[] =>
  origins.includes("strings") && !origins.some(isVariable)
    ? ["string"]
    : origins.filter(isVariable).map(itemOf);

export const childrenOf = (node: Node): Node[] =>
  node.fields.flatMap((field) => node[field]).filter((child): child is Node => !!(child as Node)?.typename);

const pairsOf = ({ children }: Node): [string, Node][] =>
  children
    .flatMap((child) => (child.typename === "KeywordArgs" ? child.children : []))
    .map(({ key, value }) => [String(key.value), value as Node]);

/** The variables that the left side of an assignment sets. */
function namesIn({ typename, children, value }: Node): string[] {
  if (typename === "Tuple") return children.flatMap(namesIn);
  return typename === "Symbol" ? [String(value)] : [];
}

const positionalOf = ({ children }: Node): Node[] => children.filter((one) => one.typename !== "KeywordArgs");

/** The variables that a template reads without setting them, by name. */
export function findVariables(root: Node): ReadonlyMap<string, Variable> {
  const finder = new Finder();
  finder.visit(root, { names: new Map(), guards: [] });
  return finder.variables;
}

class Finder {
  readonly variables = new Map<string, Variable>();
  private readonly macros = new Map<unknown, Node>();
  private readonly running = new Set<Node>();
  /** Every reading of a variable so far. */
  private readonly read: Variable[] = [];
  /** The variables on which the value of a local name depends. A test of that name tests them too. */
  private readonly inputs = new Map<readonly Origin[], ReadonlySet<Variable>>();

  visit(node: Node | null | undefined, scope: Scope): readonly Origin[] {
    if (!node) return [];

    const useAll = (kind: UseKind, result: Origin): Origin[] => {
      for (const child of childrenOf(node)) this.use(child, kind, scope);
      return [result];
    };

    switch (node.typename) {
      case "Sign":
        return useAll("arithmetic", "number");
      case "Float":
      case "Literal": {
        const type = typeof node.value;
        return type === "string" || type === "number" || type === "boolean" ? [type] : [];
      }
      case "Symbol":
        return this.lookUp(String(node.value), scope);
      case "Output":
        return useAll("print", "string");
      case "Tuple":
      case "Array": {
        const items = node.children.flatMap((child) => this.use(child, "print", scope));
        return items.includes("string") ? ["list", "strings"] : ["list"];
      }
      case "Pair":
        if (node.key.typename !== "Symbol") this.use(node.key, "print", scope);
        return this.use(node.value as Node, "print", scope);
      case "Not":
        return useAll("test", "boolean");
      case "Group":
        return childrenOf(node).flatMap((child) => this.visit(child, scope));
      case "Or":
        // `name or "default"` selects text. It is a test only if its result is tested.
        return [...this.use(node.left, "alternative", scope), ...this.visit(node.right, scope)];
      case "And":
        return this.visit(node.right, this.guardedBy(node.left, "test", scope));
      case "If":
      case "InlineIf":
        return this.choose(node, scope);
      case "Binary": {
        const isFormat =
          node.operator === "%" && node.left.typename === "Literal" && typeof node.left.value === "string";
        if (node.operator === "~" || isFormat) return useAll("print", "string");
        if (node.operator !== "+") return useAll("arithmetic", "number");

        const origins = this.relate(node.left, node.right, "+", scope);
        if (origins.includes("string")) return ["string"];
        return origins.includes("number") ? ["number"] : origins;
      }
      case "Compare":
        if (node.operator === "in") return this.search(node, scope);
        this.relate(node.left, node.right, node.operator, scope);
        return ["boolean"];
      case "Slice":
        for (const bound of node.children) this.use(bound, "arithmetic", scope);
        return this.use(node.target, "sequence", scope);
      case "Is":
        return this.test(node, scope);
      case "LookupVal": {
        const targets = this.visit(node.target, scope);
        const key = this.use(node.val, "print", scope);
        if (node.val.value === "length") record(targets, "sequence", node, scope);
        else if (!key.includes("string")) record(targets, "sequence", node, scope, [], "item");

        if (node.val.value === "length" || node.target.value === "loop") return ["number"];
        if (!key.includes("string")) return itemsOf(targets);

        return [];
      }
      case "Filter":
        return this.operate(String(node.name.value), node.args.children, scope);
      case "FunCall": {
        const { name, args } = node;
        if (name.typename === "LookupVal") {
          return this.operate(String(name.val.value), [name.target, ...args.children], scope);
        }

        const macro = this.macros.get(name.value);
        if (macro) return this.expand(macro, args, scope);

        for (const one of args.children) {
          this.use(one, name.value === "range" ? "arithmetic" : "print", scope);
        }

        return [];
      }
      default:
        return this.execute(node, scope);
    }
  }

  /** Visits a statement. */
  private execute(node: Node, scope: Scope): readonly Origin[] {
    switch (node.typename) {
      case "Set": {
        const origins = this.bind(scope, () => this.visit(node.value as Node, scope));
        for (const name of namesIn(node.target)) scope.names.set(name, origins);
        return [];
      }
      case "With": {
        const inner = { ...scope, names: new Map(scope.names) };
        for (const { value } of node.children) this.visit(value as Node, scope);
        return childrenOf(node).flatMap((child) => this.visit(child, inner));
      }
      case "For":
        return this.loop(node, scope);
      case "Macro":
      case "Caller":
        this.macros.set(node.name.value, node);
        return this.expand(node, undefined, scope);
      case "Switch": {
        const guards = [...scope.guards, ...this.visit(node.expr, scope).filter(isVariable)];
        for (const { cond } of node.cases) this.relate(node.expr, cond, "===", scope);
        return this.branch([...node.cases.map(({ body }) => body), node.default], { ...scope, guards });
      }
      default:
        for (const child of childrenOf(node)) this.visit(child, scope);
        return [];
    }
  }

  private choose({ typename, cond, body, else_ }: Node, scope: Scope): readonly Origin[] {
    const operand = cond.typename === "Not" ? cond.target : cond;
    const isFlag =
      typename === "If" && operand.typename === "Symbol" && !scope.names.has(String(operand.value));

    const inner = this.guardedBy(operand, isFlag ? "flag" : "test", scope);
    const own = operand.typename === "Symbol" ? this.visit(operand, scope) : [];
    const before = new Map(scope.names);
    const origins = this.branch([body, else_], inner);

    // `{% if not name %}{% set name = "default" %}{% endif %}` selects too.
    const assigned = [...scope.names].flatMap(([name, now]) => (now === before.get(name) ? [] : now));
    const tested = inner.guards.filter(
      (one) => origins.includes(one) || (own.includes(one) && assigned.includes(one)),
    );
    record(tested, "selected", cond, scope);

    return origins;
  }

  /** After alternatives, a name may have the value that any of them gave it. */
  private branch(alternatives: readonly Node[], scope: Scope): readonly Origin[] {
    const scopes = alternatives.map((node) => ({ ...scope, node, names: new Map(scope.names) }));
    const origins = scopes.flatMap((one) => this.visit(one.node, one));

    for (const name of new Set(scopes.flatMap(({ names }) => [...names.keys()]))) {
      if (scopes.some(({ names }) => names.get(name) !== scope.names.get(name))) {
        scope.names.set(
          name,
          this.bind(scope, () => scopes.flatMap((one) => this.lookUp(name, one))),
        );
      }
    }

    return origins;
  }

  private loop(node: Node, scope: Scope): readonly Origin[] {
    const isPairs = node.target.typename === "Tuple";
    const lists = this.use(node.arr, isPairs ? "table" : "list", scope);
    const items = node.arr.name?.value === "range" ? (["number"] as const) : itemsOf(lists);
    const names = new Map(scope.names).set("loop", ["number"]);

    for (const name of namesIn(node.target)) names.set(name, isPairs ? [] : items);
    this.visit(
      node.body,
      node.cond ? this.guardedBy(node.cond, "test", { ...scope, names }) : { ...scope, names },
    );

    return this.visit(node.else_, scope);
  }

  /** Evaluates the value of a local name, and records its inputs. */
  private bind({ guards }: Scope, evaluate: () => readonly Origin[]): readonly Origin[] {
    const before = this.read.length;
    const origins = [...new Set(evaluate())];
    this.inputs.set(origins, new Set([...guards, ...this.read.slice(before)]));
    return origins;
  }

  private lookUp(name: string, { names }: Scope): readonly Origin[] {
    const variable = this.variables.get(name) ?? { uses: [] };
    if (!names.has(name)) this.variables.set(name, variable);

    const origins = names.get(name) ?? [variable];
    this.read.push(...origins.filter(isVariable), ...(this.inputs.get(origins) ?? []));
    return origins;
  }

  private use(node: Node, kind: UseKind, scope: Scope): readonly Origin[] {
    return record(this.visit(node, scope), kind, node, scope);
  }

  private guardedBy(condition: Node, kind: UseKind, scope: Scope): Scope {
    const before = this.read.length;
    this.use(condition, kind, scope);
    return { ...scope, guards: [...scope.guards, ...this.read.slice(before)] };
  }

  /** Each operand of `+` or of a comparison takes its type from the other. Returns the origins of both. */
  private relate(left: Node, right: Node, operator: string, scope: Scope): readonly Origin[] {
    const [first, second] = [this.visit(left, scope), this.visit(right, scope)];

    const kindBeside = (others: readonly Origin[]): UseKind => {
      if (others.includes("string")) return operator === "+" ? "print" : "text";
      if (others.includes("list") && operator === "+") return "list";
      return others.includes("boolean") ? "test" : "number";
    };

    return [
      ...record(first, kindBeside(second), left, scope, second, operator),
      ...record(second, kindBeside(first), right, scope, first, operator),
    ];
  }

  /** `left in right` */
  private search(node: Node, scope: Scope): readonly Origin[] {
    if (/^(Array|Tuple|Group)$/.test(node.right.typename) && node.right.children.length > 0) {
      for (const item of node.right.children) this.relate(node.left, item, "===", scope);
    } else {
      this.use(node.left, "print", scope);
      const items = itemsOf(this.use(node.right, "sequence", scope));
      const sought = this.visit(node.left, scope);

      if (items.length > 0) {
        record(sought, items.includes("string") ? "text" : "number", node, scope, items, "in");
      }

      record(items, "number", node, scope, sought, "in");
    }

    return ["boolean"];
  }

  /** `left is NAME(argument)` */
  private test(node: Node, scope: Scope): readonly Origin[] {
    const { target: left, args } = node;
    const name = String(node.name.value);
    const [argument] = args.children;

    if (/^(version|version_compare|match|search|regex|contains)$/.test(name)) {
      for (const one of [left, ...args.children]) this.use(one, "text", scope);
    } else if (argument && name === "in") {
      this.search({ ...node, left, right: argument }, scope);
    } else if (argument) {
      this.relate(left, argument, name, scope);
    } else if (/^(un)?defined$/.test(name)) {
      this.useOptionally(left, scope);
    } else if (/^(truthy|falsy|true|false)$/.test(name)) {
      this.use(left, "test", scope);
    } else if (/^(odd|even)$/.test(name)) {
      this.use(left, "arithmetic", scope);
    } else {
      this.use(left, "typeTest", scope);
    }

    return ["boolean"];
  }

  /** If a key may be absent, so may its table. */
  private useOptionally(node: Node, scope: Scope): readonly Origin[] {
    let table = node;
    while (table.typename === "LookupVal") table = table.target;
    if (table !== node) this.use(table, "optional", scope);
    return this.use(node, "optional", scope);
  }

  /** A filter or a method. */
  private operate(name: string, [input, ...args]: readonly Node[], scope: Scope): readonly Origin[] {
    if (!input) return [];

    if (name === "default" || name === "d") {
      const origins = this.useOptionally(input, scope);
      if (args.length > 1) record(origins, "alternative", input, scope, [], "default");

      const [fallback = []] = args.map((one) => this.visit(one, scope));
      if (fallback.includes("list")) record(origins, "list", input, scope);
      return [...origins, ...fallback];
    }

    const isSeparator = name === "join" && input.typename === "Literal";
    for (const one of args) this.use(one, isSeparator ? "list" : "print", scope);

    const origins = this.visit(input, scope);
    const items = (): Origin[] => itemsOf(origins);
    const use = (kind: UseKind, used = origins): readonly Origin[] => record(used, kind, input, scope);
    if (name === "safe") return use("safe");
    if (name === "mandatory") return origins;

    if (onNumbers.has(name)) record(origins, "arithmetic", input, scope, [], name);
    else if (onLists.has(name)) use("list");
    else if (name === "ternary") use("test");
    else if (name === "dictsort") use("table");
    else if (onAnything.has(name)) use("print");
    else if (name === "first" || name === "last") record(origins, "sequence", input, scope, [], "item");
    else use(onSequences.has(name) ? "sequence" : "text");

    if (name === "sum" && args.length === 0) record(items(), "arithmetic", input, scope, [], name);
    if (name === "min" || name === "max") {
      use("number", [...items(), ...(input.children ?? []).flatMap((one) => this.visit(one, scope))]);
    }

    if (/^(min|max|get|ternary)$/.test(name)) return [];
    if (name === "split") return ["strings"];

    if (name === "join") use("print", items());
    if (/^(sort|reverse|select|reject|slice|concat|unique)$/.test(name)) return origins;
    if (/^(first|last|at)$/.test(name)) return items();

    return [onNumbers.has(name) || givingNumbers.has(name) ? "number" : "string"];
  }

  /** Visits the body of a macro with the arguments of one call. */
  private expand(macro: Node, args: Node | undefined, scope: Scope): readonly Origin[] {
    const defaults = pairsOf(macro.args);
    const parameters = [
      ...positionalOf(macro.args).map(({ value }) => String(value)),
      ...defaults.map(([name]) => name),
    ];

    const names = new Map(scope.names);
    for (const name of parameters) names.set(name, []);

    for (const [name, value] of [...defaults, ...(args ? pairsOf(args) : [])]) {
      names.set(name, this.visit(value, scope));
    }

    for (const [index, value] of (args ? positionalOf(args) : []).entries()) {
      names.set(parameters[index] ?? "", this.visit(value, scope));
    }

    if (!this.running.has(macro)) {
      this.running.add(macro);
      this.visit(macro.body, { ...scope, names });
      this.running.delete(macro);
    }

    return ["string"];
  }
}

function record(
  origins: readonly Origin[],
  kind: UseKind,
  { lineno }: Node,
  { guards }: Scope,
  others: readonly Origin[] = [],
  operator = "",
): readonly Origin[] {
  for (const { uses } of origins.filter(isVariable)) {
    uses.push({ kind, line: lineno + 1, guards, others, operator });
  }

  return origins;
}
