# List the recipes. Recipes with arguments also accept --help.
default:
    @just --list --unsorted

# Bundle the two programs into dist/, with their manual pages
build:
    @node src/build/bundle.mjs
    @node src/manual/main.ts dist/man

# Build Debian packages and archives that include Node
package *ARGS: build
    @sh src/build/package.sh {{ARGS}}

# Regenerate the reference pages in docs/ from the help, the option tables and the templates
docs:
    @node src/manual/write-reference.ts

# Check formatting, lint and types
check:
    npx biome check .
    npx tsc --noEmit
    npx tsc --noEmit -p src/core
    npx tsc --noEmit -p src/page

# Run the checks and the tests that need no root, or the test files that match a FILTER
[no-exit-message]
[positional-arguments]
test *FILTER: build
    @node test/run.ts "$@"

# The second tier (root, installs packages): the main features on real machines, the demo, conformance
[no-exit-message]
[positional-arguments]
ci *ARGS: build
    @node test/run.ts --tier ci "$@"

# The third tier (root, installs packages): the remaining rig tests, stories, attacks, chaos, mutants, fresh seeds, fuzzing
[no-exit-message]
[positional-arguments]
test-all *ARGS: build
    @node test/run.ts --tier all "$@"

# Install the Debian packages that tests need on this host, and build the machines' images
test-setup:
    @node test/runner/setup.ts

# Start Redis on three machines, and cut the power of its machine; without root they are simulated
[no-exit-message]
demo *ARGS: build
    @node test/tools/demo/demo.ts {{ARGS}}

# Set up an example service on new machines, and fail it over
story *ARGS: build
    @node test/tools/story/main.ts {{ARGS}}

# Manage systemd machines on this host by hand
[positional-arguments]
rig *ARGS:
    @node test/tools/rig/cli.ts "$@"

# Simulate a whole cluster under faults
sim *ARGS:
    @node test/tools/sim/main.ts {{ARGS}}

# Check the model of the lease with Spin, and that it detects each broken rule
model *ARGS:
    @node test/tools/model/main.ts {{ARGS}}

# Feed mutated inputs to every parser
fuzz *ARGS:
    @node --expose-gc test/tools/fuzz/main.ts {{ARGS}}

# Inject random faults into a cluster under load
chaos *ARGS: build
    @node test/tools/chaos/main.ts {{ARGS}}

# Play a careless operator, and judge the result by clients
soak *ARGS: build
    @node test/tools/soak/main.ts {{ARGS}}

# Live with generated services, and look for lost writes and needless waits
[no-exit-message]
life *ARGS: build
    @node test/tools/life/main.ts {{ARGS}}

# Inject random faults into a synchronous volume, and look for lost writes
sync-faults *ARGS: build
    @node test/tools/sync-faults/main.ts {{ARGS}}

# Replay fleet's transcripts on a cluster
conformance *ARGS: build
    @node test/tools/conformance/main.ts {{ARGS}}

# Compare Flotilla with plain systemd on one machine
[no-exit-message]
[positional-arguments]
oracle *ARGS: build
    @node test/tools/oracle/main.ts "$@"

# Compare the working tree with the latest release on three machines
[no-exit-message]
[positional-arguments]
oracle-releases *ARGS: build
    @node test/tools/oracle/releases/main.ts "$@"

# Compare Flotilla with Docker Compose on one or three machines
[no-exit-message]
[positional-arguments]
oracle-compose *ARGS: build
    @node test/tools/oracle/compose/main.ts "$@"

# Convert the Compose project in each subdirectory, and check it with Docker Compose and Podman's generator
compose *ARGS:
    @node test/tools/compose/main.ts {{ARGS}}

# Run benchmarks
bench *ARGS: build
    @node test/tools/bench/main.ts {{ARGS}}

# Attack the fence, and print how long exclusive units outlive their lease
[positional-arguments]
attacks *ARGS:
    @node test/tools/attacks/attacks.ts "$@"
