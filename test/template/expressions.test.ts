import "../features.ts";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderArgument } from "../../src/template/settings.ts";
import { describeError } from "../../src/util/error.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-expressions-`);
test.after(() => rmSync(directory, { recursive: true }));

function file(name, text) {
  writeFileSync(`${directory}/${name}`, text);
  return `${directory}/${name}`;
}

const head = "[Service]\nExecStart=";

/** The command with its warnings, or the refusal. `given` is YAML, a table for JSON, or a list for --set. */
async function outcome(suffix, body, given) {
  const template = file(`a.service.${suffix}`, `${head}${body}\n\n`);
  const values = typeof given === "string" ? file("v.yml", given) : file("v.json", JSON.stringify(given));
  try {
    const { text, warnings } = await (Array.isArray(given)
      ? renderArgument(template, given)
      : renderArgument(template, [], values));
    return [text.slice(head.length).trimEnd(), ...warnings].join(" ! ");
  } catch (error) {
    return `refused ${describeError(error).replace(`${template}:`, "")}; ${error.hint}`;
  }
}

function check(suffix, body, given, expected) {
  test(`.${suffix}: ${JSON.stringify(body)} with ${JSON.stringify(given)}`, async () => {
    const actual = await outcome(suffix, body, given);
    (typeof expected === "string" ? assert.is : assert.match)(actual, expected, actual);
  });
}

const t = { a: 1, b: 2 };

const l = [
  { n: "x", mode: "rw" },
  { n: "y", mode: "ro", on: false },
];

