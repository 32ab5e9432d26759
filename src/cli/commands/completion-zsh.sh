#compdef flotillactl
_flotillactl() {
  local -a found
  found=("${(@f)$(flotillactl __complete -- "${(@)words[2,CURRENT]}" 2>/dev/null </dev/null)}")
  if [[ -n $found ]]; then compadd -a found; else _files; fi
}
compdef _flotillactl flotillactl
