# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scripts of this folder share their variables
# What the processes and files of a server show when it answers no SQL.

# Sets $postmaster and $postmaster_status. Fails unless `serve` started that process: another server may have the port.
find_postmaster() {
  local lines stat
  mapfile -t -n 8 lines 2>/dev/null <"$PG_DIRECTORY/pgdata/postmaster.pid" || return
  postmaster=${lines[0]:-} postmaster_status=${lines[7]:-starting}
  [[ $postmaster =~ ^[0-9]+$ ]] && read -ra stat 2>/dev/null <"/proc/$postmaster/stat" && [ "${stat[3]}" = "$(<"$run/pid")" ]
}

# disk_progress PID... prints how many writes the device of the database has completed. A file system such as ZFS has no single
# device; it then prints how often these waiting processes have woken up.
disk_progress() {
  local number source
  read -r number source < <(findmnt -nvo MAJ:MIN,SOURCE -T "$PG_DIRECTORY" | tail -n 1)
  # The device number of btrfs is not that of its disk.
  source=$(realpath -m "$source")
  awk '{ print $5; exit }' "/sys/dev/block/$number/stat" 2>/dev/null || awk '{ print $5 }' "/sys/class/block/${source##*/}/stat" 2>/dev/null ||
    for number; do grep -s ^voluntary_ctxt_switches "/proc/$number/status" || echo ended; done
}

# Succeeds if a standby is replaying or writing a restartpoint. Other processes do not count: clients that keep connecting to a
# server that refuses them would make it look busy for good.
is_recovering() {
  local files
  mapfile -t files < <(grep -lasE '^postgres: (.*: )?(startup|checkpointer)' /proc/[0-9]*/cmdline)
  [ ${#files[@]} != 0 ] && is_working "${files[@]/%cmdline/stat}"
}

# is_working [STAT_FILE...] succeeds if the server, or those of its processes, are computing or waiting for a disk that makes
# progress. A slow server is then not a hung one.
is_working() {
  local states waiting before
  [ $# != 0 ] || set -- /proc/[0-9]*/stat
  states=$(grep -hsE "^($postmaster .*|[0-9]+ \(postgres\) . $postmaster .*)" "$@" | cut -d' ' -f1,3) || true
  case $states in
    *[Tt]*) false ;;
    *D*)
      mapfile -t waiting < <(sed -n 's/ D$//p' <<<"$states")
      before=$(disk_progress "${waiting[@]}")
      sleep 0.3
      [ "$(disk_progress "${waiting[@]}")" != "$before" ]
      ;;
    *) [[ $states = *R* ]] ;;
  esac
}

# Ends the main process, so that systemd kills the server and starts the unit again.
kill_unit() {
  kill -KILL "$(<"$run/pid")"
  role=starting
}

read_control() { control=$(postgresql_program pg_controldata "$PG_DIRECTORY/pgdata"); }

# control_value FIELD PATTERN. The server can write the file, and arithmetic would run the commands in arbitrary text.
control_value() {
  [[ $control =~ (^|$'\n')"$1":\ *($2)($'\n'|$) ]] || fail postgresql-control "pg_controldata reports no valid \"$1\" for $PG_DIRECTORY/pgdata"
  echo "${BASH_REMATCH[2]}"
}

lsn='[0-9A-F]{1,8}/[0-9A-F]{1,8}'
bytes_of() { echo $((0x${1%/*} << 32 | 0x${1#*/})); }
lsn_of() { printf %X/%X $(($1 >> 32)) $(($1 & 0xFFFFFFFF)); }

