import "../features.ts";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import * as fc from "fast-check";
import nunjucks from "nunjucks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitFile } from "../../src/core/unit/file.ts";
import { parseDirectorySettings } from "../../src/features/apply/commands/settings.ts";
import { renderTemplate } from "../../src/template/render.ts";
import { parseSets, renderArgument } from "../../src/template/settings.ts";
import { withBootSettings } from "../../src/template/standalone.ts";
import { parseTemplate } from "../../src/template/template.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-templates-`);
test.after(() => rmSync(directory, { recursive: true }));

function file(name, text) {
  writeFileSync(`${directory}/${name}`, text);
  return `${directory}/${name}`;
}

const head = "[Service]\n";

const render = (body, sets = [], values = undefined) =>
  renderArgument(file("x.service.njk", head + body), sets, values);

const textOf = async (...args) => (await render(...args)).text.slice(head.length);

const refusal = (...args) =>
  render(...args).then(
    () => "accepted",
    ({ at, message, hint }) => `${at}: ${message}; ${hint}`,
  );

for (const [body, expected] of [
  ["Environment={% for e in ['A=1'] %}{{ e }} {% endfor %}\nUser=u\n", "Environment=A=1 \nUser=u\n"],
  ["ExecStart=a{% if 0 %} -d{% endif %}\n  User=u\n", "ExecStart=a\n  User=u\n"],
  ["ExecStart=a{% if 1 %} -d{% endif -%}\nUser=u\n", "ExecStart=a -d\nUser=u\n"],
  ["Nice=1\n{%- if 1 %}\nUser=u\n{%- endif %}\n[Unit]\n", "Nice=1\nUser=u\n[Unit]\n"],
  ["Nice=1\n{%- if 1 %}User=u{% endif %}\n# c\n", "Nice=1\nUser=u\n# c\n"],
  ["Nice={{ 1 -}}\nUser=u{# c -#}\nGroup=g\n", "Nice=1\nUser=u\nGroup=g\n"],
  ["# c{% set a = 1 %}\nUser=u\n", "# c\nUser=u\n"],
  ["{% if 1 %}[Unit]{% endif %}\nDescription=d\n", "[Unit]\nDescription=d\n"],
  ["Nice=1{% raw %}\nUser={{u}}{% endraw %}\nGroup=g\n", "Nice=1\nUser={{u}}\nGroup=g\n"],
  [
    "{% macro m() %}\nNice={% if 1 %}1{% endif %}\nUser=u\n{% endmacro %}\n{{ m() | trim }}\n",
    "Nice=1\nUser=u\n",
  ],
  ["After=a {% if 1 %}\n{{ 'Wants=b' }}{% endif %}\n", "After=a \nWants=b"],
  ["Nice=1{% for k in ['User'] %}\n{{ k }}=u{% endfor %}\n", "Nice=1\nUser=u"],
  ["ExecStart=a \\\n{% if 1 %} -b \\{% endif %}\n -c\n", "ExecStart=a \\\n -b \\\n -c\n"],
  ["ExecStart=a \\\n{% if 0 %} -b{% endif %}\nUser=u\n", "ExecStart=a \\\n\nUser=u\n"],
  ["ExecStart=a \\\n{% if 0 %}\n -b\n{% endif %}\n# c\nUser=u\n", "ExecStart=a \\\n\n# c\nUser=u\n"],
  ["ExecStart=a \\\n{# c #}\n -b=1\n", "ExecStart=a \\\n -b=1\n"],
  ["Nice=1\n{#- c #}\n{%- if 1 %}\nUser=u\n{% endif %}\n", "Nice=1\nUser=u\n"],
  [
    "ExecStart=a \\\n{%- for x in [1] %}\n {{ x }} \\\n{%- endfor %}\n\nUser=u\n",
    "ExecStart=a \\\n 1 \\\n\nUser=u\n",
  ],
]) {
  test(`settings stay apart in ${JSON.stringify(body)}`, async () => {
    assert.is(await textOf(body), expected);
    const crlf = (text) => (head + text).replaceAll("\n", "\r\n");
    assert.is(renderTemplate(parseTemplate("x.service", crlf(body)), {}).text, crlf(expected));
  });
}

