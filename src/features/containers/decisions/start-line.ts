// The ExecStart= line that Quadlet generates. Its words keep their quotes and escapes, so that they can be written back.

export const START_LINE = /^ExecStart=[^\n]*/m;
/** Other spaces, such as the ideographic one, are letters to systemd and Quadlet. */
export const START_WORD = /"(?:\\.|[^"\\])*"|[^ \t\r\n]+/g;

export const startWordsOf = (text: string): string[] => START_LINE.exec(text)?.[0].match(START_WORD) ?? [];