// The template, its values, the outcome in a .j2 file, and that in a .njk file if it differs.
for (const [body, given, jinja, nunjucks = jinja] of [
  ['{{ u if not u == "root" }}', ["u=web"], "web"],
  ["{{ n * 3 // 4 }} {{ -n % 5 }} {{ 1 if 1 < n < 3 else 0 }}", ["n=2048"], "1536 2 0"],
  ["{{ 1 if a or b else 0 }}", { a: [], b: {} }, "0"],
  ["{% for k in t %}{{ k }}{% endfor %}", { t }, "ab"],
  ["{% for k, v in t.items() %}{{ k }}{{ v }}{% endfor %}", { t }, "a1b2"],
  ['{{ "%02d" % n }}{{ "-%s" % s }}', ["n=3", "s=x"], "03-x"],
  ["{{ a | lower }}", { a: false }, "false"],
  ["{% for x in a + b %}<{{ x }}>{% endfor %}", { a: ["ab"], b: ["c"] }, "<ab><c>"],
  ["{{ (a + ['c']) | join('+') }} {{ '+'.join(b) }}", ["a=ab", "b=de"], "ab+c de"],
  ['{{ 1 if s in ("a", "b") }}', ["s=a"], "1"],
  ['{{ l | selectattr("mode", "equalto", "rw") | join("", "n") }}', { l }, "x"],
  ["{% for x in l if x.on | default(true) %}{{ x.n }}{% endfor %}", { l }, "x"],
  ['{% set a, b = s.split(":") %}{{ b }} {{ a }}', ["s=h:1"], "1 h"],
  ['{{ 1 if v is version("2.9", ">=") }}', ["v=2.10"], "1"],
  [
    "{% set c = namespace(n=0) %}{% for x in l %}{% set c.n = c.n + x %}{% endfor %}{{ c.n }}",
    { l: [1, 2] },
    "3",
  ],
  ["{{ 1 if a is none and t.a is none }}", { a: null, t: { a: null } }, "1"],
  ["{{ 1 if a | default(True) and not None }}", {}, "1"],
  ["{{ p | dirname }} {{ p | basename }} {{ a | bool | ternary(1, 0) }}", { p: "/a/b", a: "no" }, "/a b 0"],
  ["a\n{{ 'b' | comment }}", {}, "a\n#\n# b\n#"],
  ["{{ {'t': t} | combine({'t': {'a': 3}}, recursive=True) | to_json }}", { t }, '{"t": {"a": 3, "b": 2}}'],
  [
    "{{ s | regex_replace('^(?P<h>.*):(.*)', '\\\\2 \\\\g<h>') }} {{ s | regex_search('[0-9]') }}",
    ["s=h:1"],
    "1 h 1",
  ],
  ["{{ [[1, 2], None] | flatten | union([2, 3]) | difference([1]) | intersect([3, 2]) | join }}", {}, "23"],
  ["{{ t | dict2items | map(attribute='key') | select('match', 'b') | join }}", { t }, "b"],
  ["{% set l = [1] %}{% set _ = l.append(2) %}{{ l.pop(0) }}{{ l[-1] }}{{ s[1:] }}", { s: "ab" }, "12b"],
  ["{{ y }} {{ 1 if a else 0 }} {{ d }} {{ e }}", "y: n\na: no\nd: 2026-01-02\ne: 1e3", "n 0 2026-01-02 1e3"],
  ["{{ a }}", "a: 2.0", "2.0", /^refused +the number a/],
  [
    "{{ a }}",
    "a: '{{b}}'",
    /^refused 2: in a \(.*v.yml:1\): b has no value.*!unsafe/,
    /^refused .*not be expanded/,
  ],
  ["{{ a }}", "a: !vault x", /^refused .*v.yml:1.*!vault/],
  ["{{ a }}", "b: 1\na: {{ b }}", /^refused .*v.yml:2.*needs quotes/],
  ["{{ a }}", 'a: 1\nb: !vault x\nc: {{ a }}\nd: "{{\n  lookup()\n}}"', "1"],
  ["a", "b: 1\nc: 2", "a"],
  ["{{ a }}{{ b }}{{ c | d(1) }}", {}, /also without a value: b$/],
  ["{{ 1 if a == true else 0 }}", { a: "yes" }, "0", "1"],
  ["{{ 1 if a | default(false) else 0 }}", { a: "no" }, "1", "0"],
  ["{{ 1 if b and a else 0 }}", { a: "no", b: true }, "1", "0"],
  ["{{ 1 if a == false else 0 }}", { a: "false" }, "0", "1"],
  ["{{ 1 if a == true else 0 }} {{ a }}", { a: "yes" }, "0 yes", /^refused 2: a is compared with a boolean/],
  ["{{ a | urlencode }} %h", { a: "a@b" }, "a%40b %h", /^refused +line 2: systemd would expand the %/],
  ["{{ a | upper }}", { a: "a%h" }, "A%H", /^refused +line 2: systemd would expand the %/],
  ["{{ a | lower }}", { a: "A%h" }, "a%h", /^refused +line 2: systemd would expand the %/],
  ["{{ a | urlencode | percent }} {{ b | d('%h') }}", { a: "a@b" }, "a%%40b %h"],
  ["{{ a | urlencode | safe }}", { a: "a@b" }, "a%40b"],
  ["{{ a | quote }}", { a: "it's%here" }, `'it'"'"'s%here'`, '"it\'s%%here"'],
  ["{{ a | quoteExec }}", { a: "x\nUser=root" }, '"x\\nUser=root"', /^refused .*line break/],
  ["{{ t | join }}", "t: {9: a, 1: b}", /^19 ! line 2: keys that are numbers/],
  ['{{ "/srv/" ~ t.typo }}', { t }, /^refused 2: t.typo does not exist/],
  ["a\nB={{ 1 | shout }}", {}, /^refused 3: filter not found: shout/],
  ["{{ 1 is loud }}", {}, /^refused 2: test not found: loud/],
  ["{{ a - 1 }}", { a: "1G" }, /^refused 2: cannot apply - to text.*int/],
  ["{{ 1 / 0 }}", {}, /^refused 2: division by zero/],
  ["{{ 2 ** 64 }}", {}, /^refused 2: the number is too large/],
  ["{{ 'a'.concat(t.typo) }}", { t }, /^refused 2/],
  ["a \\ \n  -b", {}, /^refused .*:2: white space after the backslash/],
  [
    "ssh -o \\\n{% if 1 %}\nCompression=yes \\\n{% endif %}\nPort=1",
    {},
    "ssh -o \\\nCompression=yes \\\nPort=1",
  ],
  ["{% if a %}--db {% endif %}{{ a }}", ["a=0"], "--db 0", /^refused 2: a=0 would count as true/],
  ["{{ 1 if a }} {{ a }}", ["a=no"], "1 no", /^refused 2: a=no would count as true/],
  ["{{ 1 if a }} {{ a }}", { a: "0" }, "1 0", /^refused 2: a=0 would count as true/],
  ["{{ a + b }}", { a: "1", b: "2" }, "12", /^refused 2: a is quoted/],
  ["{{ a | default(5, true) }}{{ 1 if a > 10 }}", ["a=0"], "5", "0"],
  // Ansible 2.14 gives these results, where they are not refusals or warnings.
  ["{{ 'a.[' | regex_replace('(?i)A|[.[]', 'x') }}{{ 'a]' | regex_replace('[][]') }}", {}, "xxxa"],
  ["{{ 'a\\n' | regex_replace('a$', 'b') }}", {}, "b"],
  ["{{ 'a-b' | regex_search('(A)-(B)', g, ignorecase=True) | first }}", { g: "\\2" }, "b"],
  ["{{ 'é' | regex_replace(p) }}", { p: "\\W" }, /^refused 2: .*ASCII/],
  ["{{ 'a' is match(p) }}", { p: "\\p{L}" }, /^refused 2: unknown escape/],
  ["{{ 'a' is match('(') }}", {}, /^refused 2: .*; check the pattern/],
  ["{{ 1 if a | bool == false else 0 }}{{ t | combine(a) | join }}", { a: null, t }, "0ab"],
  ["{{ '1_0' | int(0, 2) }}", {}, "2", "1"],
  ["{{ 'infinity' | float | default(1) }}", {}, /^refused 2: .*finite/, "1"],
  ["{{ 1 if 'a'.split is defined }}", {}, /^refused 2: .*is a method/, "1"],
  ["{% for x in [1]: %}{% if x: -%} a{% else: %}b{% endif %}{% endfor %}", {}, "a"],
  ["{% for k in t %}{{ k }}{% endfor %}", "t: {80: a}", /^80 ! line 2: keys that are numbers/],
  ["{% for k in t %}{{ k }}{% endfor %}", "t: {on: a}", /^true ! line 2: keys that are numbers/],
  ["{{ t | to_json }}", "t: {b: 1, b: 2, <<: {a: 1, b: 3}}", '{"a": 1, "b": 2}'],
  ["{{ l | join(' ') }}", "l: [-.5, 0_8, ._, 00:30, 1.5E3, !unsafe 1.10]", "-.5 0_8 ._ 00:30 1.5E3 1.10"],
  ["{{ a }}", "a: 2.00", "2.0", /^refused +the number a/],
  ["{{ a }}", "a: &a [*a]", /^refused cannot read values.*line 1: .*itself/],
  ["{{ a }}", "a: !!set {b}", /^refused cannot read values.*line 1: .*set/],
  ["{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}", {}, /^refused 2: .*; check for a macro/],
  ["{{ a | trim }} {{ t.a }}", { a: "x\n", t: { a: 1, b: "y\nz" } }, "x 1", /^refused .*line break/],
  ["a\n{{ a | comment }}", { a: "x\ny" }, "a\n#\n# x\n# y\n#", /^refused .*line break/],
  ["{{ a }}", "a: >\n  x\n  y\n", "x y", /^refused .*>-/],
  ["{{ a }}", ["a=x\nUser=y"], /^refused .*line break/],
  ["{{ [1, 1.5, [], {}, true, none] | map('type_debug') | join }}", {}, "intfloatlistdictboolNoneType"],
  [
    'a\nEnvironment="A={{ a }}"',
    ["a=x %s"],
    'a\nEnvironment="A=x %s"',
    /^refused +line 3 of the unit: .*filter percent,/,
  ],
  [
    'a "-a={{ a | quoteExec }}"',
    ["a=x %s"],
    'a "-a="x %%s""',
    /^refused +line 2 of the unit: .*quoted twice/,
  ],
  ["{{ a }}", ["a=kill $MAINPID"], "kill $MAINPID", /^refused .*filter safe if that is intended/],
  [
    "{{ 60 | random(seed=h) }} {{ 59 | random(10, seed=h) }} {{ l | random(seed=h) }}",
    { h: "one", l: ["x", "y", "z"] },
    "53 50 z",
  ],
  ["{{ 60 | random(seed='é日本') }} {{ 60 | random(seed=0) }} {{ 60 | random(seed=-7) }}", {}, "43 54 20"],
  [
    "{{ 5000000000000 | random(seed='one') }} {{ 101 | random(step=10, seed='one') }}",
    {},
    "3782056883626 100",
  ],
  ["{{ 0 | random(seed=1) }}", {}, /^refused 2: random has nothing/],
  ["{{ ['a'] | random }}", {}, /^refused 2: random without a seed/, "a"],
  [
    "{{ ['a', 'c'] | map('extract', t, ['b', 1]) | join }}",
    { t: { a: { b: [5, 6] }, c: { b: [7, 8] } } },
    "68",
  ],
  ["{{ -1 | extract(l) }} {{ 'q' | extract(t, 'b') | default(2) }}", { l: ["x", "z"], t }, "z 2"],
  ["{{ a }}", "a: 12345678901234567890", /^refused 2: the number is too large/, /^refused +the number a/],
  ["{{ (s | trim) + 1 }}", { s: "80" }, /^refused 2/, /^refused 2: \+ would join/],
  ["{% for i in 3 %}{% endfor %}", {}, /^refused 2/],
  // What a .njk file keeps.
  ["{% set l = [1] %}{% set l = (l.push(2), l) %}{{ (l.push(3), '') }}{{ l | join }}", {}, /^refused/, "123"],
  ["{{ t.x | replace('a', 'b') | default('c') }}", { t }, /^refused 2/, "c"],
  ["{% set a, b = [1, 2, 3] %}{{ b | join }}", {}, /^refused 2/],
  [
    "{% set n = namespace(s='') %}{% for i in range(20000) %}{% set n.s = n.s + 'abcde' %}{% endfor %}{{ n.s | length }}",
    {},
    "100000",
  ],
  ["{{ 1 if t.typo else 0 }}", { t }, /^refused 2: t.typo does not/, "0"],
  ["{% set a = 1 %}{% for x in [5] %}{% set a = x %}{% endfor %}{{ a }}", {}, "1", "5"],
  [
    "a{% if 1 %}\n  {% if 1 %}-b{% endif %}{% endif %}",
    {},
    "a  -b",
    /^refused +line 2 of the unit joins two words/,
  ],
  ['{{ "\\." }}', {}, "\\.", /^refused 2: a backslash/],
  ["{{ true }} {{ 4 / 2 }}", {}, "True 2.0", "true 2"],
  ["{{ [1, 2] }}", {}, "[1, 2]", "1,2"],
  ['{{ "aa".replace("a", "b") }}', {}, "bb", "ba"],
  ["{{ 2.5 | round | int }} {{ '5M' | int }}", {}, "2 0", "3 5"],
  ["{{ 'x' | int | default(5) }} {{ 'x' | int + 1 }}", {}, "0 1", "5 1"],
  ["{{ 1 + 2 ~ 's' }}", {}, /^refused 2: cannot apply/, "3s"],
  ["{{ 'ab'.length }}", {}, /^refused 2: .*\| length/, "2"],
  ["{{ 'a b' | quote }}", {}, "'a b'", '"a b"'],
  ["a{% if 1 %} -b{% endif %}\nUser=u", {}, "a -bUser=u", "a -b\nUser=u"],
  // The sandbox.
  ["{{ ['a'] | join('', 'constructor') }}", {}, /^refused 2/],
  ["{{ ['a'] | map(attribute='constructor.name') | first }}", {}, /^refused 2/],
  ["{{ t.__proto__.toString() }}", { t }, /^refused 2/],
  ["{{ 1 | constructor }}", {}, /^refused 2: filter not found/],
  ["{% set n = namespace() %}{% set n.__proto__ = t %}{{ n.keys() | join }}", { t }, "__proto__"],
  ...[
    "'ab' * 999999999",
    "'%999999999d' % 1",
    "('a' * 999) | map('center', 99999)",
    "('a' * 9999) | regex_replace('', 'b' * 9999)",
  ].map((expression) => [`{{ ${expression} }}`, {}, /^refused 2: .*256 KiB/]),
]) {
  check("j2", body, given, jinja);
  check("njk", body, given, nunjucks);
}