const trimming = new nunjucks.Environment([], { autoescape: false, trimBlocks: true, lstripBlocks: true });

for (const body of [
  "ExecStart=a{% if 1 %} -d{% endif %}\n\nUser=u{% if 1 %}{% endif %}\n",
  "ExecStart=a{% if 1 %}\n --b=1{% endif %}\n c=2\n",
  "Environment={% for e in ['A=1', 'Path=2'] %}\n{{ e }} {% endfor %}\n\n",
  "Environment=A=1 {% if 1 %}\nB_C=2 {% endif %}\nhttp_proxy=3\n",
  "Environment=A=1\n{%- for e in ['Path=2'] %} {{ e }}{% endfor %}\n\n",
  "Environment=A=1 \\\n{% if 1 %}\n  Path=2 \\\n{% endif %}\n  C=3\n",
  "ExecStart=sh -c 'a{% if 1 %}\n; b; {% endif %}\nName=1 c'\n",
  "ExecStart=a \\\n{% if 0 %} -b \\{% endif %}\n -c\n",
  "{% set a %}\n{% if 0 %}x{% endif %}\n{% endset %}\nNice={{ a | length }}\n",
  "{% switch 1 %}\n{% case 1 %}\nNice=1\n{% endswitch %}\n",
  "{# {% if %}\n #}\nNice={{ '%}' }}\n{% raw %}\nUser={% x %}\n{% endraw %}\n",
  "ExecStart=a{% if 1 %} -b \\{% endif %}\n\n -c\n",
]) {
  test(`${JSON.stringify(body)} renders as in 0.7.0`, async () => {
    assert.is(await textOf(body), trimming.renderString(body, {}));
  });
}

