# shellcheck shell=sh
# Prints "INDEX EXISTS STATE HOLDS PATH" for each argument that exists or is on a disk of its own. ~ stands for each home directory.
report() {
  state=$(path_state "$1")
  if [ -e "$1" ]; then exists=yes; else exists=no; fi
  [ "$exists $state" = 'no empty' ] || printf '%s\n' "$index $exists $state $(holdings "$1") $1"
}

# See `holdings` in inspect-paths.ts.
holdings() {
  if [ -f "$1" ] && [ -s "$1" ]; then
    if head -c 15 -- "$1" | grep -qaxF 'SQLite format 3'; then echo sqlite; else echo bytes; fi
  elif [ -d "$1" ] && [ "$state" = contents ] && first=$(find -H "$1" ! -type d -print -quit) && [ -z "$first" ]; then
    echo directories
  else
    echo other
  fi
}

index=0
for path; do
  case $path in
    /*) report "$path" ;;
    *) for home in /root /home/*; do [ ! -e "$home${path#?}" ] || report "$home${path#?}"; done ;;
  esac
  index=$((index + 1))
done
