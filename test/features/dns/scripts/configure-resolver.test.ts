import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ResolverState } from "../../../../src/features/dns/scripts.ts";
import { pointResolver, resolverFile } from "../../../../src/features/dns/scripts.ts";
import { fakeMachine } from "../../../core/leader/link.ts";

const names = { zone: "flotilla", servers: () => ["192.0.2.1:53", "192.0.2.2:53", "192.0.2.3:53"] };
const path = "/run/systemd/resolved.conf.d/flotilla.conf";
const service = "systemd-resolved.service";

/** A machine with systemd-resolved, which reads our drop-in when it starts, and what is said of it besides. */
function scene(besides: Partial<ResolverState> = {}) {
  const machine = fakeMachine("m1");
  const { link, files, active, done } = machine;
  active.set(service, "active");

  let read: string | undefined;
  let isKeptToLinks = false;
  const { restart, keepToLinks } = link;

  link.keepToLinks = async (isKept) => {
    await keepToLinks(isKept);
    isKeptToLinks = isKept;
  };

  link.restart = async (unit) => {
    const result = await restart(unit);
    if (result === "done") read = files.get(path);
    return result;
  };

  link.askResolver = async () => ({
    ...{
      isServedByLinks: true,
      isKeptToLinks,
      isBypassed: false,
      isQueried: true,
      hasRelay: false,
      ...besides,
    },
    servers: [...(besides.servers ?? []), ...(read ? ["192.0.2.1", "192.0.2.2", "192.0.2.3"] : [])],
    domains: [...(besides.domains ?? []), ...(read ? ["~flotilla"] : [])],
  });

  const point = () => pointResolver(link, names).catch((error) => error.code);
  return { ...machine, point, done, isPointed: () => read !== undefined };
}

test("a resolver is pointed at the members, for their zone only, once", async () => {
  const { link, files, active, done, point } = scene();
  active.set(service, "inactive");
  assert.is(await point(), false, "no resolver runs there");
  assert.equal(done, []);

  active.set(service, "active");
  assert.is(await point(), true);
  assert.match(
    files.get(path) ?? "",
    /^DNS=192\.0\.2\.1:53 192\.0\.2\.2:53 192\.0\.2\.3:53\nDomains=~flotilla$/m,
  );
  assert.is(await point(), false);
  assert.equal(done, ["keep to links", "write", `restart ${service}`]);
  assert.is(await pointResolver(link, { ...names, servers: () => [] }), false);
  assert.match(resolverFile({ ...names, zone: "prod.example.org" }), "Domains=~prod.example.org");
});

test("where the connection broke before the restart, that is made up for", async () => {
  const { results, point, isPointed } = scene();
  results.set(`restart ${service}`, "failed");
  assert.is(await point(), "resolver-failed");

  results.clear();
  assert.is(await point(), true);
  assert.ok(isPointed());
});

test("a machine whose other names would suffer is left as it is, and let go if it was not", async () => {
  const hindrances: readonly Partial<ResolverState>[] = [
    { servers: ["192.0.2.53"], isQueried: false },
    { isServedByLinks: false },
    { isBypassed: true, isQueried: false },
  ];

  for (const hindrance of hindrances) {
    const { link, files, done, point } = scene(hindrance);
    assert.is(await point(), "resolver-taken");
    assert.equal(done, []);

    files.set(path, resolverFile(names));
    await link.keepToLinks(true);
    done.length = 0;
    assert.is(await point(), "resolver-taken");
    assert.equal([files.has(path), done], [false, ["remove", `restart ${service}`, "let links go"]]);
  }
});

test("a machine keeps its own global settings, and gets a relay", async () => {
  const servers = ["192.0.2.53"];
  for (const settings of [{ servers }, { servers, isServedByLinks: false }, { domains: ["~."] }]) {
    const { files, done, point } = scene(settings);
    assert.is(await point(), true);
    assert.equal(done.splice(0), ["start relay"]);

    files.set(path, resolverFile(names));
    await point();
    assert.equal(done, ["remove", `restart ${service}`, "start relay"]);
  }
});

test("the relay stops when the global servers are gone", async () => {
  for (const isServedByLinks of [true, false]) {
    const { done, point, isPointed } = scene({
      hasRelay: true,
      servers: ["127.0.0.55:7453"],
      isServedByLinks,
    });

    await point();
    assert.equal([done[0], isPointed()], ["stop relay", isServedByLinks]);
  }
});

test("where programs ask listed servers, two members leave room for another one", async () => {
  const { link } = scene({ isBypassed: true });
  assert.is(await pointResolver(link, { ...names, servers: () => names.servers().slice(1) }), true);
});

test.run();
