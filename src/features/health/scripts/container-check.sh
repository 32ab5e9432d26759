# shellcheck shell=sh
# Before 5.6, Podman never ends a health check that hangs. Its processes stay in the container even if Podman is killed.

# kill_check TAG. The conmon of a check inherits Podman's environment, and its child leads a process group.
kill_check() {
  grep -slx conmon /proc/[0-9]*/comm | cut -d/ -f3 | while read -r monitor; do
    grep -sqzx "FLOTILLA_CHECK=$1" "/proc/$monitor/environ" || continue
    grep -slx "PPid:.$monitor" /proc/[0-9]*/status | cut -d/ -f3 | while read -r child; do
      kill -s KILL -- "-$child" "$child" 2>/dev/null || true # It may have ended meanwhile.
    done
  done
}

# run_check SECONDS ARGUMENT... returns Podman's status, or 137 if the check was killed after that time. Its output goes to stderr.
run_check() {
  check_seconds=$1
  shift
  {
    status=0
    # Podman gets time to remove its record of a killed check.
    FLOTILLA_CHECK=$$ timeout $((check_seconds + 3)) sh -c '@TIME_LIMIT@' sh \
      podman --events-backend=none --log-level=error "$@" >&2 || status=$?
    echo $status
  } | (
    if status=$(timeout "$check_seconds" cat); then exit "${status:-137}"; fi
    kill_check $$
    cat >/dev/null
    exit 137
  )
}

# check_container CONTAINER SECONDS
check_container() { run_check "$2" healthcheck run "$1" 2>/dev/null; }
