# shellcheck shell=sh
# The scripts in this folder only define functions. program.ts joins them, and they run with `sh -e`.

# fail CODE MESSAGE
fail() {
  echo "$1: $2" >&2
  exit 1
}

# has_data DIRECTORY. The cluster's probes for shared storage do not count.
has_data() {
  [ -n "$(ls -A -I '.flotilla-shared-*' "$1" 2>/dev/null)" ]
}

# confined USER COMMAND... runs a program that a service can influence, without root's privileges, environment and locks.
# USER is a name or UID:GID. The environment is emptied first, because USER can read that of its processes in /proc.
# Variables whose names match the regular expression $kept_variables remain: a password must not become an argument of `env`.
confined() (
  user=$1 groups=--clear-groups removed=-i
  shift
  case $user in *:*) ;; *) user=$user:$(id -g -- "$user") groups=--init-groups || exit ;; esac
  set -- -- "$@"
  [ "$(id -u)" != 0 ] || set -- --reuid="${user%:*}" --regid="${user#*:}" "$groups" "$@"
  [ -z "${kept_variables:-}" ] || removed=$(awk -v kept="$kept_variables" 'BEGIN { for (name in ENVIRON) if (name !~ kept) print "-u" name }') || exit
  # shellcheck disable=SC2086 # a list of options
  exec env $removed PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C setpriv --no-new-privs "$@" \
    3>&- 4>&- 5>&- 6>&- 7>&- 8>&- 9>&-
)

# hook KIND NAME [ARGUMENT...] calls the function KIND_NAME of kinds/, if the kind has it.
hook() {
  hook=$(echo "${1:-files}_$2" | tr - _)
  shift 2
  [ "$(command -v "$hook")" != "$hook" ] || "$hook" "$@"
}
