// nunjucks removes the line break after a block tag, and those beside a tag with a hyphen. Templates rely on this to spread one
// setting over several lines, but it must not join two settings. Only the output shows which is the case, so a marker is printed
// for each removed line break, and resolved afterwards.

import { splitWords } from "../core/unit/values.ts";
import type { Syntax } from "./language/parser.ts";

// No value can contain the markers. The first two are white space, so that `trim` removes them.
const BREAK = "\f";

/** A line break between an opening tag and a value, which is probably an item of the current setting. */
const ITEM = "\v";

/** Stands for a comment that is alone on its line. */
const COMMENT = "\x01";

/** Stands for the indentation of a tag, which Jinja2 would print. */
const INDENTATION = "\x02";
const markers = new RegExp(`([${BREAK}${ITEM}${COMMENT}${INDENTATION}]+)`, "g");

/** Renders a template so that no tag joins two settings. `refuse` is called where the output leaves that open. */
export function renderKeepingLines(
  text: string,
  syntax: Syntax,
  render: (text: string) => string,
  refuse: (message: string) => void,
): string {
  const everywhere = withMarkers(text, syntax, true);
  const outsideCaptures = withMarkers(text, syntax, false);
  const output = render(outsideCaptures);
  if (everywhere === outsideCaptures) return resolveMarkers(output, refuse);

  // A template can quote, measure or compare the text of a macro, and markers must not change the result.
  const complete = render(everywhere);
  return resolveMarkers(
    complete.replace(markers, "") === output.replace(markers, "") ? complete : output,
    refuse,
  );
}

/** Whether only a block tag, a line break and an indentation precede an offset. It looks backwards, to take constant time. */
function isAfterIndentation(text: string, offset: number): boolean {
  const pattern = /(?<=[^-]%\}\r?\n[ \t]+)/y;
  pattern.lastIndex = offset;
  return pattern.test(text);
}

