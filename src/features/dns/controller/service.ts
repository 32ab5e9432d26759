import { createRate } from "../../../api/server/caller.ts";
import { formatAddress } from "../../../core/raft/address.ts";
import type { Consensus } from "../../../core/raft/consensus.ts";
import type { Config } from "../../../daemon/config.ts";
import { apiOf } from "../../../daemon/serve.ts";
import { systemClock } from "../../../util/clock.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Log } from "../../../util/log.ts";
import { answer } from "../decisions/zone.ts";
import type { NameService } from "../scripts/configure-resolver.ts";
import type { Names } from "./names.ts";
import { parseListen, serveDns } from "./server.ts";

/** Delay before a taken address is tried again, in milliseconds. */
const RETRY_MS = 10_000;

/** Answers DNS as soon as the address is free. Without it the member still works as a leader. */
export function keepDns(
  { listen, zone, rate }: NonNullable<Config["dns"]>,
  { find }: Pick<Names, "find">,
  { log, answered }: { readonly log: Log; readonly answered: (rcode: number) => void },
): void {
  const at = parseListen(listen);
  if (!at) throw new FlotillaError("config-invalid", `invalid address ${listen}: expected IP:PORT`);
  const count = createRate(systemClock, rate);
  const admit = (client: string): boolean => {
    try {
      count(client);
      return true;
    } catch {
      return false;
    }
  };
  let problem = "";
  const start = (): void => {
    serveDns({ ...at, admit, answered, answer: (query) => answer(query, zone, find) }).then(
      () => log("notice", `serving DNS for zone ${zone} on ${listen}`),
      (error) => {
        if (describeError(error) !== problem)
          log("error", `could not serve DNS on ${listen}: ${describeError(error)}`);
        problem = describeError(error);
        systemClock.after(RETRY_MS, start);
      },
    );
  };
  start();
}

/** All members are expected to answer on the same port, each on its own address; undefined: machines stay as they are. */
export function nameServiceOf(
  dns: Config["dns"],
  consensus: Pick<Consensus, "members">,
): NameService | undefined {
  if (!dns?.resolved) return undefined;
  const { port = 53 } = parseListen(dns.listen) ?? {};
  const hosts = () => consensus.members().map(({ address }) => apiOf(address).host);
  return {
    zone: dns.zone,
    servers: () =>
      hosts()
        .sort()
        .map((host) => formatAddress({ host, port })),
  };
}