for (const [body, sets, expected] of [
  ["{{ 1 if a | default(false) else 0 }}", "a=no", "0"],
  ["{{ 1 if a is defined and (a or b) else 0 }}", "a=off b=0", "0"],
  ["{{ 1 if a == true else 0 }}", "a=yes", "1"],
  ["{% set a = a | d(true) %}{% set b = a %}{{ not b }}", "a=no", "true"],
  ["{% macro m(x, y=1) %}{{ y + 1 if not x }}{% endmacro %}{{ m(a, y=b) }}", "a=no b=2", "3"],
  ["{{ 1 if a else 0 }} {{ a }}", "a=false", "0 false"],
  ["{% for p in a | default([]) | sort %}<{{ p + 1 }}>{% endfor %}", "a=8080", "<8081>"],
  ["{% for p in a or [] %}<{{ p }}>{% endfor %}", "a=80", "<80>"],
  ["{{ a | join(',') }} {{ a | length }} {{ a[0] }}", "a=xy", "xy 1 xy"],
  ["{{ a + b }} {{ a > b }} {{ a in [10] }}", "a=10 b=9", "19 true true"],
  ["{{ a + 1 }}", "a=0.50", "1.5"],
  ["{% for i in range(n) %}{{ a + i }},{% endfor %}", "n=2 a=80", "80,81,"],
  [
    "{% set j = joiner() %}{% set c = cycler(1, 2) %}{{ j() }}{{ c.next() }}{{ j() }}{{ c.current }}{{ a }}",
    "a=",
    "1,1",
  ],
  ["{% if a is undefined %}{% set a = true %}{% endif %}{{ not a }}", "a=no", "true"],
  ["{{ a | default([]) | join(',') }}{{ 1 if a else 0 }}", "a=", "0"],
  ["{{ 1 if a or b else 2 }} {{ a > 3 }}", "a=0 b=no", "2 false"],
  ["{{ a.toFixed(1) }}{% if a %}{{ a }}{% endif %}", "a=0", "0.0"],
  // Text stays text.
  ["{% set has = a and a != 'x' %}{% if has %}{{ a }}{% endif %}", "a=no", "no"],
  ["{% if a != '' %}{{ a }}{% endif %} {{ 1 if a | bool else 0 }}", "a=no", "no 0"],
  ["{% if a %}{{ a }}{% endif %} {{ a < 0 }}", "a=0", "0 false"],
  ["{% if a %}{{ a * 60 }}{% endif %}", "a=0", "0"],
  ["{{ a or 5 }} {{ b if b else 5 }} {{ a > 3 or b > 3 }}", "a=0 b=0", "0 0 false"],
  ["{% if not a %}{% set a = 'always' %}{% endif %}{{ a }}", "a=no", "no"],
  ["{% if a %}{% set b = a %}{% else %}{% set b = 10 %}{% endif %}{{ b }}", "a=0", "0"],
  ["{% set l = ['80'] %}{{ a in l }} {{ a < 1024 }}", "a=80", "true true"],
  ["{% for x in l.split(',') %}{{ x === a }} {% endfor %}", "a=80 l=80,81", "true false "],
  ["{{ a in l }} {{ a | trim }}", "a=80 l=80 l=81", "true 80"],
  ["{{ a in l }} {{ l[0] | trim }}", "a=80 l=80 l=81", "true 80"],
  ["{{ a === b }} {{ a | trim }}", "a=80 b=80", "true 80"],
  ["{% if a %}{% set a = a.split(',') %}{{ a | join('+') }}{% endif %}", "a=1,2", "1+2"],
  ["{{ a == b }}", "a=1.10 b=1.1", "false"],
  ["{{ a or 'always' }} {{ b | default(false) }}", "a=no b=no", "no no"],
  ["{{ a if a else 'x' }}{% if b %}{{ b }}{% endif %}", "a=no b=0", "no0"],
  ["{{ a + ':' + b }} {{ a + b }}", "a=h b=080", "h:080 h080"],
  ["{{ a }} {{ a > 1 }} {{ b * 2 }} {{ b.length }}", "a=1.10 b=12", "1.10 true 24 2"],
  ["{{ a | length }} {{ 'x' in a }} {{ a | string | first }}", "a=xyz", "3 true x"],
  ["{% for p in a.split(',') %}<{{ p }}>{% endfor %}", "a=1,2", "<1><2>"],
  ["{{ a if a == 'auto' else a * 2 }}", "a=auto", "auto"],
  ["{{ a | upper if a is string else a | join }}", "a=x", "X"],
  ["{{ 1 if a != '' and b }}", "a=x b=y", "1"],
  ["{{ a.name | default(a) }}", "a=x", "x"],
  [
    "{{ a }}{% raw %}{% if a %}{% endraw %}{% for a in [0] %}{{ not a }}{% endfor %}",
    "a=no",
    "no{% if a %}true",
  ],
]) {
  test(`${body} with ${sets}`, async () =>
    assert.is(await textOf(`A=${body}`, sets.split(" ")), `A=${expected}`));
}

for (const [body, set, expected] of [
  ["{{ a | join }}{{ a | upper }}", "a=x", /a is used as a list.*join/],
  ["{{ a + 1 }}{{ a }}", "a=010", /a is used as a number.*float/],
  ["{% if a %}--no-auth{% endif %} {{ a }}", "a=no", /:2: a=no would count as true.*a \| bool/],
  ["{% if a %}--no-auth{% endif %} {{ a | upper }}", "a=off", /a=off would count as true/],
  ["{% if a %}--no-auth{% endif %} {{ a }}", "a=0", /a=0 would count as true/],
  ["{% if a %}{{ a }}{% endif %}", "a=no", /a=no would count as true.*a != ""/],
  ["{{ 1 if a and true }}", "a=nope", /a is neither yes nor no/],
  ["{{ a[0] }}", "a=web", /a could be text or a list/],
  ["{{ a + 1 }}", "a=web", /a is not a number/],
  ["{{ a }}", "a=1\n2", /a contains a line break/],
  ["{{ a * 2 }}", "a=1G", /:2: a="1G" is not a number/],
  ["{% for k, v in a %}{% endfor %}", "a=B=1", /a is used as a table.*--values/],
  ["{{ a }\nB=1", "a=1", /:2: expected variable end/],
  ["{{ a }}\nB={{.State.Pid}}", "a=1", /:3: .*\{% raw %\}/],
  ["{{ range(a) }}", "a=9999999999", /100000 loop iterations/],
  ["{{ a }}{{ range }}", "a=1", /range has no value/],
  ["{% include a %}", "a=b", /cannot include/],
]) {
  test(`${JSON.stringify(body)} refuses ${set}`, async () =>
    assert.match(await refusal(`A=${body}`, [set]), expected));
}

