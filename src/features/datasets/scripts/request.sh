# shellcheck shell=sh
# The commands that the leader runs over SSH for `flotillactl backup`.

property() { systemctl show -P "$2" -- "$1"; }

# setting UNIT NAME prints a variable of the unit's Environment=, which systemctl quotes for a shell.
setting() (
  eval "export $2= $(property "$1" Environment)"
  printenv "$2"
)

# in_unit UNIT SECONDS PROGRAM OPTIONS RESTORE_UNIT ARGUMENT... runs PROGRAM in a transient unit, which ends at its timeout even
# if the connection is lost. It gets the environment of RESTORE_UNIT if that uses restic, and otherwise that of UNIT.
# systemd reads the secret files, so no password is in an argument.
in_unit() {
  unit=$1 limit=$2 program=$3 options=$4 restore=$5
  shift 5
  [ "$(property "$unit" LoadState)" = loaded ] || fail unit-not-loaded "$unit is not loaded on this machine"
  # systemd would expand ${...} in arguments, so the texts are passed as variables.
  # shellcheck disable=SC2016
  set -- --setenv="SAVED_KIND=$(setting "$unit" BACKUP_KIND)" --setenv="SAVED_CHECK=$(setting "$unit" BACKUP_VERIFY)" \
    --setenv="SCRIPT=$program" /bin/sh -ec 'eval "export $SETTINGS"; eval "$SCRIPT"' backup "$@"
  [ -z "$restore" ] || [ -z "$(setting "$restore" BACKUP_RESTIC)" ] || unit=$restore
  while read -r file; do
    [ -z "$file" ] || set -- -p "EnvironmentFile=${file% (ignore_errors=*}" "$@"
  done <<END
$(property "$unit" EnvironmentFiles)
END
  # Unmounting the repository stops the transient unit instead of waiting for it.
  repository=$(setting "$unit" RESTIC_REPOSITORY)
  mount=$(systemd-escape --path --suffix=mount "$(timeout 5 findmnt -nro TARGET -T "${repository:-/}" || echo /)")
  # systemd-run reports success for a program that SIGTERM has ended. The check is passed as a variable, because a reload of
  # systemd 252 corrupts "$" and ";" in the commands of a transient unit.
  # shellcheck disable=SC2016
  report_stop='case $SERVICE_RESULT:$EXIT_CODE in success:killed | timeout:killed) echo "backup-interrupted: stopped by systemd" >&2; exit 1 ;; esac'
  began=$(date +%s) status=0
  # shellcheck disable=SC2086 # $options is a list of words
  systemd-run --quiet --wait --pipe --collect --service-type=exec -p "RuntimeMaxSec=$limit" -p TimeoutStopSec=5 \
    -p "PartOf=$mount" -p "After=$mount" --setenv="REPORT_STOP=$report_stop" -p "ExecStopPost=/bin/sh -c 'printenv REPORT_STOP | sh'" \
    $options --setenv="SETTINGS=$(property "$unit" Environment)" "$@" || status=$?
  [ $status = 0 ] || [ $(($(date +%s) - began)) -lt "$limit" ] || echo "backup-timeout: exceeded the timeout of $limit s" >&2
  [ $status = 0 ] || [ "$unit" != "$restore" ] || echo "(using the settings and the secret file of $unit)" >&2
  return $status
}

# with_input COMMAND... gives the command the standard input of the program, which backup-script.ts saves as descriptor 5.
with_input() { "$@" <&5; }

# cancel TRANSIENT_UNIT. The unit may have ended by itself.
cancel() { systemctl stop -- "$1" 2>/dev/null || [ "$(property "$1" LoadState)" = not-found ]; }

# The journal goes to stdout, because the leader keeps only the end of stderr.
show_journal() {
  journalctl --sync || echo "the journal may be incomplete"
  journalctl --quiet --no-pager --output=cat "$@"
  exit 1
}

start() {
  timeout "$2" systemctl start -- "$1" && return
  [ $? = 124 ] || return 1
  echo "backup-timeout: the backup is still running; its output so far:"
  show_journal _SYSTEMD_INVOCATION_ID="$(property "$1" InvocationID)" --lines=20
}

# run UNIT SECONDS. A run that is under way may lack the latest writes, so another run follows it.
run() {
  [ "$(property "$1" ActiveState)" != activating ] || start "$@" || echo "the previous run failed"
  since=$(date +%s)
  # Without this record, even an unchanged dataset gets a snapshot.
  lock=$(setting "$1" BACKUP_LOCK)
  [ -z "$lock" ] || rm -f "$lock.current"
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    if start "$@"; then
      [ "$(property "$1" Result)" = exec-condition ] || [ "$(property "$1" ExecMainStatus)" = 75 ] || return 0
      case " $(property "$1" Environment) " in
        *" BACKUP_COPY= "*) echo "backup-no-machine: no standby machine is available" ;;
        *) echo "backup-skipped: the service is not running" ;;
      esac
      return 1
    fi
    # A unit that was just replaced has to wait for its gate.
    [ "$(property "$1" AssertResult)" = no ] || break
    sleep 0.5
  done
  show_journal --unit="$1" --since="@$since" --lines=50
}

# ask REQUEST_FILE SNAPSHOT [TIME [archive | standby HOST HOST_KEY]]
ask() {
  request=$1
  shift
  umask 077
  mkdir -p "${request%/*}"
  rm -f "$request.done"
  printf '%s\n' "$@" >"$request.new"
  mv -T "$request.new" "$request"
}

asked() { sed 1q "$1.done" 2>/dev/null || echo none; }

# Some restore units with a script of their own leave the marker file after a failure, where it would change the next restore.
withdraw() {
  rm -f "$1"
  directory=$(setting "${1##*/}" BACKUP_DIRECTORY)
  [ -z "$directory" ] || rm -f "$directory.restore-time"
}
