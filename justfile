# The door to everything. `npx just` lists what there is.
default:
    @just --list --unsorted

# Bundle the two programs into dist/, with their manual pages
build:
    @node src/build/bundle.mjs
    @node --import tsx src/manual/main.ts dist/man

# Debian packages and plain archives, with a Node of their own, in packages/: [amd64|arm64 ...]
package *ARGS: build
    @sh src/build/package.sh {{ARGS}}

# Format, lint, types
check:
    npx biome check .
    npx tsc --noEmit
    npx tsc --noEmit -p src/page

# Checks and the tests that any user can run; or only the test files whose paths contain a FILTER
[no-exit-message]
test *FILTER: build
    @node --import tsx test/run.ts {{FILTER}}

# The second tier (root, installs packages): every feature on real machines, the demo, mutants, conformance
[no-exit-message]
ci: build
    @node --import tsx test/run.ts --tier ci

# The third tier (root, installs packages): the remaining rig tests, stories, attacks, chaos, fresh seeds, fuzzing
[no-exit-message]
test-all: build
    @node --import tsx test/run.ts --tier all

# Install the Debian packages that tests need on this host, and build the machines' images
test-setup:
    @node --import tsx test/runner/setup.ts

# The story on real machines, from nothing: redis loses its machine and keeps its data
demo *ARGS: build
    @node --import tsx test/tools/demo/demo.ts {{ARGS}}

# A story on real machines, from nothing: 000|001|002|003|004|005|all; 000 --uml|drbd
story *ARGS: build
    @node --import tsx test/tools/story/main.ts {{ARGS}}

# Real systemd machines on this host: up [N], boot, kill, partition, heal, ssh, ..., down
[positional-arguments]
rig *ARGS:
    @node --import tsx test/tools/rig/cli.ts "$@"

# Simulate a whole cluster under faults: [--seeds N] [--from S] [--seed S] [--minutes M] [--jobs J] [--scene NAME | --scenes] [--mutant NAME | --mutants [--search]]
sim *ARGS:
    @node --import tsx test/tools/sim/main.ts {{ARGS}}

# Give every parser of what others write inputs that are nearly right: [--inputs N] [--seed S]
fuzz *ARGS:
    @node --expose-gc --import tsx test/tools/fuzz/main.ts {{ARGS}}

# Random faults on real machines, and what they broke: [--rounds N] [--seed S] [--fault NAME] [--pairs] [--devices] [--json]
chaos *ARGS: build
    @node --import tsx test/tools/chaos/main.ts {{ARGS}}

# A careless operator on real machines, judged by clients: [--steps N] [--seed S] [--help]
soak *ARGS: build
    @node --import tsx test/tools/soak/main.ts {{ARGS}}

# fleet's transcripts on a real cluster, through the client and the API: [--list] [--until NN] [--update] [--keep]
conformance *ARGS: build
    @node --import tsx test/tools/conformance/main.ts {{ARGS}}

# Measure: [NAME] [--runs N] [--machines N] [--json] [--parts]
bench *ARGS: build
    @node --import tsx test/tools/bench/main.ts {{ARGS}}

# Attack the lease on real machines, and print how long what is left: [--runs N] [NAME...]
attacks *ARGS:
    @node --import tsx test/tools/attacks/attacks.ts {{ARGS}}
