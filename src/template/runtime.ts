import nunjucks from "nunjucks";
import { bounded, boundedCall, expectIterations, expectSize, sizeOf } from "./limits.ts";

type Callable = (...args: unknown[]) => unknown;
/** The functions that compiled templates call. The type declarations of nunjucks omit them. */
type Runtime = Record<"callWrap" | "contextOrFrameLookup" | "fromIterator" | "suppressValue", Callable>;

const prototypes: readonly object[] = [String, Number, Boolean, Array, RegExp].map(
  ({ prototype }) => prototype,
);

/** Compiling costs far more than rendering, and a directory may render the same template hundreds of times. */
const compiledTemplates = new Map<string, nunjucks.Template>();

/** Returns an own property, or a standard method of a plain value. `constructor` would lead to arbitrary JavaScript. */
function lookUp(target: unknown, key: unknown): unknown {
  if (target === null || target === undefined || typeof target === "function") return undefined;
  const name = String(key);
  const holder = Object(target);
  if (Object.hasOwn(holder, name)) return holder[name];
  const isStandard = name === "hasOwnProperty" || prototypes.some((one) => Object.hasOwn(one, name));
  return isStandard && name !== "constructor" && typeof holder[name] === "function"
    ? (...args: unknown[]) => boundedCall(name, [target, ...args], () => holder[name](...args))
    : undefined;
}

/**
 * Compiles a template for a single rendering, with restricted member lookup and with the size limits. Compiled templates receive
 * their runtime as an argument, which this replaces. `onOutput` is called with the value of each `{{ }}`.
 */
export function compileRestricted(
  text: string,
  environment: nunjucks.Environment,
  source: string,
  onOutput: (value: unknown) => void,
): nunjucks.Template {
  const standard = nunjucks.runtime as unknown as Runtime;
  let iterations = 0;
  let printed = 0;
  const runtime = {
    ...standard,
    memberLookup: lookUp,
    // nunjucks keeps variables in an ordinary object, and would also find its inherited properties.
    contextOrFrameLookup: (context: unknown, frame: unknown, name: string) =>
      name in Object.prototype ? undefined : bounded(standard.contextOrFrameLookup(context, frame, name)),
    callWrap: (callee: unknown, name: string, context: unknown, args: unknown[]) =>
      bounded(standard.callWrap(callee, name, context, args.map(bounded))),
    fromIterator: (items: { readonly length?: number }) => {
      iterations += bounded(items).length ?? 1;
      expectIterations(iterations);
      return standard.fromIterator(items);
    },
    suppressValue: (value: unknown, isEscaped: boolean) => {
      // The text of a macro was counted while the macro ran.
      if (!(value instanceof String)) printed += sizeOf(value);
      expectSize(printed);
      onOutput(value);
      return standard.suppressValue(value, isEscaped);
    },
  };
  const getFilter = environment.getFilter.bind(environment);
  environment.getFilter = (name) =>
    function (this: unknown, ...args: unknown[]) {
      return boundedCall(name, args, () => getFilter(name).apply(this, args));
    };
  const shared = compiledTemplates.get(text) ?? new nunjucks.Template(text, environment, source, true);
  compiledTemplates.set(text, shared);
  const template: nunjucks.Template = Object.assign(Object.create(shared), { env: environment });
  const compiled = template as unknown as { rootRenderFunc: Callable };
  const render = compiled.rootRenderFunc;
  compiled.rootRenderFunc = (_environment, context, frame, _runtime, done) =>
    render(environment, context, frame, runtime, done);
  return template;
}
