# shellcheck shell=sh
# The placement marker of a data directory, which restore-guard.sh describes. These functions also go into the Exec lines of units,
# so they must not contain single quotes.

# read_placement DIRECTORY sets $marker to the file, and $placement to the last placement in which the service used the directory,
# or 0. It usually starts no process, because it runs every few seconds and during a failover.
read_placement() {
  marker=$1.flotilla-stay placement=0 marked=""
  if [ -L "$1" ] || [ "${1%[/.]}" != "$1" ]; then marker=$(readlink -m "$1").flotilla-stay; fi
  [ -f "$marker" ] || return 0
  while IFS= read -r marked || [ -n "$marked" ]; do
    case $marked in "" | *[!0-9]*) ;; *) if [ "$marked" -gt "$placement" ]; then placement=$marked; fi ;; esac
    marked=""
  done <"$marker"
}

# name_aside DIRECTORY sets $aside to an unused name for its present data.
name_aside() {
  aside=$1.before-$(date +%Y%m%dT%H%M%S)
  while [ -e "$aside" ]; do aside=$aside.$$; done
}

# set_aside DIRECTORY [keep-marker] renames it to $aside. The marker stays if the data that replace these count as the same placement.
set_aside() {
  read_placement "$1" && name_aside "$1" && mv -T "$1" "$aside" || return
  [ "${2:-}" = keep-marker ] || [ ! -e "$marker" ] || mv -T "$marker" "$aside.flotilla-stay" || return
  echo "$1 was renamed to $aside"
}
