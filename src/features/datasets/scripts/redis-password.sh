# shellcheck shell=sh
# The password of the Redis templates. Every user can see a command line, so it travels only in files and in the environment.

# export_password PASSWORD_FILE ENVIRONMENT_FILE runs as root. Both systemd and a shell can read the file that it writes.
export_password() {
  [ -r "$1" ] || fail redis-password "cannot read $1: write the password there, or render the unit with password=none"
  password=$(sed -n '1{s/\r$//;s/["\\$`]/\\&/g;p}' "$1")
  [ -n "$password" ] || fail redis-password "the first line of $1 is empty: write the password there"
  umask 077
  rm -f "$2"
  printf 'REDISCLI_AUTH="%s"\n' "$password" >"$2"
}

# print_directive NAME prints a line of Redis's configuration that has the password as its value.
print_directive() {
  printf '%s "%s"\n' "$1" "$(printf %s "$REDISCLI_AUTH" | sed 's/["\\]/\\&/g')"
}

configure_server() {
  [ -n "${REDISCLI_AUTH:-}" ] || fail redis-password "the password was not loaded"
  umask 077
  { print_directive requirepass; print_directive masterauth; } >"$RUNTIME_DIRECTORY/password.conf"
}

# A sentinel saves its state in its configuration, together with the passwords of its previous run. Its line "user default"
# would override requirepass.
configure_sentinel() {
  cd "$STATE_DIRECTORY" || exit
  if [ -s sentinel.conf ]; then
    sed -E '/^(requirepass|user default|sentinel auth-pass) /d' sentinel.conf
  else
    echo protected-mode no
  fi >sentinel.conf.new
  chmod 600 sentinel.conf.new
  if [ -n "${REDISCLI_AUTH:-}" ]; then
    print_directive requirepass >>sentinel.conf.new
    if grep -q '^sentinel monitor ' sentinel.conf.new; then print_directive "sentinel auth-pass $GROUP" >>sentinel.conf.new; fi
  fi
  durable_rename sentinel.conf.new sentinel.conf
}
