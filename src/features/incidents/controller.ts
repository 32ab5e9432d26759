import type { ControllerHooks } from "../../core/leader/hooks.ts";
import { agreeOn, createQueue } from "../../core/leader/queue.ts";
import { decideOutageEnd } from "./decisions.ts";

export const hooks: ControllerHooks = {
  controllers: [
    {
      label: "outages",
      watches: ["units"],
      create: (leader) =>
        createQueue(
          leader,
          agreeOn(leader, (now, unit) => decideOutageEnd(now, leader, unit)),
        ),
    },
  ],
};
