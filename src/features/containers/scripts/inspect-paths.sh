# shellcheck shell=sh
# Prints "INDEX EXISTS STATE PATH" for each argument that exists or is on a disk of its own. ~ stands for each home directory.
report() {
  state=$(path_state "$1")
  if [ -e "$1" ]; then exists=yes; else exists=no; fi
  [ "$exists $state" = 'no empty' ] || printf '%s\n' "$index $exists $state $1"
}

index=0
for path; do
  case $path in
    /*) report "$path" ;;
    *) for home in /root /home/*; do [ ! -e "$home${path#?}" ] || report "$home${path#?}"; done ;;
  esac
  index=$((index + 1))
done
