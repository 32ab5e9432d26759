/** One message of a stream of server-sent events. */
export interface StreamMessage {
  readonly id: string | undefined;
  readonly event: string;
  readonly data: string;
}

/** Reads messages from the chunks of a stream. Only the form that our own server writes is supported. */
export function createEventReader() {
  let rest = "";
  let last = "";
  return {
    read: (chunk: string): StreamMessage[] => {
      // A long message comes in many chunks. Its end is looked for only in what is new.
      const isEnded = (last + chunk).includes("\n\n");
      last = chunk.at(-1) ?? last;
      rest += chunk;
      if (!isEnded) return [];

      const blocks = rest.split("\n\n");
      rest = blocks.pop() ?? "";

      return blocks.flatMap((block) => {
        const fieldOf = (name: string) =>
          block
            .split("\n")
            .find((line) => line.startsWith(`${name}: `))
            ?.slice(name.length + 2);

        const data = fieldOf("data");
        return data === undefined ? [] : [{ id: fieldOf("id"), event: fieldOf("event") ?? "message", data }];
      });
    },
  };
}
