import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runExitHooks } from "../../../../src/cli/exit.ts";
import { parseUnitWith } from "../../../../src/core/unit/unit.ts";
import { readTree } from "../../../../src/features/apply/commands/directory.ts";
import { pinImages } from "../../../../src/features/containers/commands/image.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { describeError, FlotillaError } from "../../../../src/util/error.ts";
import { generated, hashOf } from "../generated.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(directory, { recursive: true }));
for (const name of ["bin", "saved", "tmp", "export"]) mkdirSync(join(directory, name));

const engine = (name: string, script: string) =>
  writeFileSync(join(directory, "bin", name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });

test.before.each(() => {
  for (const name of ["podman", "docker"]) engine(name, "exit 125");
});

process.env["PATH"] = `${directory}/bin:${process.env["PATH"]}`;
process.env["TMPDIR"] = join(directory, "tmp");

const [one, two] = ["1", "2"].map((digit) => ({ id: hashOf(digit), layers: [hashOf("a")] }));
const failure = (more = {}) => ({ message: "no", isUnreachable: false, isOnMachine: false, ...more });

/** `result` is what a machine answers when it is asked to pull. `refusal` is the code with which the delivery fails. */
async function pin(units, result, { policy = "always", refusal, ...options } = {}) {
  const warnings: string[] = [];
  let pulls = 0;

  const call = async (resource: string) => {
    if (resource === "GET /v1/pull-policy") return { policy };
    if (resource === "POST /v1/artifacts" && !refusal) return { artifacts: [] };
    if (resource === "POST /v1/artifacts") {
      throw new FlotillaError(refusal, "m3 is unfit; nothing was changed", { hint: "exclude it" });
    }

    pulls++;
    if (result instanceof Error) throw result;
    return { machine: { id: "m1", address: "192.0.2.1" }, result };
  };

  const locals = await pinImages(
    { client: { call }, clock: systemClock, signal: new AbortController().signal },
    units.map((unit) => ({ unit, source: unit.name, files: unit.attachments })),
    {
      known: [],
      isUpdating: true,
      repinWith: "x",
      warn: ({ message }) => warnings.push(message),
      ...options,
    },
  );

  const pinned = locals.map(({ unit }) => unit);
  return {
    locals,
    pinned,
    ids: pinned.map(({ flotilla }) => flotilla.image?.id),
    pulls,
    warning: warnings.join(),
  };
}

const web = generated("r.test/web");

test("a tag is resolved once for all its units, and an unchanged tag gives the same definition", async () => {
  const first = await pin([web, generated("r.test/web", "", undefined, "job.service")], one);
  assert.equal([first.ids, first.pulls], [[one.id, one.id], 1]);

  const known = first.pinned;
  assert.is((await pin([web], one, { known })).pinned[0].hash, known[0].hash);
  assert.equal((await pin([web], two, { known })).ids, [two.id]);

  const kept = await pin([web], two, { known, isUpdating: false });
  assert.equal([kept.ids, kept.pulls], [[one.id], 0]);
});

test("a local tag that exists nowhere does not replace a running image", async () => {
  const [pinned] = (await pin([web], one)).pinned;
  const text = pinned.text.replaceAll("r.test/web", "localhost/web:1");
  const options = { known: [{ ...pinned, text, desired: "launched" }] };
  const typo = [generated("localhost/web:typo")];

  engine("docker", "echo permission denied >&2; exit 1");
  assert.match(
    await pin(typo, failure(), options).then(String, String),
    /the cluster lacks .*docker: permission denied/,
  );
  assert.match(
    (await pin([generated("localhost/web:1")], failure(), options)).warning,
    /stays at .*docker: permission denied/,
  );
  assert.match((await pin(typo, failure({ isOnMachine: true }), options)).warning, "is not pinned");
});

test("the choice between two engines is refused if it matters", async () => {
  const local = [generated("localhost/web")];
  engine("podman", `echo ${one.id} ${hashOf("a")}`);
  engine("docker", `echo ${two.id} ${hashOf("a")}`);
  assert.is((await pin(local)).warning, "");

  engine("docker", `echo ${two.id} ${hashOf("b")}`);
  assert.is((await pin(local).catch((error) => error)).code, "image-ambiguous");
});

test("a unit that failed for lack of its local image gets it once it is built", async () => {
  const unit = generated("localhost/web");
  engine("podman", `echo ${one.id}`);

  const idWith = (observed, isUpdating = true) =>
    outcomeOf(unit, undefined, { known: [{ ...unit, observed }], isUpdating });

  const failed = { active: "failed" };
  assert.is(await idWith([failed]), one.id);
  assert.is(await idWith([{ active: "activating", isCrashing: true }]), one.id);
  assert.is(await idWith([failed, { active: "active" }]), undefined);
  assert.is(await idWith([]), undefined);
  assert.is(await idWith([failed], false), undefined);
});

