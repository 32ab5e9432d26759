import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { createArtifacts } from "../../../src/features/artifacts/controller/hooks.ts";
import { useOf } from "../../../src/features/artifacts/decisions/delivery.ts";
import { deliverArtifacts } from "../../../src/features/artifacts/requests.ts";
import { withPin } from "../../../src/features/containers/decisions/pin.ts";
import { resolveImage } from "../../../src/features/containers/requests/image.ts";
import { judgeStart, questionsFor, startCheckOf } from "../../../src/features/readiness/decisions/start.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { leading } from "../../core/leader/leading.ts";
import { generated, hashOf } from "./generated.ts";

const [id, base, top] = ["1", "a", "b"].map(hashOf);
const plain = generated("localhost/web");
const text = withPin(plain.text, { reference: "localhost/web", id, layers: [base, top] });
const unit = parseUnit(plain.name, text, plain.name, plain.attachments);

const [otherId, otherLayer] = ["7", "8"].map(hashOf);
const otherText = withPin(plain.text, { reference: "localhost/web", id: otherId, layers: [otherLayer] });
const other = parseUnit("other.service", otherText, "other.service", plain.attachments);

/** Runs `body` with a leader whose machines store these files. `before` has functions that may delay or fail the machines' work. */
async function withStores(held: Record<string, string[]>, body) {
  const { leader, pass, logged } = await leading(...Object.keys(held));
  const files = Object.fromEntries(
    Object.entries(held).map(([name, hashes]) => [
      name,
      new Map(hashes.map((hash) => [hash, { size: 1, names: [] }])),
    ]),
  );

  const [received, busy, before] = [[], new Set(), {}];

  const artifactStore = ({ id: machine }) => ({
    list: async () => structuredClone(files[machine]),
    read: () => machine,
    receive: async (hash, _size, source) => {
      await before.receive?.(source);
      received.push(`${machine} ${hash[0]}`);
      files[machine].set(hash, { size: 1, names: [] });
    },
    remove: async (hash) => void files[machine].delete(hash),
    run: async (_, [verb, ...words]) => {
      const output = await before[verb]?.(machine);
      if (verb === "pull") return output ?? `pulled sha256:${id} sha256:${base} sha256:${top}`;

      if (verb === "install") files[machine].get(words[1]).names = ["@image"];
      if (verb === "unload" && busy.has(machine)) throw new Error("a container uses the image");

      for (const hash of verb === "save" ? words : []) {
        if (!files[machine].has(hash)) files[machine].set(hash, { size: 1, names: [] });
      }
    },
  });

  const artifacts = createArtifacts({ ...leader, voters: () => [], artifactStore }, () => {});
  const deliver = () => deliverArtifacts({ ...leader, artifacts }, [{ ...unit, files: unit.attachments }], 0);

  const pull = (given = plain) =>
    resolveImage({ ...leader, artifacts }, { ...given, files: given.attachments });

  /** Stores a unit in the cluster. */
  const add = (one, machine?: string) => {
    const { catalog, state } = leader.view;
    catalog.set(one);
    state.units.set(one.name, { ...one, desired: "launched", generation: 1, files: one.attachments });
    if (machine) state.placements.set(one.name, { machine, generation: 1 });
  };

  const look = (ms = 1_000) => {
    artifacts.look([...leader.view.state.units.keys()], "units");
    return pass(ms);
  };

  try {
    await body({ artifacts, files, received, busy, before, pass, logged, deliver, pull, add, look });
  } finally {
    artifacts.end();
    leader.end();
  }
}

const MINUTE_MS = 60_000;
const never = () => new Promise(() => {});

test("the client is asked only for the files that no machine has", () =>
  withStores({ m1: [], m2: [base] }, async ({ deliver, pass }) => {
    await deliver();
    await pass(100);

    assert.equal(
      (await deliver()).map(({ hash, uploadTo }) => [hash, uploadTo]),
      [top, id].map((hash) => [hash, "m1"]),
    );
  }));

test("a machine receives only the layers that it lacks, and an image that a container uses goes later", () =>
  withStores(
    { m1: [id, base, top], m2: [base] },
    async ({ artifacts, files, received, busy, pass, deliver }) => {
      artifacts.uses.reserve(base);
      artifacts.uses.reserve(top);
      await deliver();
      await pass(100);
      assert.equal(received, ["m2 b", "m2 1"]);
      assert.equal(await deliver(), [{ hash: id, uploadTo: null, pending: [] }]);
      assert.equal(files.m2.get(id).names, ["@image"]);

      busy.add("m2");
      for (const hash of [base, top]) artifacts.uses.release(hash);
      await pass(60_000);
      assert.is(files.m1.size, 3, "the image needs its layers");

      artifacts.uses.release(id);
      await pass(60_000);
      assert.equal([[...files.m1.keys()], [...files.m2.keys()]], [[], [id]]);
      assert.is(artifacts.listProblem("m2"), undefined, "other deliveries go on");

      busy.clear();
      await pass(180_000);
      assert.is(files.m2.size, 0);
    },
  ));

test("an image whose removal was postponed can be applied again", () =>
  withStores({ m1: [], m2: [] }, async ({ files, busy, pass, deliver, pull }) => {
    busy.add("m1");
    for (const _ of ["first", "again"]) {
      await pull();
      await deliver();
      await pass(100);
      assert.equal(await deliver(), [{ hash: id, uploadTo: null, pending: [] }]);

      await pass(20 * MINUTE_MS);
      assert.equal([[...files.m1.keys()], [...files.m2.keys()]], [[id], []]);
    }
  }));