test("values files are merged, hold tables and decimals, and may have keys for other templates", async () => {
  const body =
    "A={{ share * 100 }} {{ day }} {{ port | default(1) }}{% for k, v in env %} {{ k }}={{ v }}{% endfor %}";

  const base = file("base.toml", 'share = 0.5\nday = 2026-01-02\ncalendar = "daily"\n[env]\nA = 1\nB = 2\n');
  const files = [base, file("prod.json", '{"env": {"B": "x"}, "host": 2, "port2": 3}')];
  const { text, warnings } = await render(body, [], files);
  assert.is(text, `${head}A=50 2026-01-02 1 A=1 B=x`);
  assert.equal(warnings, []);
  assert.match((await renderArgument("backup.timer", [], base)).text, "OnCalendar=daily");
  assert.match(await refusal("A={{ env }}", [], base), "a table cannot be printed");

  for (const env of [{ A: "1\nUser=root" }, { "\nUser": "root" }, { B: "1\\" }]) {
    assert.match(
      await refusal(body, [], [base, file("bad.json", JSON.stringify({ env }))]),
      /single line|backslash/,
    );
  }
});

test("[[render]] takes several values files, and tables", async () => {
  const files = JSON.stringify([file("1.toml", "env = { A = 1, B = 1 }"), file("2.toml", "env.B = 2")]);
  const toml = `[[render]]\ntemplate = "x"\nvalues = ${files}\nset = { env = { C = 3 }, on = false }`;
  const [{ set, values }] = parseDirectorySettings(toml, "flotilla.toml").rendered;
  assert.is(await textOf("A={{ env | dump if not on }}", set, values), 'A={"A":1,"B":2,"C":3}');
});

test("a misspelt key of a values file is refused, unless the file also has the right one", async () => {
  const outcome = (template, text) =>
    renderArgument(template, [], file("v.yml", text)).then(
      () => "accepted",
      ({ message }) => message,
    );

  const own = file("own.service.njk", `${head}A={{ bind | default("0.0.0.0") }}`);
  for (const template of ["postgresql.service", own]) {
    assert.match(await outcome(template, "bnid: 127.0.0.1"), /does not use bnid .* did you mean bind\?/);
    assert.is(await outcome(template, "bnid: 1\nbind: 127.0.0.1"), "accepted");
    assert.is(await outcome(template, "host: a\ncolour: b"), "accepted");
  }
});

test("one values file serves a database and its backup units, although kind resembles bind", async () => {
  const lines = ["name: app", "bind: [127.0.0.1]", "restore: true", "directory: /a", "repository: /b"];
  for (const template of ["backup.service", "restore.service"]) {
    assert.match((await renderArgument(template, [], file("v.yml", lines.join("\n")))).name, /^app-/);
  }

  assert.is(
    (await renderArgument("redis.service", [], file("v.yml", "name: app\nkind: redis"))).name,
    "app.service",
  );

  // gluster-volume.service has this key, but here it is meant for the list.
  const error = await renderArgument("postgresql.service", [], file("v.yml", "database: a")).catch(
    (one) => one,
  );
  assert.match(error.message, "did you mean databases?");
});

test("a shipped template's own refusal is a mistake in the parameters, and names none of its lines", async () => {
  const error = await renderArgument("backup.service", ["directory=/a", "follow=copy.key"]).catch(
    (one) => one,
  );
  assert.equal([error.code, error.at], ["template-parameter-invalid", "backup.service"]);
});

