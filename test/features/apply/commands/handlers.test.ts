import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { handledUnit } from "../../../../src/features/apply/commands/handlers.ts";
import { catalogOf } from "../../../../src/features/apply/commands/succession.ts";

const daemon = (unit = "", more = "") => `[Unit]\n${unit}\n[Service]\nExecStart=/bin/true\n${more}`;
const job = (unit = "", more = "") => daemon(unit, `Type=oneshot\n${more}`);
const beside = (name: string) => `[X-Fleet]\nMachineOf=${name}.service\n`;
const installed = "[Install]\nWantedBy=multi-user.target\n";
const timer = { "a.timer": "[Timer]\nOnCalendar=weekly\n" };

// Each case is about x.service.
const applications = {
  "a cold backup": { ...timer, a: job("Conflicts=x.service\nOnFailure=x.service"), x: daemon() },
  "a backup without Type=": { ...timer, a: daemon("OnFailure=x.service", beside("x")), x: daemon() },
  "a backup in two jobs": {
    ...timer,
    a: job("OnSuccess=b.service"),
    b: job("OnSuccess=x.service"),
    x: daemon(),
  },
  "a setup job": { a: job("OnSuccess=x.service"), x: daemon("", beside("a")) },
  "a setup job that stays active": { a: job("OnSuccess=x.service", "RemainAfterExit=yes\n"), x: daemon() },
  "a setup script": { a: daemon("OnSuccess=x.service", beside("x")), x: daemon() },
  "a job, if it has WantedBy=": { a: job("OnFailure=x.service"), x: daemon("", installed) },
  "its own handler": { a: job("OnSuccess=x.service"), x: daemon("OnFailure=a.service") },
};

const handlers = {
  "a job after a job": { a: job("OnSuccess=x.service"), x: job("", installed) },
  "an alert without Type=": { ...timer, a: job("OnFailure=x.service"), x: daemon() },
  "a report without Type=": { ...timer, a: job("OnSuccess=x.service"), x: daemon("", beside("a")) },
  "a maintenance page": { a: daemon("OnFailure=x.service\nConflicts=x.service"), x: daemon("", installed) },
  "the page of a service that a script starts and stops": {
    a: job("OnFailure=x.service\nConflicts=x.service", "RemainAfterExit=yes\nExecStop=/bin/true\n"),
    x: daemon("", installed),
  },
  "a page that a handler prepares": {
    b: daemon("OnFailure=a.service"),
    a: job("OnSuccess=x.service"),
    x: daemon(),
  },
};

function handledIn(texts: Record<string, string>): string | undefined {
  const units = Object.entries(texts).map(([name, text]) =>
    parseUnit(name.includes(".") ? name : `${name}.service`, text),
  );

  return handledUnit(catalogOf(units), "x.service");
}

for (const [name, texts] of Object.entries(applications)) {
  test(`a service is no handler of ${name}`, () => assert.is(handledIn(texts), undefined));
}

for (const [name, texts] of Object.entries(handlers)) {
  test(`${name} is a handler`, () => assert.is(handledIn(texts), "a.service"));
}

test.run();