test("a known digest needs no registry, unless the platform changes", async () => {
  const reference = `r.test/web@sha256:${hashOf("d")}`;
  const known = (await pin([generated(reference)], one)).pinned;
  const kept = await pin([generated(reference, "User=1")], two, { known });
  assert.equal([kept.ids, kept.pulls], [[one.id], 0]);
  assert.is(
    (await pin([generated(reference, "PodmanArgs=--platform=linux/arm64")], two, { known })).pulls,
    1,
  );
  assert.is((await pin([generated(reference)], one, { known, isPulling: true })).pulls, 1);
});

test("pull_policy keeps an image until its reference changes, or the user asks", async () => {
  const options = { known: (await pin([web], one)).pinned, pullPolicies: { [web.name]: "missing" } };
  const kept = await pin([web], two, options);
  assert.equal([kept.ids, kept.pulls], [[one.id], 0]);
  assert.equal((await pin([generated("r.test/web:2")], two, options)).ids, [two.id]);
  assert.equal((await pin([web], two, { ...options, isPulling: true })).ids, [two.id]);
});

test("the cluster's pull policy applies to units that have none", async () => {
  const known = (await pin([web], one)).pinned;
  const idsWith = async (options: object) => (await pin([web], two, { known, ...options })).ids;
  assert.equal(await idsWith({}), [two.id]);
  assert.equal(await idsWith({ policy: "missing" }), [one.id]);
  assert.equal(await idsWith({ policy: "missing", pullPolicies: { [web.name]: "always" } }), [two.id]);
  assert.equal(await idsWith({ policy: "missing", isPulling: true }), [two.id]);
});

test("the hint for a project's private image names a file of the project", async () => {
  const { hint } = await pin([generated("r.test/web", "[Unit]\nX-ComposeProject=web")], failure()).catch(
    (error) => error,
  );
  assert.match(hint, "needs auth.json beside the Compose file");
});

test("a pin keeps the image's volumes, and revised units get the same image", async () => {
  const image = { ...one, volumes: ["/a b", "/data/%n%41é\\"] };
  const revised = generated("r.test/web", "User=1");
  const revise = async () => [{ unit: revised, source: revised.name }];
  const { pinned: known, pulls } = await pin([web], image, { revise });
  assert.equal([pulls, known[0].text.includes("User=1")], [1, true]);

  const { pinned } = await pin([web], failure({ isUnreachable: true }), { known });
  assert.equal(pinned[0].flotilla.image.volumes, image.volumes);

  engine("podman", `echo ${one.id}; echo '{"Env":["${two.id}"],"Volumes":{"data/":{}}}'`);
  const [local] = (await pin([generated("localhost/web")])).pinned;
  assert.equal([local.flotilla.image.layers, local.flotilla.image.volumes], [[], ["/data"]]);
});

test("only a registry that does not answer leaves the cluster's image in place", async () => {
  const known = (await pin([web], one)).pinned;
  const kept = await pin([web], failure({ isUnreachable: true }), { known });
  assert.equal(kept.ids, [one.id]);
  assert.match(kept.warning, "stays at sha256:111111111111");

  for (const [result, options] of [
    [failure({ isOnMachine: true }), { known }],
    [failure({ isUnreachable: true }), {}],
  ]) {
    assert.match(await pin([web], result, options).then(() => "", describeError), "cannot pull r.test/web");
  }
});

test("an image is stale if it is kept after a failed lookup or is not pinned, but not if it is unchanged", async () => {
  const staleAfter = async (unit, result, options): Promise<string[]> => {
    const stale: string[] = [];
    await pin([unit], result, { ...options, onStale: (reference: string) => stale.push(reference) });
    return stale;
  };

  const known = (await pin([web], one)).pinned;
  assert.equal(await staleAfter(web, one, { known }), []);
  assert.equal(await staleAfter(web, two, { known, pullPolicies: { [web.name]: "missing" } }), []);
  assert.equal(await staleAfter(web, failure({ isUnreachable: true }), { known }), ["r.test/web"]);
  assert.equal(await staleAfter(web, one, { refusal: "artifact-no-space" }), ["r.test/web"]);

  const local = generated("localhost/web");
  engine("podman", `echo ${one.id}`);

  const options = { known: (await pin([local])).pinned };
  assert.equal(await staleAfter(local, undefined, options), []);

  engine("podman", "echo Cannot connect >&2; exit 125");
  assert.equal(await staleAfter(local, undefined, options), ["localhost/web"]);
});

test("what an earlier release ran keeps running as it is", async () => {
  const earlier = await pin([web], one, { known: [web] });
  assert.equal([earlier.ids, earlier.pulls], [[undefined], 0]);
  assert.equal((await pin([web], one, { known: [web], repinWith: undefined })).ids, [one.id]);
  assert.equal((await pin([generated("r.test/web", "User=1")], one, { known: [web] })).ids, [one.id]);

  for (const [unit, result] of [[web, failure({ isOnMachine: true })], [generated("localhost/web")]]) {
    const { ids, warning } = await pin([unit], result);
    assert.equal(ids, [undefined]);
    assert.match(warning, "is not pinned");
  }
});

