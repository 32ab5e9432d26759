export LC_ALL=C PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
check() {
  if w="${1// /\\040}" awk '$5 == ENVIRON["w"] { found = 1 } END { exit !found }' /proc/self/mountinfo; then
    [ "$2" = yes ] || echo "another file system is already mounted at $1"
    return
  fi
  above=$1
  while [ ! -e "$above" ]; do above=${above%/*} above=${above:-/}; done
  if [ "$above" != "$1" ] && [ ! -w "$above" ]; then echo "$1 cannot be created because $above is read-only"
  elif [ "$above" = "$1" ] && [ ! -d "$1" ] && [ ! -f "$3" ]; then echo "$1 is not a directory"
  elif [ "$3" ] && [ ! -e "$3" ]; then echo "$3 is missing"
  elif [ "$4" ] && ! command -v "mount.$4" >/dev/null; then echo "mount.$4 is not installed"
  elif [ "$5" ] && ! timeout @SERVER_S_MAX@ bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$5" "$6"; then echo "$5 is not reachable on port $6"
  fi
}
number=0
while [ "$1" != -- ]; do
  { problem=$(check "$@" 2>/dev/null) && [ "$problem" ] && echo "mount $number $problem"; } &
  number=$((number + 1))
  shift 6
done
shift
[ $# = 0 ] || systemctl show --property=Id,InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic -- "$@"
wait