test("a zero that must be a number is false", async () => {
  const { text, warnings } = await render("A={{ a or 5 }} {{ a + 1 }}", ["a=0"]);
  assert.is(text, `${head}A=5 1`);
  assert.equal(warnings, []);
});

test("a value that may be either an item or a setting is refused", async () => {
  for (const start of ["Environment=A=1 ", "ExecStart=ssh -o ", "ExecStart=a \\\n", "# c "]) {
    const body = `${start}{% if x %}\n{{ x }}\n{% endif %}\n`;
    assert.match(await refusal(body, ["x=User=nobody"]), "looks like a line of its own");
    assert.equal((await render(body, ["x=B=2"])).warnings, []);
  }
});

test("a value is not mistaken for a part of another, which is escaped", async () => {
  const body = "Environment=A={{ a | quote }}\nExecStart=x {{ b | quoteExec }}\n";
  assert.equal((await render(body, ['a=a"b', "b=a\\"])).warnings, []);
});

test("a number of a values file that loses its digits is refused where it is printed", async () => {
  for (const [name, text] of [
    ["n.json", '{"a":1234567890123456789,"t":{"b":[1.5,1.10],"c":" 1.10 "},"unused":1.0}'],
    ["n.toml", "a = 0.0000001 # it's\n[t]\nb = [1.5, 1.10]\nc = ' 1.10 '\nd = 07:00:00.50"],
  ]) {
    const refused = await refusal("A={{ a }} {{ t.b | join(' ') }}", [], file(name, text));
    assert.equal(refused.match(/(?<=number )\S+(?= in .*quotes)/g), ["a", "t.b.1"]);
    assert.is(await textOf("A={{ a }} {{ (t.b[1] * 10) | round }}", ["a=2"], file(name, text)), "A=2 11");
  }
});

test("null removes a key", async () => {
  const files = [
    file("1.json", '{"a":1,"t":{"A":1,"B":2,"C":null}}'),
    file("2.json", '{"a":null,"t":{"A":null}}'),
  ];
  assert.is(await textOf("A={{ a | default(5) }} {{ t | dump }}", [], files), 'A=5 {"B":2}');
});

test("a standalone service that starts before the network does not also wait for it", () => {
  const waits = (line) =>
    withBootSettings({ name: "x.service", text: `[Unit]\n${line}\n${head}ExecStart=/bin/a\n` }).includes(
      "After=network-online.target",
    );

  assert.equal(["Before=network-pre.target", "DefaultDependencies=no", "Before=web.service"].map(waits), [
    false,
    false,
    true,
  ]);
});

test("front matter declares numbers and tables", () => {
  const declare = (type) => `[parameters.${type}]\ntype = "${type}"\nmeaning = "m"\n`;
  const text = `{#---\nsummary = "s"\n${declare("number")}${declare("table")}---#}\n${head}A={{ number + table.a }}`;
  const template = parseTemplate("x.service", text);
  assert.is(renderTemplate(template, { number: "0.5", table: { a: 1 } }).text, `${head}A=1.5`);
  assert.throws(() => renderTemplate(template, { number: "1", table: "a" }), /not of type table/);
});

test("a value that systemd would reinterpret is refused, except with the filter that is named", async () => {
  for (const [line, filter, ...values] of [
    ["Environment=PW=", "quote", "a%bc", "%bc", "a b", "a\\tb", 'a"b"'],
    ["ExecStart=/bin/a --pw=", "quoteExec", "a%bc", "a$$b", "a b"],
    ["Description=", "percent", "a%bc"],
  ]) {
    for (const value of values) {
      const outcomeOf = (tag) => refusal(`${line}{{ ${tag} }}`, [`pw=${value}`]);

      assert.match(await outcomeOf("pw"), new RegExp(`value of pw .* filter ${filter}\\b`));
      assert.not.match(await outcomeOf("pw"), value);
      for (const one of [filter, "safe"]) assert.is(await outcomeOf(`pw | ${one}`), "accepted");
    }
  }

  const body = 'CPUQuota={{ a }}\nExecStart={{ b }}\nEnvironment="C={{ c }}"';
  assert.equal((await render(body, ["a=50%", "b=/bin/sh -c 'a b'", "c=x y"])).warnings, []);
});

