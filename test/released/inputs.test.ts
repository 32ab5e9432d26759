// The latest release and this version read the same generated templates and values, and the same edits of the file of `init`.
// Every difference is printed with its reason, and one without a reason fails. FLOTILLA_SEED selects other inputs.
// A reason may permit a refusal, but no change of a unit that is already deployed.
import { execFileSync } from "node:child_process";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withoutStamp } from "../../src/features/apply/commands/renderings.ts";
import { generate, seed, values } from "../template/grammar.ts";
import { latest } from "./release.ts";
import { checkOut, root } from "./source.ts";

const PROGRAM = "test/released/read-inputs.ts";
const release = checkOut(latest, PROGRAM);

function outcomesIn(cwd: string, inputs: readonly object[]) {
  const args = [PROGRAM, release];
  const options = { cwd, input: JSON.stringify(inputs), encoding: "utf8", maxBuffer: 2 ** 27 } as const;
  return JSON.parse(execFileSync(process.execPath, args, options));
}

const sample = (fields, numRuns: number) => fc.sample(fc.record(fields), { seed, numRuns, unbiased: true });
const listOf = (text: string): string[] => text.split(/;\s+/);

const uses =
  listOf(`{{ a }}; {% if a %}on{% endif %}; {% if not a %}off{% endif %}; {{ 1 if a else 2 }}; {{ a == true }};
  {{ a != false }}; {{ 1 if a | default(false) else 2 }}; {{ 1 if b and a else 2 }}; {{ a or "other" }}; {{ a == "no" }}; {{ a | bool }};
  {% if a %}-a {{ a }}{% endif %}; {{ a + 1 }}; {{ a + b }}; {{ a * 2 }}; {{ a > b }}; {{ a ~ b }}; {{ a | int }}; {{ a is string }};
  {% for x in a %}-{{ x }} {% endfor %}; {{ a | join(",") }}; {{ a | length }}; {{ a.k | default(1) }}; {{ a | quote }}; {{ a | quoteExec }}`);

const spellings =
  listOf(`"yes"; "no"; "true"; "false"; "0"; "1"; "8000"; "1.10"; ""; "a b%h"; "a\\nb"; true; false; no; 0; 8000; 1.10; 2.0;
  0755; null; []; ["x", "y"]; {}; {"k": 2}; "{{ b }}/x"; "{{ b == 8 }}"; "{{ [b] }}"; "{{ c }}"; "{{.Name}}"; !unsafe "{{ b }}"`);

const formats = {
  yml: (a: string) => `a: ${a}\nb: "7"\n`,
  toml: (a: string) => `a = ${a.replace(/^(\{"k"):/, "$1 =")}\nb = "7"\n`,
  json: (a: string) => `{"a": ${a}, "b": "7"}`,
  set: (a: string) => `a=${a.replaceAll('"', "")}\nb=7`,
};

const withValue = (input, a: string) => ({ ...input, a, values: formats[input.format](a) });

/** Passwords, shell fragments and formats of other programs. Uniform characters would rarely form a pair of delimiters. */
const delimiters = listOf(`{{ }}; {% %}; {# #}; \${ }; \${# #}; $( ); [ ]; { }; ' '; " "; % %; < >`);
const name = fc.constantFrom(" b ", " id ", " groups ", " now() ", " b.k ", ".Name", "1", "True");

const word = fc.oneof(
  fc.string({ unit: "grapheme-ascii", maxLength: 6 }),
  fc.string({ unit: "grapheme", maxLength: 2 }),
  name,
);

const enclosed = fc
  .tuple(fc.constantFrom(...delimiters), word)
  .map(([pair, inside]) => pair.replace(" ", () => inside));

const reference = name.map((inside) => `{{${inside}}}`);

const printableText = fc
  .array(fc.oneof(word, word, enclosed, enclosed, reference), { minLength: 1, maxLength: 4 })
  .map((parts) => parts.join(""));

const withRandomText = [
  ...(
    await sample(
      {
        suffix: fc.constantFrom("njk", "j2", "j2"),
        body: fc.oneof(fc.constant("{{ a }}"), fc.constantFrom(...uses)),
        format: fc.oneof(fc.constant("yml"), fc.constantFrom(...Object.keys(formats))),
        a: printableText,
      },
      700,
    )
  ).map((input) => withValue(input, JSON.stringify(input.a))),
  ...(await sample({ suffix: fc.constantFrom("njk", "j2"), body: printableText }, 100)).map((input) =>
    withValue({ ...input, format: "yml" }, "1"),
  ),
];

const templates = [
  ...withRandomText,
  ...["njk", "j2"].flatMap((suffix) =>
    uses.flatMap((body) => spellings.map((a) => withValue({ suffix, body, format: "yml" }, a))),
  ),
  ...(
    await sample(
      {
        suffix: fc.constantFrom("njk", "j2"),
        body: fc
          .array(fc.constantFrom(...uses), { minLength: 1, maxLength: 2 })
          .map((parts) => `${parts.join(" ")} {{ b }}`),
        format: fc.constantFrom(...Object.keys(formats)),
        a: fc.constantFrom(...spellings),
      },
      800,
    )
  ).map((input) => withValue(input, input.a)),
  ...[...(await generate("{{ <any> }}", 2, 200)), ...(await generate("<statement>", 2, 50))].flatMap((body) =>
    ["njk", "j2"].map((suffix) => ({ suffix, body, format: "json", values: JSON.stringify(values) })),
  ),
];

