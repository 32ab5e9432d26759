import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../../../core/leader/leading.ts";

const web = "shop-web.service";

async function open(more = "") {
  const cluster = await leading("m1");
  const machine = cluster.machines["m1"];
  const examined = [];
  const answers = { isServer: false };

  cluster.leader.controllers.get("m1").link.examineContainer = async () => {
    const state = machine.active.get(web);
    examined.push(state);
    if (state === "active/running") return answers.isServer;

    await new Promise((resolve) => cluster.clock.after(500, resolve));
    if (answers.isServer) machine.become(web, "failed");
    return false;
  };

  const membership = "[Unit]\nX-ComposeProject=shop\nX-ComposeService=web\n";
  await cluster.start({ [web]: `${membership}[Service]\nExecStart=/bin/x\nRemainAfterExit=yes\n${more}` });

  return {
    ...cluster,
    examined,
    answers,
    machine,
    become: async (state) => {
      machine.become(web, state);
      await cluster.pass(20_000);
    },
    events: () => cluster.replica.state.events.map(({ kind }) => kind).filter((kind) => /healthy/.test(kind)),
  };
}

test("each end of a server is recorded once, and so is a start on the machine", async () => {
  const { answers, become, events } = await open();
  answers.isServer = true;
  for (const state of ["active/exited", "failed", "active/running", "inactive"]) await become(state);
  assert.equal(events(), ["unhealthy", "healthy", "unhealthy"]);
});

test("a new start ends the record", async () => {
  for (const more of ["", "[X-Flotilla]\nHealthCheck=exec:true\n"]) {
    const { become, requests, pass, replica, events } = await open(more);
    await become("failed");
    await Promise.all([requests.desire([web], "launched", "start"), pass(20_000)]);
    assert.equal([events(), replica.state.ailments.size], [["unhealthy", "healthy"], 0]);
  }
});

test("a stop is not recorded", async () => {
  const { requests, pass, events } = await open();
  await requests.desire([web], "loaded", "stop");
  await pass(20_000);
  assert.equal(events(), []);
});

test("a job is examined once, and a start leaves it complete", async () => {
  const { become, examined, events, requests, pass, machine } = await open();
  await become("active/exited");
  await requests.desire([web], "launched", "start");
  await pass(600_000);
  assert.equal([examined, events(), machine.active.get(web)], [["active/exited"], [], "active/exited"]);
});

test("a container with a health check is examined until it listens", async () => {
  const { answers, become, examined, pass } = await open("[X-Flotilla]\nHealthCheck=exec:true\n");
  await become("active/running");
  const count = examined.length;

  answers.isServer = true;
  await pass(3_600_000);
  assert.equal([count > 1, examined.length], [true, count + 1]);
});

test("a running container is examined if its ports do not prove that it is a server", async () => {
  for (const [ports, isExamined] of [
    ["PublishPort=53:53/udp\n[X-Flotilla]\nPort=udp-53:53/udp", true],
    ["PublishPort=127.0.0.1:9229:9229", true],
    ["PublishPort=80:80\n[X-Flotilla]\nPort=tcp-80:80", false],
  ]) {
    const { become, examined } = await open(`[X-Container]\n${ports}\n`);
    await become("active/running");
    assert.is(examined.length > 0, isExamined, ports);
  }
});

test("a start waits for the examination of a container that has just exited", async () => {
  const { answers, machine, requests, pass } = await open();
  answers.isServer = true;
  machine.become(web, "active/exited");
  await pass(100);
  await Promise.all([requests.desire([web], "launched", "start"), pass(5_000)]);
  assert.is(machine.active.get(web), "active");
});

test("a job that listens only within its MinHealthyTime= is not taken for a server", async () => {
  const { examined, machine, pass } = await open("[X-Flotilla]\nHealthCheck=exec:true\nMinHealthyTime=5s\n");
  machine.become(web, "active/running");
  await pass(4_000);
  assert.equal(examined, []);

  await pass(2_000);
  assert.equal(examined.slice(0, 1), ["active/running"]);
});

test.run();
