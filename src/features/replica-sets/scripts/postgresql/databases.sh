# shellcheck shell=bash
# shellcheck disable=SC2154 # state.sh and report.sh set the variables
# The template's databases and password parameters. PG_DATABASE_FILES lists the secret files, whose paths contain no spaces.

provision_script() {
  # shellcheck disable=SC2086 # a list
  databases_script ${PG_DATABASE_FILES:-} || return
  [ -z "${PG_PASSWORD_FILE:-}" ] || password_script "$PG_PASSWORD_FILE"
}

# An instance with an unusable secret file does not start, so that the revision is rolled back before it reaches the primary.
check_database_files() {
  provision_script >/dev/null
}

# provision SECONDS never fails. Its commits do not wait for a standby: if a failover loses them, the next primary repeats them.
provision() {
  local script
  [ -n "${PG_DATABASE_FILES:-}${PG_PASSWORD_FILE:-}" ] && [ "$role" = primary ] || return 0
  if { script=$(provision_script) && local_sql "$1" "$script" >/dev/null; } 2>"$run/provision-error"; then
    rm "$run/provision-error"
  fi
}

# Repeats a failed `provision` once a minute, and warns until it succeeds.
retry_provision() {
  [ -e "$run/provision-error" ] && [ "$role" = primary ] || return 0
  [ -n "$is_closed$blocked_by" ] || [ -z "$(find "$run/provision-error" -mmin +1)" ] || provision 2
  [ ! -e "$run/provision-error" ] ||
    warn "cannot create the databases or set their passwords: $(grep -m1 . "$run/provision-error" || echo timeout)"
}
