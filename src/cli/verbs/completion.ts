import { Argument, type Command } from "commander";
import { print } from "../output/terminal.ts";

// Each script passes the words to flotillactl, so that completion and program always agree. Its input and errors are closed,
// because nobody would see a question, and the shell would hang.

/** For bash the word ($2) begins after the last @, : or =. The script removes the part before that from the completions. */
const bash = `_flotillactl() {
  local line=\${COMP_LINE:0:COMP_POINT} words word
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  word=\${words[-1]}
  local IFS=$'\\n'
  COMPREPLY=($(flotillactl __complete -- "\${words[@]:1}" 2>/dev/null </dev/null))
  COMPREPLY=("\${COMPREPLY[@]#"\${word%"$2"}"}")
}
complete -o default -F _flotillactl flotillactl`;

const zsh = `#compdef flotillactl
_flotillactl() {
  local -a found
  found=("\${(@f)$(flotillactl __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null </dev/null)}")
  if [[ -n $found ]]; then compadd -a found; else _files; fi
}
compdef _flotillactl flotillactl`;

const fish = `complete -c flotillactl -a '(flotillactl __complete -- (commandline -opc)[2..-1] (commandline -ct) 2>/dev/null </dev/null)'`;

const scripts: Readonly<Record<string, string>> = { bash, zsh, fish };

export function define(command: Command): void {
  command
    .addArgument(new Argument("<shell>", "for which shell").choices(Object.keys(scripts)))
    .addHelpText("after", "\nIn bash: source <(flotillactl completion bash)")
    .action((shell: string) => print(scripts[shell] ?? ""));
}