test("a machine gets back the layers of an installed image, but no start waits for that", () =>
  withStores({ m1: [id, base, top], m2: [id] }, async ({ artifacts, files, before, add, look, pass }) => {
    files.m2.get(id).names = ["@image"];
    let resume = () => {};
    before.receive = () => new Promise((resolve) => (resume = resolve));
    add(unit);
    await look();
    assert.not(artifacts.isAwaited(unit.name, "m2"));

    before.receive = undefined;
    resume();
    await pass(100);
    assert.is(files.m2.size, 3);
  }));

test("a start does not wait for the transfers of other units", () =>
  withStores(
    { m1: [id, base, top, otherId, otherLayer], m2: [id, base, top], m3: [id, base, top] },
    async ({ artifacts, files, before, add, look, pass }) => {
      add(unit);
      await look();
      files.m1.get(otherId).names = ["@image"];
      artifacts.retry(otherId, "m1");
      before.receive = never;
      add(other);
      await look();

      for (const machine of ["m1", "m2"]) {
        artifacts.retry(hashOf("9"), machine);
        assert.not(artifacts.isAwaited(unit.name, machine));
      }

      await pass(100);
      assert.ok(artifacts.facts().artifactsByMachine.has("m1"), "a listing does not wait for copies");
    },
  ));

test("a machine first gets the images of its own units, even while other machines are slow", () => {
  const all = [id, base, top, otherId, otherLayer];
  return withStores({ m1: all, m2: all, m3: [] }, async ({ before, received, add, look }) => {
    before.install = (machine) => (machine === "m3" ? undefined : never());
    add(other);
    add(unit, "m3");
    await look();
    assert.equal(received, ["m3 a", "m3 b", "m3 1"]);
  });
});

test("after a failed copy the next source is used at once, and a start waits until none is left", async () => {
  for (const [lost, names] of [
    [["m1"], ["@image"]],
    [["m1", "m2"], undefined],
  ]) {
    await withStores(
      { m1: [id, base, top], m2: [id, base, top], m3: [] },
      async ({ artifacts, files, before, add, look }) => {
        const awaited = [];
        before.receive = (source) => {
          awaited.push(artifacts.isAwaited(unit.name, "m3"));
          if (lost.includes(source)) throw new Error("the connection was lost");
        };

        add(unit);
        await look();
        assert.equal(files.m3.get(id)?.names, names);
        assert.equal(awaited, Array(names ? 4 : 2).fill(true));
        assert.not(artifacts.isAwaited(unit.name, "m3"));
      },
    );
  }
});

test("an image is kept while the next one is pulled, but repeated pulls do not keep it for good", () =>
  withStores({ m1: [] }, async ({ files, before, pass, pull }) => {
    await pull();
    before.pull = () => pass(40 * MINUTE_MS).then(() => `pulled sha256:${otherId}`);
    await pull();
    await pass(MINUTE_MS);
    assert.equal([...files.m1.keys()], [id, base, top, otherId]);

    before.pull = () => `pulled sha256:${otherId}`;
    for (let count = 0; count < 4; count++) await pull().then(() => pass(5 * MINUTE_MS));
    assert.equal([...files.m1.keys()], [otherId]);
  }));

test("an image is pulled by the first machine that has Podman and the right processor", () =>
  withStores({ m1: [], m2: [], m3: [], m4: [] }, async ({ before, pull }) => {
    const foreign = () => Promise.reject(new FlotillaError("artifact-architecture", "it is built for amd64"));
    before.pull = (machine) => {
      if (machine === "m1") throw new FlotillaError("artifact-no-installer", "Podman is not installed");
      if (machine === "m2") return 'absent no image found in image index for architecture "arm64"';
    };

    before.install = (machine) => (machine === "m3" ? foreign() : undefined);
    assert.is((await pull()).machine, "m4");

    before.pull = () => `pulled sha256:${otherId}`;
    before.install = foreign;
    assert.is(await pull().catch(({ code }) => code), "artifact-architecture");
  }));

test("an auth.json with other contents matters only if the pull fails", () =>
  withStores({ m1: [] }, async ({ before, pull }) => {
    const secret = { kind: "file", name: "auth.json", text: "token" };
    const given = parseUnitWith(plain.name, `${plain.text}Secret=auth.json\n`, [
      ...plain.attachments,
      secret,
    ]);
    assert.is((await pull(given)).result.id, id);

    before.pull = () => "present connection refused";
    assert.ok((await pull(given)).result.isOnMachine);

    before.pull = () => "absent authentication required";
    assert.is(await pull(given).catch(({ code }) => code), "attachment-invalid");
  }));

test("a container may have an artifact besides its image", () => {
  const both = parseUnit("web.service", `${text}Artifact=site.tar sha256:${hashOf("c")}\n`);
  assert.equal(
    useOf(both).map(({ artifact }) => artifact.name),
    ["site", "@image"],
  );
});

test("ready names an image that the failover target lacks", async () => {
  const { leader } = await leading();
  leader.end();

  const { view } = leader;
  view.catalog.set(unit);

  const checks = [startCheckOf(view, unit.name)];
  const answers = new Map(
    questionsFor(checks).map((one) => [one, one.endsWith("@image") ? "missing" : "found"]),
  );
  assert.equal(judgeStart(checks, answers, undefined).obstacles, [
    "the image localhost/web of web.service is missing",
  ]);
});

test.run();
