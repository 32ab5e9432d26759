import { test } from "uvu";
import * as assert from "uvu/assert";
import { sshServer } from "../../cli/ssh-server.ts";
import { missing, testUnless } from "../../needs.ts";
import { served } from "../served.ts";

const cluster = await served(["m1", "m2"]);
const { machines } = cluster.replica.state;
test.after(cluster.end);

const update = (id: string, fields: object) => machines.set(id, { ...machines.get(id), ...fields });
const post = (path: string, body: object) => cluster.ask("POST", `/v1/machines${path}`, { body });

test("a new machine must be in the members' mesh", async () => {
  cluster.machineRequests.probe = async () => ({ hostKey: "", fingerprint: "", machineId: null });
  const login = { port: 22, user: "root" };
  const probe = async (address: string) => (await post("/probe", { address, ...login })).status;

  update("m1", { mesh: "10.77.0.0/16" });
  assert.is(await probe("192.0.2.77"), 200);

  update("m1", { address: "192.0.2.200" });
  const addresses = ["192.0.2.77", "m7.example", "10.77.0.7", machines.get("m2").address];
  assert.equal(await Promise.all(addresses.map(probe)), [400, 400, 200, 200]);

  const { json } = await post("", { address: "192.0.2.77", ...login, hostKey: "key", metadata: {} });
  assert.is(json.error.code, "mesh-refused");
});

testUnless(missing("ssh-keygen"))(
  "a machine whose host key answers at its public address is not dead",
  async () => {
    const [server, stranger] = [await sshServer(), await sshServer()];
    cluster.leader.signOfLife = async () => undefined;

    const confirm = ({ port }) => {
      update("m2", { status: "suspect", publicAddress: "127.0.0.1", port, hostKey: server.hostKey });
      return post("/m2/confirm-dead", { bootId: machines.get("m2").bootId, operator: "anna" });
    };

    try {
      assert.match((await confirm(server)).text, "answers the leader at 127.0.0.1");
      assert.is((await confirm(stranger)).status, 200);
      assert.is(server.counts.logins, 0);
    } finally {
      server.end();
      stranger.end();
    }
  },
);

test.run();