// Values that refer to others. The results are those of ansible-core 2.14.
const others = 'n: 80\nz: ~\nl: [x]\nu: !unsafe ["{{ n }}"]\nhome: "/{{ n }}"\nlost: "{{ typo }}"\n';

for (const [value, expected] of [
  ['"{{ home }}/store"', '"/80/store"'],
  ['[{k: "{{ n }}"}, "{{ z }}", "{{ n + 1 }}", "{{ n == 1 }}"]', '[{"k": 80}, null, "81", false]'],
  ["|\n  {{ l + l }}\n", '["x", "x"]'],
  [">\n  {{ n }} x\n", '"80 x\\n"'],
  ['"{% if z %}True{% else %}False{% endif %}"', "false"],
  [`"[{% for one in l %}'{{ one }}', {% endfor %}]"`, '["x"]'],
  ['"[{{ l[0] }}]"', '"[x]"'],
  ['"{{ [n] | to_json }}"', '"[80]"'],
  [`'{{ "ab" | regex_replace("(a)", "\\1\\1") }}'`, '"aab"'],
  ['"[0{{ n }}]"', '"[080]"'],
  ['"{{ u[0] }}"', '"{{ n }}"'],
  ['"{{ lost | default(1) }}"', '"1"'],
  ['["{% set _ = l.append(1) %}{{ l }}", "{{ l }}"]', '[["x", 1], ["x"]]'],
]) {
  check("j2", "a\n# {{ a | to_json }}", `${others}a: ${value}`, `a\n# ${expected}`);
}

