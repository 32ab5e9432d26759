import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { host } from "./loopback.ts";

const TICK_MS = 10;

/** Proxies on loopback whose connections share one bandwidth, in the direction from the caller. */
export function createSlowLink(bitsPerSecond: number) {
  const flows = new Map<Socket, Socket>();
  const closers: (() => void)[] = [];
  let carriedBytes = 0;

  const timer = setInterval(() => {
    const waiting = [...flows].filter(([from]) => from.readableLength > 0);
    const share = Math.floor((bitsPerSecond * TICK_MS) / 8000 / waiting.length);
    for (const [from, to] of waiting) {
      const bytes = from.read(Math.min(share, from.readableLength));
      carriedBytes += bytes.length;
      to.write(bytes);
    }
  }, TICK_MS);

  return {
    carriedBytes: () => carriedBytes,
    /** Returns the port that leads to `port`. */
    proxy: async (port: number): Promise<number> => {
      const server = createServer({ noDelay: true }, (from) => {
        const to = connect({ host, port, noDelay: true });

        const close = () => {
          flows.delete(from);
          from.destroy();
          to.destroy();
        };

        for (const socket of [from, to]) socket.on("error", close).on("close", close);
        closers.push(close);
        flows.set(from, to);
        to.pipe(from);
      });

      closers.push(() => server.close());
      await once(server.listen(0, host), "listening");
      return server.address().port;
    },
    /** The present connections carry nothing more, as during TCP's back-off. New ones work. */
    stall: () => flows.clear(),
    close: () => {
      clearInterval(timer);
      for (const close of closers) close();
    },
  };
}
