import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { leading } from "../../core/leader/leading.ts";

const name = "shop-web.service";

const container = `[Unit]
X-ComposeProject=shop
X-ComposeService=web
[X-Container]
PublishPort=8080:80
PublishPort=[::]:5000-5010:5000-5010/udp
PublishPort=127.0.0.1:61001:81
[Service]
ExecStart=/bin/web
[X-Flotilla]
Port=tcp-8080:8080
Port=route:61001
`;

async function scene() {
  const cluster = await leading("m1", "m2", "m3");
  const world = { error: (_from) => undefined, repair: undefined, settings: {} };
  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.findListeners = async () => [{ port: 8080, address: "00000000", isLoopback: false, holders: [] }];
    link.tryPort = async () => world.error(id);

    link.maintainFirewall = async (settings) => {
      world.settings[id] = settings;
      return world.repair;
    };
  }

  await cluster.start({ [name]: container });
  return { ...cluster, world, warning: () => viewUnit(cluster.leader, name).portWarning };
}

test("only the container's machine gets its ports, and loopback ports are not public", async () => {
  const { world, home } = await scene();
  assert.equal(Object.keys(world.settings), [home(name)]);

  const { publicPorts, privatePorts, machines } = world.settings[home(name)];
  assert.equal(
    [
      publicPorts.map(({ protocol, first, last }) => `${protocol} ${first} ${last}`),
      privatePorts,
      machines.length,
    ],
    [["tcp 8080 8080", "udp 5000 5010"], [61001], 3],
  );
});

for (const [fault, change, expected] of [
  [
    "a firewall",
    (own) => ({ error: (from) => (from === own ? undefined : "no answer") }),
    /to port 8080.*ufw/,
  ],
  ["a closed port", () => ({ error: () => "Connection refused" }), /nothing answers at port 8080/],
  ["a failed repair", () => ({ repair: "nft: not found" }), /cannot be restored: nft: not found/],
  [
    "a failed check",
    () => ({ error: () => Promise.reject(new Error("no bash")) }),
    /not be checked: no bash/,
  ],
]) {
  test(`${fault} is reported while it lasts, and restarts nothing`, async () => {
    const { world, home, pass, warning, replica } = await scene();
    const [placement, before] = [replica.state.placements.get(name), { ...world }];
    Object.assign(world, change(home(name)));
    await pass(300_000);
    assert.match(warning(), expected);

    Object.assign(world, before);
    await pass(20_000);
    assert.equal([warning(), replica.state.placements.get(name)], [undefined, placement]);
  });
}

test("the users of a network are placed together", async () => {
  const { start, home } = await leading("m1", "m2", "m3");
  for (const [project, network] of Object.entries({ a: "proxy", b: "proxy", c: "other" })) {
    await start({
      [`${project}-network.service`]: `[Unit]\nX-ComposeProject=${project}\nX-ComposeNetwork=${network}\n[Service]\nExecStart=/bin/true\n`,
    });
  }

  assert.is(home("b-network.service"), home("a-network.service"));
  assert.is.not(home("c-network.service"), home("a-network.service"));
});

test.run();
