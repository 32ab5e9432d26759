import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseCommandLine } from "../command-line.ts";

const { positionals, values } = parseCommandLine(
  `usage: just model [lease|fence|replicas] [--epochs N]
Checks the models of the lease, the fence and replica sets with Spin: first every reachable state, then that each mutant violates a
property that it should. Needs the packages spin and gcc.
  --epochs N  number of epochs in the model of replica sets (default: 3; 4 needs 1.2 GB)`,
  { allowPositionals: true, options: { epochs: { type: "string", default: "3" } } },
);

interface Model {
  /** Each property, as the verifier prints its assertion. */
  readonly properties: Readonly<Record<string, RegExp>>;
  /** The properties of which the mutant must violate one. */
  readonly expected: (mutant: string) => readonly string[];
  /** For each variant of the model, in the order of their numbers: the mutants that are checked in it. */
  readonly variants: readonly RegExp[];
}

const models: Readonly<Record<string, Model>> = {
  lease: {
    properties: { two_writers: /running/, fenced_early: /promised/, failover_in_maintenance: /maintenance/ },
    expected: (mutant) => [
      mutant === "failover_in_maintenance"
        ? mutant
        : mutant.endsWith("_not_sent")
          ? "fenced_early"
          : "two_writers",
    ],
    variants: [/^(?!endless_)/, /^endless_/],
  },
  fence: {
    properties: { two_writers: /released/, needless_reboot: /provenHarmless/ },
    expected: (mutant) => [mutant.startsWith("needless_") ? "needless_reboot" : "two_writers"],
    variants: [/^/],
  },
  replicas: {
    properties: { two_writers: /two_writers/, lost_acks: /lost_acks/ },
    expected: () => ["two_writers", "lost_acks"],
    variants: [/^(?!timeline_|reverted_)/, /^timeline_/, /^reverted_/],
  },
};

const directory = mkdtempSync(join(tmpdir(), "flotilla-model-"));

const run = (program: string, args: string[], env = {}) =>
  execFileSync(program, args, { cwd: directory, encoding: "utf8", env: { ...process.env, ...env } });

function verify(
  { properties }: Model,
  variant: number,
  mutant: number,
): { violated: string | undefined; states: number } {
  const output = run("./pan", ["-m5000000", "-w24", "-n"], {
    VARIANT: String(variant),
    MUTANT: String(mutant),
  });

  const states = Number(/(\d+) states, stored/.exec(output)?.[1]);
  if (/errors: 0$/m.test(output) && !/too small|not completed/.test(output)) {
    return { violated: undefined, states };
  }

  const assertion = /assertion violated (.*)/.exec(output)?.[1];
  const property = Object.entries(properties).find(([, pattern]) => pattern.test(assertion ?? ""));
  if (!property) throw new Error(`the verifier did not finish:\n${output}`);

  return { violated: property[0], states };
}

function check(name: string): boolean {
  const model = models[name];
  if (!model) throw new Error(`no such model: ${name}`);

  const file = fileURLToPath(new URL(`${name}.pml`, import.meta.url));

  // Spin numbers the names of an mtype from the last one to the first.
  const mutants = /^mtype = \{([^}]*)\}/m.exec(readFileSync(file, "utf8"))![1]!.match(/\w+/g)!.reverse();
  run("spin", [`-DEPOCHS=${values.epochs}`, "-a", file]);
  run("gcc", ["-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-o", "pan", "pan.c"]);

  const results = model.variants.map((_, variant) => verify(model, variant, 0));
  const violated = results.find((result) => result.violated)?.violated;
  const states = results.reduce((sum, result) => sum + result.states, 0);

  const missed = mutants.filter((mutant, index) => {
    const variant = model.variants.findIndex((pattern) => pattern.test(mutant));
    const found = verify(model, variant, index + 1).violated;
    console.log(`${mutant}: ${found ?? "not caught"}`);
    return !model.expected(mutant).includes(found ?? "");
  });

  console.log(
    `model ${name}: states=${states} violated=${violated ?? "none"} mutants=${mutants.length} not_caught=${missed.length} ${missed.join(" ")}`.trimEnd(),
  );
  return violated === undefined && missed.length === 0;
}

try {
  const results = (positionals.length > 0 ? positionals : Object.keys(models)).map(check);
  process.exitCode = results.includes(false) ? 1 : 0;
} finally {
  rmSync(directory, { recursive: true });
}