/** Adds tags that print markers. Line numbers and all other output stay the same. */
function withMarkers(text: string, { tokens }: Syntax, isInCaptures: boolean): string {
  let result = "";
  let copied = 0;
  let captures = 0;
  let opening = 0;

  const insert = (offset: number, addition: string): void => {
    if (captures > 0 && !isInCaptures) return;
    result += text.slice(copied, offset) + addition;
    copied = offset;
  };

  for (const [index, { type, value, start }] of tokens.entries()) {
    if (type === "comment" || type.endsWith("-start")) {
      opening = index;
      const before = tokens[index - 1];

      // Whether the tag prints a value first, perhaps after a space.
      const isItem = /^(\{%[^%]*%\} *)?\{\{/.test(text.slice(start));
      if (value[2] === "-" && before?.type === "data" && /\n[ \t]*$/.test(before.value)) {
        insert(start, `{{- "${isItem ? ITEM : BREAK}" }}`);
      }

      const isIndented = value === "{%" && isAfterIndentation(text, start);
      if (isIndented && captures === 0) insert(start, `{% if true %}${INDENTATION}{% endif %}`);
    }

    if (type !== "comment" && !type.endsWith("-end")) continue;

    const words = type === "block-end" ? tokens.slice(opening + 1, index).map((token) => token.value) : [];
    const [tag = ""] = words;
    const isCapture = /^(macro|call|filter)$/.test(tag) || (tag === "set" && !words.includes("="));
    if (isCapture) captures++;
    if (/^end(macro|call|filter|set)$/.test(tag)) captures--;

    const end = start + value.length;
    const rest = text.slice(end);
    const isItem = isCapture || (/^(for|if|elif|else)$/.test(tag) && /^\s*\{\{/.test(rest));

    // The first line of a block that follows a backslash is meant to continue the setting.
    const isContinued = /^(for|if)$/.test(tag) && /\\\r?\n[ \t]*$/.test(tokens[opening - 1]?.value ?? "");
    const marker = isItem || isContinued ? ITEM : BREAK;
    if (tag === "switch" || value === "+%}") continue;

    if (tag === "raw" || tag === "verbatim") {
      if (/^\r?\n/.test(rest)) insert(end + rest.indexOf("\n") + 1, marker);
    } else if (value.at(-3) === "-") {
      if (/^\s*\n/.test(rest)) insert(end, `{{ "${marker}" -}}`);
    } else if (/^\r?\n/.test(rest)) {
      // The empty block removes the line break in place of the original tag.
      if (type === "block-end") insert(end, `{{ "${marker}" }}{% if false %}{% endif %}`);
      if (type === "comment") insert(end, `{{ "${COMMENT}" }}`);
    }
  }

  return result + text.slice(copied);
}

function resolveMarkers(output: string, refuse: (message: string) => void): string {
  const newline = output.includes("\r\n") ? "\r\n" : "\n";
  const pieces = output.split(markers);
  let rest = output.replace(markers, "");
  let result = "";
  let position: Position = { continued: "", line: "" };
  let skipped = 0;

  const append = (text: string): void => {
    result += text;
    position = advance(position, text);
  };

  for (const [index, piece] of pieces.entries()) {
    if (index % 2 === 0) {
      append(piece.slice(skipped));
      rest = rest.slice(piece.length);
      skipped = 0;
      continue;
    }

    if (piece.includes(BREAK) || piece.includes(ITEM)) {
      // After a backslash, it takes a second line break to end the setting.
      while (needsBreak(position, rest, !piece.includes(BREAK))) append(newline);

      // `User=nobody` can also be an environment variable, or an argument of ssh.
      if (needsBreak(position, rest, false) && !isClearlyItem(position, rest)) {
        refuse(
          `line ${result.split("\n").length} of the unit continues with a value that looks like a line of its own; put an empty line before the tag to separate them, or the value on the tag's line to join them`,
        );
      }
    }

    if (piece.includes(INDENTATION) && /[^\s=,:]$/.test(position.line) && /^[^\s,:]/.test(rest)) {
      refuse(
        `line ${result.split("\n").length} of the unit joins two words, because the indentation of a tag is removed; put a space after the tag, or write {%- to join them`,
      );
    }

    if (piece.includes(COMMENT) && position.continued !== "" && position.line.trim() === "") {
      // An empty line in place of the comment would cut the setting short.
      const { length } = /^\r?\n(?=[ \t]*\S)/.exec(rest)?.[0] ?? "";
      if (!needsBreak(position, rest.slice(length), false)) skipped = length;
    }
  }

  return result;
}

/** The end of the output so far: its last line, and the lines that this one continues. */
interface Position {
  readonly continued: string;
  readonly line: string;
}

const isComment = (line: string): boolean => /^[ \t]*[#;]/.test(line);
const continues = (line: string): boolean => /(?<!\\)(\\\\)*\\$/.test(line);

function advance({ continued, line }: Position, text: string): Position {
  const lines = (line + text).split(/\r?\n/);
  return {
    continued: lines
      .slice(0, -1)
      .filter((one) => !isComment(one))
      .reduce((before, one) => (continues(one) ? `${before}${one.slice(0, -1)} ` : ""), continued),
    line: lines.at(-1) ?? "",
  };
}

const keyOf = (text: string): string | undefined => /^[ \t]*([A-Za-z][\w.-]*)[ \t]*=/.exec(text)?.[1];
const isSection = (text: string): boolean => /^[ \t]*\[[A-Z][\w -]*\](?=[ \t]*(\r?\n|$)|[\w-]+=)/.test(text);

/** Options are in CamelCase, unlike environment variables and mount options. */
const isOption = (key = ""): boolean => /^(X-.*|[A-Z][A-Z\d]*[a-z][A-Za-z\d]*|CPU|IPTOS|IPTTL)$/.test(key);

const serviceOptions = `X-.* Accept Backlog Delegate Environment(File)? Group Nice Personality Service Slice Sockets Type UMask User
  (Exec|Limit|Memory|CPU|IO|BlockIO|NUMA|OOM|ManagedOOM|Tasks|Startup|StartLimit|Protect|Restrict|SystemCall|Syslog|TTY|Utmp|Smack|SELinux|USB)[A-Z]\\w*
  Restart\\w* Root(Directory|Hash|Image|Verity|Ephemeral)\\w* Standard(Input|Output|Error)\\w* (Load|Set|Import)Credential\\w*
  (Working|Runtime|State|Cache|Logs|Configuration)Directory\\w* Private(Tmp|Devices|Network|Users|Mounts|IPC|PIDs)
  \\w+(Sec|Paths|Directories|Images|Signal|Accounting|FailureMode|NamespacePath|FilterPath) (Pass|Unset|SetLogin)Environment
  Allowed(CPUs|MemoryNodes) AmbientCapabilities AppArmorProfile BPFProgram BusName CapabilityBoundingSet Coredump\\w+ DefaultMemory\\w+
  Device(Allow|Policy) DisableControllers DynamicUser ExitType FailureAction FileDescriptor\\w+ GuessMainPID IPAddress(Allow|Deny)
  IgnoreSIGPIPE (Keyring|Kill)Mode Listen(Stream|Datagram|FIFO|SequentialPacket|Netlink|Special|MessageQueue) LockPersonality Log(ExtraFields|FilterPatterns|LevelMax|Namespace|RateLimitBurst)
  Mount(APIVFS|Flags) NoNewPrivileges NonBlocking NotifyAccess OpenFile PAMName PIDFile PermissionsStartOnly ProcSubset RebootArgument
  RemainAfterExit RemoveIPC SecureBits SendSIG\\w+ Socket(Bind\\w+|User|Group|Mode) SuccessExitStatus SupplementaryGroups TemporaryFileSystem
  BindIPv6Only BindToDevice DirectoryMode FreeBind Pass(Credentials|Security|PacketInfo) RemoveOnStop ReusePort Symlinks What Where`;

const serviceOption = new RegExp(`^(${serviceOptions.split(/\s+/).join("|")})$`);

/** Arguments and environment variables can be in CamelCase too, so only one of systemd's options ends their continuation. */
const isServiceOption = (key = ""): boolean => isOption(key) && serviceOption.test(key);

/** In Environment= or a command, `Path=/a` can only be an item, because systemd has no such option for a service. */
const isClearlyItem = ({ continued, line }: Position, rest: string): boolean =>
  /^(Exec|Environment$)/.test(keyOf(continued + line) ?? "") &&
  keyOf(rest) !== undefined &&
  !isServiceOption(keyOf(rest));

/** Common options whose values never have an item of the form NAME=VALUE. */
const takesNoAssignments = (key: string): boolean =>
  /^(After|Before|Wants|Requires|BindsTo|PartOf|Conflicts|(Wanted|Required)By|Type|User|\w*Groups?|Nice|Restart|\w+(Sec|Paths|Directory|File)|(Limit|Memory|CPU)\w+)$/.test(
    key,
  );

/** Whether `rest` must begin on a new line. */
function needsBreak({ continued, line }: Position, rest: string, isItem: boolean): boolean {
  const blank = /^[ \t]*(\r?\n|$)/.exec(rest)?.[0];

  // An empty line ends a setting after a backslash, but not if it takes the place of the removed line break.
  if (blank !== undefined) {
    return (
      continues(line) && needsBreak(advance({ continued, line }, "\n"), rest.slice(blank.length), isItem)
    );
  }

  if (continues(line) || isSection(line)) return true;

  const key = keyOf(rest);
  if (isComment(line)) {
    return continued !== "" || isSection(rest) || isComment(rest) || (isOption(key) && !isItem);
  }

  const setting = continued + line;
  if (setting.trim() === "") return false;

  const ownKey = keyOf(setting) ?? "";
  const isInQuotes = /^(Exec|Environment$)/.test(ownKey) && splitWords(setting, "drop") === undefined;
  if (isInQuotes) return false;

  if (line.trim() === "") {
    const next = rest.replace(/^([ \t]*[#;].*\r?\n)+/, "");
    const isIndented = (line + next).search(/\S/) > continued.search(/\S/);
    const isNextOption = /^(Exec|Environment$)/.test(ownKey) ? isServiceOption : isOption;
    return isSection(next) || (isNextOption(keyOf(next)) && !isIndented && !isItem);
  }

  if (isSection(rest) || isComment(rest)) return !isItem;
  if (key === undefined) return false;
  if (isOption(key) && takesNoAssignments(ownKey)) return true;

  const isSeparated = /[\s=,:-]$/.test(line) || /^\s/.test(rest);
  return !isSeparated || (!isItem && (isOption(key) || !isOption(ownKey)));
}
