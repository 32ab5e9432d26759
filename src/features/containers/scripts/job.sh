# shellcheck shell=sh
# job.sh start COMMAND... | complete. Runs the container of a Compose service, unless the project's data have its result already.
set -eu
record='@RECORD@'
note='/run/flotilla-compose/@jobs/@UNIT@'

# The hash of a definition does not cover its secrets, which include the environment.
revision() (
  cd "${0%/*}"
  # shellcheck disable=SC2043 # a list of names
  for secret in @SECRETS@; do sha256sum "$secret"; done | { echo '@HASH@' && cat; } | sha256sum | cut -c1-64
)

# Notes which revision starts, and in which run of the project. A release replaces this script while the container still runs.
note_start() {
  mkdir -p "${note%/*}"
  present_run=$(systemctl show -P InvocationID '@PROJECT@.service') started=$(revision)
  (umask 077 && echo "$started $present_run" >"$note")
}

started='' run=''
[ ! -e "$note" ] || read -r started run <"$note"

case $1 in
  start)
    shift
    note_start

    # A move, a reboot and a restore start the project anew. A second start within one run of it was asked for, as by restart.
    if [ "$run" != "$present_run" ] && grep -qsx "$started" "$record"; then
      echo "This job has completed with the project's present data, and is not repeated. flotillactl restart repeats it."
      [ -z "${NOTIFY_SOCKET:-}" ] || systemd-notify --ready
      exit
    fi

    [ ! -e "$record" ] || { rm "$record" && sync -d "${record%/*}"; }
    exec "$@"
    ;;
  complete)
    [ -n "$started" ] || note_start
    ! grep -qsx "$started" "$record" || exit 0

    # The record must not survive a power cut without the result.
    sync -f "${record%/*}"
    durable_write "$record" echo "$started"
    ;;
esac
