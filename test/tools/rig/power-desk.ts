import { execFileSync } from "node:child_process";
import { constants, copyFileSync, mkdirSync, openSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Machine, Rig } from "./rig.ts";

/** Whoever stands in front of a rig's machines and switches them when the agent `fence_rig` asks. */
export interface PowerDesk {
  /** What was asked for, as `off m2`. */
  readonly asked: string[];
  /** `fails`: does nothing and says so · `lies`: says that it is done, and nothing is · `hangs`: never answers. */
  mood: "works" | "fails" | "lies" | "hangs";
  close(): void;
}

const agent = fileURLToPath(new URL("./fence_rig.sh", import.meta.url));

/** Puts the agent on all machines and serves it, over pipes in the directory that all of them share, partitioned or not. */
export async function openPowerDesk(rig: Rig): Promise<PowerDesk> {
  const directory = `${rig.storage.directory}/power-desk`;
  mkdirSync(directory);
  execFileSync("mkfifo", [`${directory}/requests`]);
  copyFileSync(agent, `${directory}/fence_rig`);

  await Promise.all(
    rig.machines.map(async (machine) => {
      await machine.exec(
        "install",
        `${rig.storage.mountPoint}/power-desk/fence_rig`,
        "/usr/local/sbin/fence_rig",
      );

      await machine.sync();
    }),
  );

  // For reading and writing, so that it does not end with the first who asks.
  const requests = new Socket({
    fd: openSync(`${directory}/requests`, constants.O_RDWR | constants.O_NONBLOCK),
  });

  const desk: PowerDesk = { asked: [], mood: "works", close: () => requests.destroy() };
  createInterface({ input: requests }).on("line", async (line) => {
    const [action = "", plug, answer] = line.split(" ");
    desk.asked.push(`${action} ${plug}`);

    const machine = rig.machines.find(({ name }) => name === plug);
    if (desk.mood === "hangs") return;

    const said =
      desk.mood === "fails" || !machine ? "1 out of order" : await serve(machine, action, desk.mood);
    await writeFile(`${directory}/${answer}`, `${said}\n`);
  });

  return desk;
}

async function serve(machine: Machine, action: string, mood: "works" | "lies"): Promise<string> {
  const isOn = () => machine.isRunning();
  if (action === "status") return isOn() ? "0 Status: ON" : "2 Status: OFF";

  if (mood === "works" && action === "off" && isOn()) await machine.kill();
  if (mood === "works" && action === "on") machine.switchOn();
  return `0 Success: Powered ${action.toUpperCase()}`;
}