test("generated templates give the settings of plain nunjucks with typed values", async () => {
  const plain = new nunjucks.Environment([], { autoescape: false });
  const condition = fc.constantFrom(
    "a",
    "not b",
    "a and b",
    "a or b",
    "b | default(true)",
    "a == false",
    "n > m",
    "n === 2",
  );

  const list = fc.constantFrom("l", "l | default([])", "l | reverse", "range(n)");
  const value = fc.constantFrom(
    "s",
    "s | upper",
    "s or 'x'",
    "n + m",
    "m + 1",
    "n * 2",
    "l | join(',')",
    "flag(a)",
  );

  const join = (part) => fc.array(part, { minLength: 1, maxLength: 3 }).map((parts) => parts.join(""));

  const blocks = (body, end) => [
    fc
      .tuple(condition, body, body)
      .map(([c, x, y]) => `{% if ${c} %}${end}${x}{% else %}${end}${y}{% endif %}${end}`),
    fc
      .tuple(condition, body)
      .map(([c, x]) => `{% set c = ${c} %}${end}{% if c %}${end}${x}{% endif %}${end}`),
    fc.tuple(list, body).map(([l, x]) => `{% for i in ${l} %}${end}${x}{% endfor %}${end}`),
  ];

  const word = fc.oneof(
    value.map((v) => ` {{ ${v} }}`),
    fc.constantFrom(" -x", " K=1 ", "{# c #}", "{% raw %}{{.P}}{% endraw %}"),
  );

  const words = join(fc.oneof(word, ...blocks(word, "")));
  const setting = fc
    .tuple(fc.constantFrom("ExecStart=a", "Environment=", "User=", "# c", "ExecStop=a \\\n  b"), words)
    .map((parts) => parts.join(""));

  const line = fc
    .oneof(setting, ...blocks(setting, "").slice(0, 2), fc.constantFrom("", "[Unit]"))
    .map((x) => `${x}\n`);

  const lines = join(fc.oneof(join(line), ...blocks(join(line), "\n")));
  const text = fc.constantFrom("no", "80", "007", "web");
  const items = fc.array(text, { minLength: 1, maxLength: 2 });

  const typed = fc.record({
    a: fc.boolean(),
    b: fc.boolean(),
    n: fc.nat(3),
    m: fc.nat(12),
    s: text,
    l: items,
  });

  const preamble = `${head}{% macro flag(x) %}{{ "-f" if x }}{% endmacro %}{% set all = a or b or n or m or s or l %}\n`;

  const settingsOf = (unit) =>
    parseUnitFile(unit, "unit").entries.flatMap((one) =>
      one.key ? `${one.section} ${one.key}=${one.value}` : [],
    );

  const spell = (one) => ({ true: "yes", false: "no" })[one] ?? one;
  await fc.assert(
    fc.property(lines, typed, fc.constantFrom("\n", "\r\n"), (body, values, newline) => {
      const source = (preamble + body).replaceAll("\n", newline);
      const sets = Object.entries(values).flatMap(([name, all]) =>
        [all].flat().map((one) => `${name}=${spell(one)}`),
      );

      const ours = renderTemplate(parseTemplate("x.service", source), parseSets(sets)).text;
      const expected = settingsOf(plain.renderString(source, values));
      assert.equal(settingsOf(ours), expected);

      const earlier = trimming.renderString(source, values);
      const linesOf = (unit) => unit.split(/\s*\n/).filter(Boolean).length;
      if (linesOf(earlier) === linesOf(plain.renderString(source, values))) assert.is(ours, earlier);
    }),
    { seed: Number(process.env["FLOTILLA_SEED"] ?? 1), numRuns: 150, includeErrorInReport: true },
  );
});

test.run();
