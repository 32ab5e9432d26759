# shellcheck shell=sh
# The start and the end of a container of a Compose project. These functions are part of compose.sh.

# stop_with_unit CONTAINER is for ExecStartPost=. systemd skips ExecStop= for a unit that has not finished its start.
stop_with_unit() {
  started_container=$1
  trap 'podman stop --ignore "$started_container" >/dev/null; exit' TERM
}

# await_health CONTAINER SECONDS waits as long as the container runs, because a failure would make systemd kill it, perhaps in the
# middle of an import. After SECONDS the start counts as late.
await_health() {
  stop_with_unit "$1"
  late=$(($(date +%s) + $2))
  limit=$(podman container inspect --format '{{with .Config.Healthcheck}}{{if ne (index .Test 0) "NONE"}}{{.Timeout.Seconds}}{{end}}{{end}}' "$1") ||
    fail "$1 has exited before it was healthy"
  [ -n "$limit" ] || fail "$1 has no health check, but another service waits for service_healthy: add healthcheck to the service"
  [ "$limit" != 0 ] || limit=30
  failures=0
  # In the background, a check does not delay the trap.
  until check_container "$1" $((${limit%.*} + 2)) & wait $!; do
    # Podman can also fail because the check was slow, or because a snapshot has paused the container.
    kill -0 "${MAINPID:-}" 2>/dev/null || fail "$1 has exited before it was healthy"
    if [ "$(date +%s)" -ge $late ] && [ ! -e "$RUNTIME_DIRECTORY/@late" ]; then
      : >"$RUNTIME_DIRECTORY/@late"
      said=$(podman container inspect --format '{{range .State.Health.Log}}{{println .Output}}{{end}}' "$1" | grep . | tail -n 1)
      echo "$1 is not healthy after $2 s, and keeps running${said:+; its check said: $said}" >&2
    fi
    if [ $((failures += 1)) -le 10 ]; then sleep 0.25; else sleep 1; fi
    # The leader pauses the checks while it measures whether a late release is working. It renews the file meanwhile.
    while [ -e "$RUNTIME_DIRECTORY/@paused" ] && [ -n "$(find "$RUNTIME_DIRECTORY/@paused" -newermt '-20 seconds')" ]; do sleep 1; done
  done
}

has_job() { [ -n "$(systemctl show -P Job "$1")" ]; }

# await_start UNIT waits until the unit's container runs, or its start has failed.
await_start() {
  while has_job "$1" && [ "$(systemctl show -P SubState "$1")" != start-post ]; do sleep 0.5; done
}

# await_optional UNIT waits until the unit's container is healthy or late, or its start has failed.
await_optional() {
  while has_job "$1" && [ ! -e "${RUNTIME_DIRECTORY%/*}/${1%.service}/@late" ]; do sleep 1; done
}

# accept_stop UNIT STATUS... A container that ends with one of these statuses has not failed if it was being stopped.
accept_stop() {
  case "${SERVICE_RESULT:-} $* " in
    exit-code*" ${EXIT_STATUS:-} "*)
      if systemctl list-jobs --no-legend "$1" | grep -qE ' (stop|restart) '; then systemctl reset-failed "$1"; fi
      ;;
  esac
}