/** The ID to which the unit is pinned, or the code of the refusal. */
const outcomeOf = (unit, result, options) =>
  pin([unit], result, options).then(
    ({ ids }) => ids[0],
    ({ code }) => code,
  );

test("a Quadlet file stays unpinned if an eligible machine cannot take its image", async () => {
  const known = (await pin([web], one)).pinned;
  for (const refusal of ["artifact-architecture", "artifact-no-installer"]) {
    for (const options of [{}, { known }, { known: [web], repinWith: undefined }]) {
      const job = generated("r.test/web", "User=1", undefined, "job.service");
      const { pinned, warning } = await pin([web, job], two, { refusal, ...options });
      assert.equal(pinned, [web, job]);
      assert.match(
        warning,
        "r.test/web is not pinned, so each machine needs its own copy: m3 is unfit; exclude it",
      );
    }
  }

  const refusal = "artifact-no-space";
  assert.is(await outcomeOf(web, two, { refusal }), undefined);
  assert.is(await outcomeOf(web, new FlotillaError(refusal, "full")), undefined);
  assert.is(await outcomeOf(web, two, { refusal, known }), refusal);
  assert.is(await outcomeOf(web, two, { refusal: "artifact-failed" }), "artifact-failed");
  assert.is(await outcomeOf(web, two, { refusal, isDryRun: true }), two.id);
});

test("a container that cannot run without its pin keeps it, so that the delivery refuses it", async () => {
  const refusal = "artifact-architecture";
  const project = generated("r.test/web", "[Unit]\nDescription=Compose project web");
  assert.is(await outcomeOf(project, one, { refusal }), one.id);

  const secret = { kind: "file", name: "auth.json", text: '{"auths":{}}' };
  const withLogin = parseUnitWith(web.name, `${web.text}Secret=auth.json\n`, [...web.attachments, secret]);
  const known = (await pin([withLogin], one)).pinned;
  assert.is(await outcomeOf(withLogin, two, { refusal, known }), refusal);

  engine("podman", `echo sha256:${one.id}`);
  const local = generated("localhost/web");
  assert.is(await outcomeOf(local, failure(), { refusal }), refusal);
  assert.is(await outcomeOf(local, failure({ isOnMachine: true }), { refusal }), undefined);
});

test("a container can be submitted before its image exists, unless it is running", async () => {
  assert.is(await outcomeOf(web, failure(), { isIdle: true }), undefined);
  const known = [{ ...generated("r.test/old"), desired: "launched" }];
  assert.is(await outcomeOf(web, failure(), { isIdle: true, known }), "image-pull");
});

test("an edit of an exported Quadlet file is refused, because it would have no effect", async () => {
  const [unit] = (await pin([web], one)).pinned;
  const knownWith = (text: string) => [{ ...unit, files: [{ ...unit.attachments[0], text }] }];
  assert.is((await pin([unit], one, { known: knownWith("[Container]\n") })).warning, "");
  assert.match(await pin([unit], one, { known: knownWith("") }).catch(String), "would have no effect");
});

test("an image of Docker's containerd store is known by its configuration and its uncompressed layers", async () => {
  const sum = (text: string) => createHash("sha256").update(text).digest("hex");
  writeFileSync(join(directory, "saved/config"), "{}");
  writeFileSync(join(directory, "saved/layer"), gzipSync("layer"));
  writeFileSync(join(directory, "saved/manifest.json"), '[{"Config":"config","Layers":["layer"]}]');
  execFileSync("tar", ["-cf", "../saved.tar", "."], { cwd: join(directory, "saved") });

  const inspect = `[ "$1" = save ] || exec echo sha256:${hashOf("f")} sha256:${sum("layer")}`;
  engine("docker", `${inspect}; cat ${directory}/saved.tar`);

  const { locals, pinned, warning } = await pin([generated("localhost/web")]);
  assert.match(warning, /comes from Docker.*podman failed with exit status 125/);
  assert.equal(pinned[0].flotilla.image, {
    reference: "localhost/web",
    id: sum("{}"),
    layers: [sum("layer")],
  });
  assert.is(readFileSync(await locals[0].findBundleFile(sum("layer")), "utf8"), "layer");

  for (const [script, message] of [
    ["echo 'Error: the disk is full' >&2; exit 1", "the disk is full"],
    [`head -c 1000 ${directory}/saved.tar`, ""],
  ]) {
    engine("docker", `${inspect}; ${script}`);
    const refusal = await pin([generated("localhost/web")]).then(() => "", describeError);
    assert.match(refusal, new RegExp(`cannot read localhost/web from docker: .*${message}`));
  }

  runExitHooks();
  assert.equal(readdirSync(join(directory, "tmp")), []);
});

test("a Quadlet file beside its generated service is not a unit of the directory", async () => {
  const files = { "web.service": web.text, "web.container": "", "db.container": "" };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, "export", name), text);

  const { units } = await readTree(join(directory, "export"));
  assert.equal(units, [join(directory, "export/db.container"), join(directory, "export/web.service")]);
});

test.run();