const append = (text: string): string[] => ["$", `\n${text}\n`];
const prepend = (text: string): string[] => ["^", `${text}\n`];

const edits = [
  append("[lease]\nttl_ms = 20000"),
  append('[lease]\nfailover_delay = "30s"'),
  append('[[machine]]\nname = "extra"\naddress = "192.0.2.99"'),
  append('[webhook]\nurl = "https://hooks.example.test/a"'),
  append('metadata = { rack = "a" }'),
  prepend('lease.failover_delay = "1m"'),
  prepend("lease.ttl_ms = 20000"),
  prepend("# A comment"),
  ["(?<=ttl_ms = )\\d+", "12000"],
  ["\nlease\\..*", ""],
  ["\npool.*", ""],
  ["\n#.*", ""],
  ["\nhost_key.*", ""],
  ["\npackages = \\[", '$&"curl", '],
  ["\n\\[ssh\\]", '$&\njump = "gate"'],
  ['"root"', '"ops"'],
  ['"missing"', '"always"'],
  ["\n", "\r\n"],
];

const clusterFiles = await sample(
  {
    count: fc.constantFrom(1, 2, 3, 5),
    size: fc.constantFrom("8G", null),
    edits: fc.subarray(edits, { maxLength: 3 }),
  },
  200,
);

const mayBeExpanded = ({ suffix, format, a }) => suffix === "j2" && format === "yml" && /^".*\{/.test(a);

/**
 * The intended differences; empty the list after a release. `equivalent` gives an input for which the release has today's result.
 * `explains` judges the two outcomes. A reason may have both.
 */
const reasons = [
  {
    text: "a value that the release warned of, or a word for no that it took for true, is refused",
    explains: (_, former, now) =>
      now.error !== undefined && (former.warnings?.length > 0 || now.error.includes("would count as true")),
  },
];

const inputs = [...templates, ...clusterFiles];
const equivalents = inputs.map((input) => reasons.map(({ equivalent }) => equivalent?.(input)));
const asked = [...inputs, ...equivalents.flat().filter(Boolean)];
const formerly = new Map(outcomesIn(release, asked).map((outcome, index) => [asked[index], outcome]));
const accepted = clusterFiles.filter((input) => formerly.get(input).result);

const today = outcomesIn(root, [
  ...inputs,
  ...accepted.map((input) => ({ ...input, original: formerly.get(input).written })),
]);

const isSame = (one, other): boolean => isDeepStrictEqual(one.result, other.result);

test("most inputs are valid", () => {
  for (const list of [templates, clusterFiles]) {
    assert.ok(list.filter((input) => formerly.get(input).result).length > list.length / 2);
  }
});

test("every difference has a reason", () => {
  const differences = inputs.flatMap((input, index) => {
    const [former, now] = [formerly.get(input), today[index]];
    if (isSame(former, now)) return [];

    const reason = reasons.find(({ equivalent, explains = () => true }, position) => {
      const other = equivalents[index][position];
      return (!equivalent || (other && isSame(formerly.get(other), now))) && explains(input, former, now);
    });
    return { reason, input, former: former.result ?? former.error, now: now.result ?? now.error };
  });

  for (const one of reasons) {
    const explained = differences.filter(({ reason }) => reason === one);
    console.log(`\n${explained.length} of ${inputs.length} differ because ${one.text}:`);
    for (const { input } of explained) console.log(`  ${JSON.stringify(input)}`);
  }

  assert.equal(
    differences.filter(({ reason }) => !reason).map((one) => JSON.stringify(one)),
    [],
  );
});

const candidates = templates.filter(
  (input, index) =>
    today[index].error === undefined &&
    (!isSame(formerly.get(input), today[index]) || mayBeExpanded(input) || index % 20 === 0),
);

test(`an unchanged apply keeps the units that ${latest.version} has deployed, and accepts all that it can render`, () => {
  const first = outcomesIn(
    release,
    candidates.map((input) => ({ ...input, deployed: null })),
  );

  const deployed = candidates
    .map((input, index) => ({ ...input, deployed: first[index].result }))
    .filter((input) => input.deployed);
  assert.ok(deployed.length > candidates.length / 2);

  const changed = outcomesIn(root, deployed)
    .map((now, index) => ({ ...deployed[index], now: now.result ?? now.error }))
    .filter((one) => withoutStamp(one.now) !== withoutStamp(one.deployed));
  assert.equal(
    changed.map((one) => JSON.stringify(one)),
    [],
  );
});

test("an edited file of the release's init keeps its meaning", () => {
  for (const [index, input] of accepted.entries()) {
    assert.equal(today[inputs.length + index], formerly.get(input), JSON.stringify(input));
  }
});

test.run();
