// Generates expressions and templates that use `values`.
import * as fc from "fast-check";

export const seed = Number(process.env["FLOTILLA_SEED"] ?? 1);

export const values = {
  n: 7,
  m: -3,
  x: 2.5,
  yes: true,
  no: false,
  s: "Web-1 of a.b",
  empty: [],
  ports: [443, 80, 9, 80],
  words: ["b", "A", "a", "C d"],
  env: { TZ: "UTC", lang: "c", N: "2" },
  jobs: [
    { name: "wipe", size: 10, on: false },
    { name: "Check", size: 9, on: true },
    { name: "check", size: 10, on: true },
  ],
};

/** For each symbol, its simple and its recursive alternatives, separated by semicolons. <X> stands for the symbol X. */
const grammar = {
  index: ["0; 1; 2; 3; -1; -2; 20"],
  operator: ["+; -; *; /; //; %"],
  relation: ["==; !=; <; <=; >; >="],
  number: [
    "n; m; x; 0; 1; 2; 4; 10; 0.5; 2.0; 1_024; 1e3; 0x1f; ports.0",
    `<number> <operator> <number>; <number> <operator> <number> <operator> <number>; (<number>); -<number>; <number> ** 2; <number> | abs;
    (<number>) | round; (<number>) | round(1); (<number>) | round(0, "ceil"); (<number>) | round(method="floor"); (<any>) | int;
    (<any>) | float; <text> | int(5, 16); (<list>) | length; (<text>) | count; (<text>) | wordcount; ports[<index>:] | sum;
    jobs | sum(attribute="size"); [<number>, <number>] | max; ports[<index>]; (<text>).find("b"); (<list>).count(80)`,
  ],
  text: [
    `s; ""; "a"; "10"; "9"; "1.5"; "512M"; " a  B "; "it's"; "a,b,,c"; "é/<"; "\\."; "a" "b"; env.TZ; env["lang"]`,
    `<any> ~ <any>; <text> + <text>; <text> * <index>; (<any>) | <textFilter>; (<text>) | <textFilter>; (<text>).<method>; (<text>)[<slice>];
    (<text>)[<index>]; (<list>) | join(<text>); "%s-%03d" % (<any>, <number>); "%-6.1f|" | format(<number>); "%+x" % <index>;
    "%(TZ)5s%%" % env; "{}:{k}".format(<any>, k=<any>); ",".join(<list>); jobs | join(" ", attribute="name")`,
  ],
  textFilter: [
    `lower; upper; title; capitalize; trim; trim("ab"); string; safe; escape; urlencode; tojson; reverse; center(7); center(8);
    replace("a", "$&"); replace("", "-", 2); replace(1, 2); truncate(6); truncate(8, true, leeway=0); indent(2, true); first; last`,
  ],
  method: [
    `lower(); upper(); title(); capitalize(); strip(); lstrip(" a"); rstrip("b"); replace(",", "."); zfill(4)`,
  ],
  slice: ["<index>:; :<index>; <index>:<index>; ::<index>; <index>:<index>:<index>"],
  list: [
    `empty; ports; words; [1, 2,]; (1, "a"); ("a",); [0, "", []]; range(<index>) | list; range(n, m, -4) | list`,
    `[<any>, <any>]; <list> + <list>; (<list>) * <index>; (<list>)[<slice>]; (<list>) | <listFilter>; (<list>) | <listFilter>; (<any>) | list;
    (<text>).split(); (<text>).split(","); (<text>).split(",", <index>); (<text>).rsplit(None, 1); (<table>).items() | sort;
    (<table>).keys() | list; (<table>).values() | list; <table> | dictsort; env | dictsort(by="value", reverse=true); <table> | items;
    jobs | <jobFilter> | map(attribute="name"); jobs | groupby("name") | map("first"); jobs | map(attribute="z", default=1)`,
  ],
  listFilter: [
    `sort; sort(true); sort(case_sensitive=true); reverse; unique; select; reject; select("odd"); reject("in", ports); select(">", 9);
    map("string"); map("replace", "a", "b"); batch(3); batch(3, 0); slice(3); slice(2, "x")`,
  ],
  jobFilter: [
    `selectattr("on"); rejectattr("on"); selectattr("size", "equalto", 10); rejectattr("z", "defined"); sort(attribute="size,name"); unique(attribute="name")`,
  ],
  table: ["env; {}; jobs[0]", `{"a": <any>, "B": {"c": 1}}; dict(k=<any>)`],
  truth: [
    "yes; no; True; false",
    `not <any>; not <any> == <any>; <any> <relation> <any>; <number> <relation> <number> <relation> <number>; <text> <relation> <text>;
    <list> <relation> <list>; <any> in <list>; <text> not in <text>; <text> in <table>; <any> is <test>; (<any>) is not <test>;
    (<text>).startswith(("a", "W")); (<text>).endswith(<text>); (<text>).isdigit()`,
  ],
  test: [
    `defined; undefined; none; string; number; integer; float; boolean; mapping; sequence; iterable; callable; true; false; odd; even;
    lower; upper; divisibleby 2; eq(1); ne("a"); ge(2); lt(n); in(words); sameas(false)`,
  ],
  any: [
    "<number>; <text>; <list>; <table>; <truth>; <number>; <text>; None; env.typo",
    `<number>; <text>; <list>; <truth>; <number>; <text>; <list>; <truth>; <any> or <any>; <any> and <any>; <any> if <any> else <any>;
    (<any>) | default(<any>); (<any>) | d(<any>, true); (<any> if <any>) | default(1); env.get(<text>, <any>); (<list>) | min;
    (<list>) | first; <any> <operator> <any>`,
  ],
  trim: ["; ; ; -"],
  space: ["; ; _; ¶; ¶__"],
  statement: [
    `a<space>; {{<trim> n <trim>}}<space>; {{ s }}; {% set n = n + 1 <trim>%}<space>; {% set n, s = 1, "z" %}; {#<trim> c <trim>#}<space>;
    {% set total.n = total.n + 1 %}; {% raw %}<space>{{ a }}{% endraw %}<space>`,
    `<statement><space><statement>; <statement><statement><statement>;
    {%<trim> if <any> <trim>%}<space><statement>{% elif <truth> %}b{% else %}<space><statement>{%<trim> endif %}<space>;
    {% for s in (<list>) <trim>%}<space><statement>{{ loop.revindex }}{% else %}<statement>{% endfor <trim>%}<space>;
    {% for n in ports if n > <number> %}<statement>{{ loop.cycle(1, 2) if not loop.last }}{{ loop.previtem | d(0) }}{% endfor %};
    {% for k, s in env.items() %}{{ k }}<statement>{% endfor %}; {% for s in <table> %}<statement>{% endfor %};
    {% with n = 2, s = n %}<statement>{% endwith %}; {% set c | upper %}<statement>{% endset %}{{ c }};
    {% filter upper %}<statement>{% endfilter %}; {% macro f(s, k=n) %}<statement>{{ k }}{% endmacro %}{{ f(1) }}{{ f(k=2, s=3) or 0 }};
    {% macro g() %}{{ caller(5) }}{% endmacro %}{% call(n) g() %}<statement>{% endcall %}`,
  ],
};

export async function generate(start, depth, numRuns) {
  const endless = fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY });

  return (await fc.sample(endless, { seed, numRuns, unbiased: true })).map((numbers) => {
    const choose = (items) => items[numbers.next().value % items.length];

    const expand = (text, left) =>
      text.replace(/<(\w+)>/g, (_, symbol) => {
        const [simple, recursive = simple] = grammar[symbol];
        const alternative = choose((left > 0 ? recursive : simple).split(/;\s+/));
        if (symbol === "space") return alternative.replace("¶", "\n").replaceAll("_", " ");

        return expand(alternative, left - (/^<\w+>$/.test(alternative) ? 0 : choose([1, 2])));
      });

    return expand(start, depth);
  });
}