const doublings = Array.from({ length: 40 }, (_, n) => `v${n}: "{{ v${n + 1} }}{{ v${n + 1} }}"\n`).join("");

for (const [body, given, expected] of [
  ["{{ a }} {{ b }}", "a: '{{.Name}}'\nb: '{{json .Config}}'", /^{{.Name}} {{json .Config}}/],
  ["{{ a }}", `h: one\na: "21:{{ 60 | random(seed=h) }}"`, "21:53"],
  ["{{ a }}", "a: '{{range .Ports}}{{.}}{{println}}{{end}}'", /^{{range .Ports}}/],
  ["{{ a }}", "a: '{{json .Config}} {{ vault_password }}'", /^refused 2: in a .* is no valid template/],
  ["{{ a }}", "a: '{{b'", /^refused 2: in a .* is no valid template/],
  ["{{ a }}", ["a={{b}}"], "{{b}}"],
  ["{{ a }}", { a: "{{b}}" }, /^refused .*not be expanded/],
  ["{{ a | d(1) }}", "a: '{{ b }}'\nb: '{{ a }}'", /^refused 2: in b \(.*:2\): .*a -> b -> a/],
  ["{{ a.k is defined }}", "a: {k: '{{ lookup() }}'}", /^refused 2: in a .*not found: lookup/],
  ["{{ a | join }}", "a: [x, '{{ b }}{{ c }}']\nc: 1", /^refused 2: in a .*b has no value/],
  ["{{ a }}", "a: '{{ ansible_hostname }}'", /^refused 2: in a .*ansible_hostname has no value/],
  ["{{ a }}", "a: '{{ b }}{{ lookup() }}'", /^refused 2: in a /],
  ["{{ a }} {{ b }}", "a: '{{ c }}-{{ id }}'\nc: web", /^refused 2: in a .*id has no value/],
  ["{{ a }}", "a: 'x{#9aQ#}z'", /^refused 2: in a .*comment.*!unsafe/],
  ["{{ a }}", "a: !unsafe 'x{#9aQ#}z'", "x{#9aQ#}z"],
  ["{{ a }}", "a: 'x{#9'", "x{#9"],
  ["{{ a }}", "a: '{{ b }}{# c #}'\nb: x", "x"],
  ["{{ a }}", `a: "{{ '{#' }}c#}"`, "{#c#}"],
  ["{{ a }} {{ b }}", "a: !unsafe '{{name}}'", /^refused 2: b has no value/],
  ["{{ a }}", "a: '{{ b }}:{{ c }}'\nb: '{{ GetPrivateIP }}'\nc: 1", /^refused 2: in b .*!unsafe/],
  ["{{ a.k if true else b }}", "a: {k: 1, j: '{{ b }}'}\nb: '{{ lookup() }}'", "1"],
  ["{{ a }}", "a: 'x{{ b }}'\nb: '%h'", "x%h"],
  ["{{ v0 }}", `${doublings}v40: x`, /^refused 2: in v\d+ .*256 KiB/],
]) {
  check("j2", body, given, expected);
}

