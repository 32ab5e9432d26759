// An SSH connection whose commands are answered by a function.
import { Duplex, PassThrough } from "node:stream";
import { createLifetime } from "../../../src/core/machine/ssh/lifetime.ts";
import type { Connection } from "../../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../../src/util/clock.ts";

const MARKER = "<flotilla-output>";

export interface Answer {
  /** Printed at once. */
  readonly greeting?: string;
  /** Called at the end of the input. It returns the output, or throws the error output. */
  finish(input: Buffer): string;
}

/** The inverse of `loginCommand`. */
function argumentsOf(command: string): string[] {
  const line = command
    .slice(command.lastIndexOf(" sh '") + 5, -1)
    .replace(/\\n|\\0(\d{3})/g, (_, octal) =>
      octal ? String.fromCharCode(Number.parseInt(octal, 8)) : "\n",
    );

  const words = line.match(/(?:'[^']*'|\\'|[^' ])+/g) ?? [];
  return words.map((word) => word.replace(/'([^']*)'|\\(')/g, "$1$2"));
}

function openChannel({ greeting = "", finish }: Answer): Duplex {
  const stderr = new PassThrough();
  const input: Buffer[] = [];

  const exit = (): void => {
    let status = 0;
    try {
      channel.push(Buffer.from(finish(Buffer.concat(input))));
    } catch (error) {
      stderr.push(Buffer.from(error.message));
      status = 1;
    }

    setImmediate(() => channel.emit("close", status));
  };

  const channel = new Duplex({
    emitClose: false,
    read() {},
    write(chunk, _encoding, done) {
      input.push(chunk);
      done();
    },
    final(done) {
      setImmediate(exit);
      done();
    },
  });

  setImmediate(() => {
    stderr.push(Buffer.from(MARKER));
    channel.push(Buffer.from(MARKER + greeting));
  });

  return Object.assign(channel, { stderr });
}

export function fakeConnection(at: string, answer: (argv: string[]) => Answer): Connection {
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void): void =>
    opened(undefined, openChannel(answer(argumentsOf(command))));

  const client = { exec } as unknown as Connection["client"];
  return { client, user: "root", at, clock: systemClock, life: createLifetime(), limitSilence() {} };
}
