_flotillactl() {
  local line=${COMP_LINE:0:COMP_POINT} words word
  read -ra words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  word=${words[-1]}
  local IFS=$'\n'
  COMPREPLY=($(flotillactl __complete -- "${words[@]:1}" 2>/dev/null </dev/null))
  COMPREPLY=("${COMPREPLY[@]#"${word%"$2"}"}")
}
complete -o default -F _flotillactl flotillactl