test("a value sees later files and --set, also for a declared parameter", async () => {
  const matter = '{#---\nsummary = ""\nparameters.a = { type = "string", meaning = "" }\n---#}\n';
  const files = [file("1.yml", "a: '{{ b }}{{ c }}{{ 1 if d }}'\nb: 1"), file("2.toml", "b = 2")];
  for (const start of ["", matter]) {
    const template = file("a.service.j2", `${start}${head}{{ a }}\n`);
    const { text, warnings } = await renderArgument(template, ["c={{b}}", "d=no"], files);
    assert.equal([text, warnings], [`${head}2{{b}}\n`, []]);
    assert.match(await renderArgument(template, [], files).catch(describeError), "c has no value");
  }
});

test("a drop-in is refused as such", async () => {
  assert.match(
    await renderArgument(file("a.conf.j2", "[Unit]\n"), []).catch(describeError),
    "drop-ins cannot",
  );
});

test("the first line of a .j2 file can set its options", async () => {
  const text = "#jinja2: lstrip_blocks: True\n[Unit]\n  {% if 1 %}\nA=1\n  {%+ endif %}B=2\n";
  assert.is((await renderArgument(file("a.service.j2", text), [])).text, "[Unit]\nA=1\n  B=2\n");
});

test("a mount is named after its Where=", async () => {
  const template = file("a.mount.njk", "[Mount]\nWhat=tmpfs\nWhere={{ where }}\n");
  assert.is((await renderArgument(template, ["where=/mnt/a-b/"])).name, "mnt-a\\x2db.mount");
});

test.run();