# Prints the system identifier, and then "TIMELINE START" for the newest timeline and its ancestors, newest first. A standby
# follows the newest history file that it has.
timelines() {
  # shellcheck disable=SC2016
  "${as_postgres[@]}" env -C "$PG_DIRECTORY/pgdata" bash -ec 'od -An -N8 -tu8 global/pg_control; shopt -s nullglob; files=(pg_wal/????????.history)
    [ ${#files[@]} = 0 ] || { echo "${files[-1]:7:8}"; tac "${files[-1]}"; }' 9>&- | {
    local system timeline=1 parent start
    read -r system
    [[ $system =~ ^[0-9]+$ ]] || fail postgresql-control "cannot read the system identifier of $PG_DIRECTORY/pgdata"
    echo "$system"
    if read -r parent && [[ $parent =~ ^[0-9A-F]{8}$ ]]; then timeline=$((0x$parent)); fi
    while read -r parent start _; do
      [[ $parent =~ ^[0-9]+$ && $start =~ ^$lsn$ ]] || continue
      echo "$timeline $start"
      timeline=$parent
    done
    echo "$timeline 0/0"
  }
}

# Sets $timeline. Two standbys that are promoted independently choose the same number, so the start is a part of the name.
identify_timeline() {
  local all system number start
  all=$(timelines)
  { read -r system; read -r number start; } <<<"$all"
  timeline=$system:$number:$start
}

# segments_end TIMELINE POSITION prints where the consecutive segment files from that position end.
segments_end() {
  local size segment name
  size=$(control_value 'Bytes per WAL segment' '[1-9][0-9]*')
  for ((segment = $2 / size; ; segment++)); do
    printf -v name %08X%08X%08X "$1" $((segment * size >> 32)) $((segment % (0x100000000 / size)))
    [ -e "$PG_DIRECTORY/pgdata/pg_wal/$name" ] || break
  done
  echo $((segment * size))
}

# Prints the position after the last complete record in pg_wal, which is where replay ends.
wal_end() {
  local all checkpoint number start end limit=$((1 << 62)) output=''
  read_control
  checkpoint=$(bytes_of "$(control_value 'Latest checkpoint location' "$lsn")")
  all=$(timelines)
  while read -r number start; do
    start=$(bytes_of "$start")
    [ "$start" -gt "$checkpoint" ] || start=$checkpoint
    # pg_waldump prints no statistics if it runs into a missing file.
    end=$(segments_end "$number" "$start")
    [ "$end" -le "$limit" ] || end=$limit
    if [ "$end" -gt "$start" ]; then
      # The end of the WAL is an error to pg_waldump.
      output=$(postgresql_program pg_waldump -p "$PG_DIRECTORY/pgdata/pg_wal" --stats -t "$number" -s "$(lsn_of "$start")" -e "$(lsn_of "$end")" 2>&1) || true
      if [[ $output =~ WAL\ statistics\ between\ $lsn\ and\ ($lsn) ]]; then bytes_of "${BASH_REMATCH[1]}"; return; fi
      # After any other error, the parent timeline would give too low a position.
      [[ $output = *'could not find a valid record'* ]] || break
    fi
    [ "$start" != "$checkpoint" ] || break
    limit=$start
  done <<<"${all#*$'\n'}"
  fail postgresql-wal "cannot find the end of the WAL in $PG_DIRECTORY/pgdata: ${output##*$'\n'}"
}

# Whether a rebuilt server has replayed enough WAL to do without its primary. PostgreSQL 19 pads positions with zeros.
is_consistent() {
  read_control
  [ ! -e "$PG_DIRECTORY/pgdata/backup_label" ] && [[ $(control_value 'Backup start location' "$lsn") =~ ^0/0+$ ]] &&
    [ "$(wal_end)" -ge "$(bytes_of "$(control_value 'Minimum recovery ending location' "$lsn")")" ]
}

# A server that somebody started by hand would keep the instance down, and serve data that nobody replicates.
stop_other_server() {
  local pgdata=$PG_DIRECTORY/pgdata pid
  read -r pid 2>/dev/null <"$pgdata/postmaster.pid" && [[ $pid =~ ^[0-9]+$ ]] || return 0
  [ "/proc/$pid/cwd" -ef "$pgdata" ] && [ "$(cat "/proc/$pid/comm")" = postgres ] || return 0
  echo "stopping process $pid, a server that was started outside $FLOTILLA_UNIT"
  postgresql_program pg_ctl stop --silent -D "$pgdata" -m fast -t 10 || postgresql_program pg_ctl stop --silent -D "$pgdata" -m immediate
}
