# shellcheck shell=bash
# Runs a command in (exec) or beside (run) a service, as a transient unit. A drop-in gives that unit the service's own lines, so
# systemd reads the secrets, and the fence of an exclusive service covers it.
# Arguments: ENTRYPOINT USER DIRECTORY VARIABLES MODE SERVICE NAME --pty|--pipe COUNT WORDS START_SCRIPT WATCH_SCRIPT SSH_CLIENT.
# The first four may be empty. ENTRYPOINT, DIRECTORY and WORDS are quoted for ExecStart=. VARIABLES is a file of assignments.
entrypoint=$1 user=$2 workdir=$3 variables=()
[ -z "$4" ] || { mapfile -d '' variables <"$4" && rm "$4"; } || exit
shift 4
mode=$1 unit=$2 name=$3 io=$4 count=$5 words=$6
directory=@UNITS@/$name.service.d permit=@FILES@/$unit/$name not_active=3
export LC_ALL=C SYSTEMD_PAGER='' SYSTEMD_COLORS=0 SYSTEMD_ADJUST_TERMINAL_TITLE=0 SYSTEMD_TINT_BACKGROUND=0
umask 022

refuse() {
  printf 'Error: %s\nHint: %s\n' "$2" "$3" >&2
  exit "$1"
}

declare -A shown
show() {
  local key value
  shown=()
  while IFS='=' read -r key value; do shown[$key]=$value; done < <(systemctl show --all --property="$2" -- "$1")
}

# Replaces the specifiers in $line that would name the transient unit.
expand() {
  local stem=${unit%.service} prefix instance='' letter value
  prefix=${stem%%@*}
  [[ $stem != *@* ]] || instance=${stem#*@}
  line=${line//%%/$'\1'}
  # The command has its own pinned mounts: see pinned-mounts.ts.
  line=${line//flotilla-mounts\/%N/flotilla-mounts/$name}
  # It also has its own view of the files that have a path: see paths.sh.
  line=${line//%n.view/$name.service.view}
  [[ $line != *'/flotilla-paths.sh '@(show|hide)' %n' ]] || line="${line% *} $name.service"
  for letter in n N p P i I j J f d; do
    [[ $line == *%$letter* ]] || continue
    case $letter in
      n) value=$unit ;;
      N) value=$stem ;;
      p | P) value=$prefix ;;
      i | I) value=$instance ;;
      j | J) value=${prefix##*-} ;;
      f) value=$(systemd-escape --unescape --path -- "${instance:-$prefix}") ;;
      d) if [ "$mode" = exec ]; then value=/run/credentials/$unit; else continue; fi ;;
    esac
    [[ $letter != [PIJ] ]] || value=$(systemd-escape --unescape -- "$value")
    line=${line//%$letter/"${value//%/$'\1'}"}
  done
  line=${line//$'\1'/%%}
}

# Whether the command gets an option of [Service]. Under exec, the sandbox is that of the running process.
inherits() {
  case $1 in
    Environment | EnvironmentFile | PassEnvironment | UnsetEnvironment | DynamicUser | UMask | Slice | IPAddress* | Limit*) ;;
    RuntimeDirectory | StateDirectory | CacheDirectory | LogsDirectory | ConfigurationDirectory) [ "$prepares" ] ;;
    ExecCondition | ExecSt* | ExecReload* | Type | ExitType | RemainAfterExit | GuessMainPID | PIDFile | BusName | NotifyAccess | \
      Restart* | Timeout* | Runtime*Sec | Watchdog* | SuccessExitStatus | Sockets | OpenFile | FileDescriptorStore* | \
      Standard* | TTY* | Utmp* | StartLimit* | FailureAction | RebootArgument) false ;;
    *) [ "$mode" = run ] ;;
  esac
}

# Prints an ExecStartPre= that leaves the command's input and output alone.
quiet_step() { echo "ExecStartPre=${1%%[!-]*}/bin/sh -c 'exec \"\$\$@\" </dev/null >/dev/null' sh ${1#-}"; }

# Sorts the lines of the installed service into $settings, $steps, $pins, $asserts, $lease, $start, $start_record, $data_paths,
# $is_container and $is_repair.
read_service() {
  local whole='' section='' key continued='(^|[^\])(\\\\)*\\$'
  while IFS= read -r line; do
    line=${line#$'\xef\xbb\xbf'} line=${line%$'\r'}
    [[ ! $line =~ ^[[:space:]]*[#\;] ]] || continue
    whole+=$line
    if [[ $line =~ $continued ]]; then whole="${whole%?} " && continue; fi
    read -r line <<<"$whole"
    whole='' key=${line%%[ =$'\t']*}
    case $section$line in
      "${section}["*) section=$line && [ "$line" = '[X-Container]' ] && is_container=yes ;;
      '[Unit]AssertPathExists=@BARRIER@') is_repair=yes asserts+=("AssertPathExists=$permit") ;;
      '[Unit]Assert'*=@RUN@/*) asserts+=("$line") ;;
      '[Unit]Requisite=flotilla-lease'*) lease=${line#*=} ;;
      # The other containers of a Compose project may be stopped too.
      '[Service]ExecStartPre='*'.prepare.sh expect_active '* | '[Service]ExecStartPre='*'.prepare.sh await_'*) ;;
      # This records that the data may have changed here, even if no leader sees it.
      '[Service]ExecStartPost=-+/bin/cp @RUN@/'*) expand && start_record=${line#*=} ;;
      '[Service]ExecStartPre='*'.prepare.sh pin_mount '* | '[Service]ExecStopPost='*'.prepare.sh unpin_mounts '*) expand && pins+=("$line") ;;
      '[X-Flotilla]Data'[\ =]*) expand && data_paths+=" ${line#*=}" ;;
      # These load a pinned image, and provide the volumes and files of a Compose service.
      '[Service]ExecStartPre='*'/podman.sh load' | '[Service]ExecStartPre='*'.prepare.sh '* | '[Service]ExecStartPre='*'/flotilla-pruned.sh '*)
        expand && steps+=("$(quiet_step "${line#*=}")") ;;
      # This provides the files that have a path in File= or Secret=.
      '[Service]ExecCondition='*'/flotilla-paths.sh show '* | '[Service]ExecStopPost='*'/flotilla-paths.sh hide '*)
        [ "$mode" = exec ] || { expand && settings+=("$line"); } ;;
      '[Service]'?*)
        expand
        # A command is no run of a Compose job, so it starts without job.sh.
        if [ "$key" = ExecStart ]; then read -r start <<<"${line#*=}" && start=${start#*/flotilla-job.sh start }
        elif inherits "$key"; then settings+=("$line"); fi
        ;;
    esac
  done <<<"$1"
}

# systemd would reset the owner and mode of these directories under the running service, so the command only gets access to them.
share_directories() {
  local kind path paths all
  for kind in Runtime:/run State:/var/lib Cache:/var/cache Logs:/var/log Configuration:/etc; do
    read -ra paths <<<"${shown[${kind%:*}Directory]}"
    all=''
    for path in "${paths[@]}"; do
      path=${kind#*:}/${path%%:*} all+=:$path
      [ "$mode" = exec ] || [ "${shown[ProtectSystem]}$root" = no ] || settings+=("BindPaths=-$path")
    done
    kind=${kind%:*}
    [ -z "$all" ] || settings=("Environment=${kind^^}_DIRECTORY=${all#:}" "${settings[@]}")
  done
}

# Distributes the user's variables over two files, because every user can see a command line. Podman's own environment stays as it is,
# except for a value with a line break, which its file cannot hold.
sort_variables() {
  local variable key value special
  for_systemd='' for_podman='' podman_variables=''
  for variable in "${variables[@]}"; do
    key=${variable%%=*} value=${variable#*=}
    if [[ $is_container && $value != *[$'\n\r']* ]]; then for_podman+=$variable$'\n' && continue; fi
    [[ $key =~ ^[A-Za-z_][A-Za-z0-9_]*$ ]] ||
      refuse 1 "systemd cannot pass the variable $key" "use only letters, digits and _ in its name, or run: env $key=VALUE COMMAND"
    for special in "\\" '"' '$' '`'; do value=${value//"$special"/\\"$special"}; done
    for_systemd+="$key=\"$value\""$'\n' podman_variables+=" --env $key"
  done
  # The last file overrides Environment= and the service's own files.
  [ -z "$for_systemd" ] || settings+=("EnvironmentFile=$directory/variables")
  [ -z "$for_podman" ] || podman_variables+=" --env-file $directory/variables.podman"
}

# Without its requirements, the command could write to a bare mount point, or to data that were not restored.
check_requirements() {
  local other start
  for other; do
    show "$other" ActiveState,Type,RemainAfterExit,SourcePath
    [[ ${shown[ActiveState]} != @(active|reloading) && $other != *.slice ]] || continue
    [ "${shown[Type]} ${shown[RemainAfterExit]}" != 'oneshot no' ] || continue
    if [[ ${shown[SourcePath]} == *.@(network|volume|image) ]]; then
      # The leader would stop that unit at once, so its command runs as a step of ours.
      start=$(unit=$other read_service "$(systemctl cat -- "$other" 2>/dev/null)" && echo "$start")
      settings+=("$(quiet_step "$start")")
      continue
    fi
    refuse $not_active "$unit requires $other, which is ${shown[ActiveState]}" "run flotillactl start $unit first"
  done
}

# Sets $uid, $gid and $groups for the --user of a service that is no container. As in a container, an ID needs no account.
resolve_user() {
  local account group=${user#*:}
  IFS=: read -r account _ uid gid _ < <(getent passwd "${user%:*}")
  uid=${uid:-${user%:*}} gid=${gid:-$uid}
  if [[ $user == *:* ]]; then gid=$(getent group "$group" | cut -d: -f3) gid=${gid:-$group} account=''; fi
  [[ $uid$gid != *[!0-9]* ]] || refuse 1 "the user or group $user does not exist on $HOSTNAME" "specify an existing name, or an ID"
  groups=$gid
  [ -z "$account" ] || groups=$(id -G "$account")
}

# Syncs the file systems on which the service keeps data. A plain sync would also wait for those of other services, which may hang.
sync_data() {
  local other path paths device
  local -A synced
  # systemctl quotes some paths.
  mapfile -t paths < <(grep -oE '"[^"]*"|[^ ]+' <<<"$data_paths" | tr -d '"')
  [ -z "$is_container" ] || paths+=(/var/lib/containers/storage)
  [[ ! $text =~ /var/lib/flotilla-compose/[a-z0-9_-]+ ]] || paths+=("${BASH_REMATCH[0]}")
  for other in "${required[@]}"; do
    [[ $other != *.mount ]] || paths+=("$(systemd-escape --unescape --path -- "${other%.mount}")")
  done
  for path in "${paths[@]}"; do
    path=/${path#*/}
    # An NFS server may refuse root, but has the files once they are closed.
    [[ -r $path && (-d $path || -f $path) ]] || continue
    device=$(stat -Lc %d "$path") || return
    [ "${synced[$device]}" ] || sync -f "$path" || return
    synced[$device]=yes
  done
}

# Prints the process ID of the sshd that carries this session.
find_sshd() {
  local pid=$PPID stat
  while ((pid > 1)) && stat=$(<"/proc/$pid/stat"); do
    [[ $stat != "$pid (sshd"* ]] || { echo "$pid" && return; }
    read -r _ pid _ <<<"${stat##*) }"
  done
}

sshd=$(find_sshd) # First, because a closed connection leaves no such parent.
show "$unit" LoadState,ActiveState,MainPID,Job,User,Group,DynamicUser,ProtectSystem,RootDirectory,RootImage,RequiresMountsFor,ReadWritePaths,WorkingDirectory,Requires,BindsTo,Requisite,RuntimeDirectory,StateDirectory,CacheDirectory,LogsDirectory,ConfigurationDirectory
if [ "${shown[LoadState]}" != loaded ] || ! text=$(systemctl cat -- "$unit" 2>/dev/null); then
  refuse 1 "$unit is not loaded on $HOSTNAME" "run flotillactl why $unit for details"
fi
pid=${shown[MainPID]} root=${shown[RootDirectory]}${shown[RootImage]}
data_paths="/var/lib ${shown[RequiresMountsFor]} ${shown[ReadWritePaths]} ${shown[WorkingDirectory]}"
verb=$mode
if [ "$mode $pid" = 'cp 0' ]; then mode=run; elif [ "$mode" = cp ]; then mode='exec'; fi
[ "$mode $pid" != 'exec 0' ] ||
  refuse $not_active "$unit has no running process on $HOSTNAME" \
    "flotillactl why $unit shows whether it is stopped or crashing; flotillactl run works in both cases"

settings=() steps=() pins=() asserts=() lease='' start='' start_record='' is_container='' is_repair='' prepares=''
[ "$mode" = exec ] || [[ $pid != 0 && ${shown[DynamicUser]} != yes ]] || prepares=yes
# systemd would give the service's directories to the other user.
[[ ! $user || $text == *'[X-Container]'* ]] || prepares=''
read_service "$text"
[[ ! $is_repair || -e $permit ]] || refuse $not_active "$unit is reserved for another command" "see flotillactl why $unit"
[ "$prepares" ] || share_directories
[[ $is_container && ${shown[ActiveState]} == @(inactive|failed) ]] || steps=()
[ "$mode" = exec ] || steps+=("${pins[@]}")
for line in "${asserts[@]}"; do
  [ -e "${line#*=}" ] || refuse $not_active "$unit is stopped or leaving $HOSTNAME, so its data may not be changed there" \
    "flotillactl why $unit shows its state"
done
[[ $is_container || ! $entrypoint ]] || words="$entrypoint $words"
# su leaves the cgroup through pam_systemd.
[[ ! $lease || $is_container || ! $words =~ ^\"([^\"]*/)?(su|run0|systemd-run)\" ]] ||
  refuse 1 "${BASH_REMATCH[2]} would escape the fence of the exclusive unit $unit" "to change the user, use runuser -u USER -- COMMAND"

# A dynamic user is named after its unit. Another user would take over the service's directories.
settings+=("User=${shown[User]}" "Group=${shown[Group]}")
[ "$mode" = run ] || settings+=("Environment=CREDENTIALS_DIRECTORY=/run/credentials/$unit")
# systemctl quotes some names.
for key in Requires BindsTo Requisite; do shown[$key]=${shown[$key]//\"/} && shown[$key]=${shown[$key]//\\\\/\\}; done
read -ra required <<<"${shown[Requires]} ${shown[BindsTo]} ${shown[Requisite]}"
starter="/bin/bash $directory/start.sh"
sort_variables
if [ "$is_container" ]; then
  locks=$(printf '/run/%s-pause ' "${unit%.service}" "${required[@]%.service}")
  overrides="${user:+--user $user} ${workdir:+--workdir $workdir} $podman_variables" access=$io
  overrides+=${entrypoint:+ --entrypoint $entrypoint}
  [ "$verb" != cp ] || access=--copy
  command="$starter $mode $name $access $pid '${locks//\\/\\\\}' $count $words $overrides ${start#"${start%%[!-+!]*}"}"
  # conmon stays as long as the process in the container, which watch.sh finds through it.
  if [ "$mode" = exec ]; then settings+=(ExitType=cgroup); else settings+=(Delegate=yes); fi
else
  [ -z "$user" ] || resolve_user
  # env finds the program through the command's PATH. The service's own root directory may lack it.
  [[ ! $workdir && ($mode == exec || $root) ]] || words="/usr/bin/env ${workdir:+--chdir $workdir} -- $words"
  if [ "$mode" = exec ]; then command="+$starter enter $pid '${user:+$uid $gid $groups}' $words"
  else
    command=$words
    [ -z "$workdir" ] || settings+=(WorkingDirectory=/)
    [ -z "$user" ] || settings+=(DynamicUser=no "User=$uid" "Group=$gid" SupplementaryGroups=)
  fi
fi

# The stop of an exclusive service is a proof only if it waits for the command. A process in a container ends with the container.
order=("StopPropagatedFrom=$unit")
if [ "$lease" ]; then
  order+=("Requisite=$lease" "After=$lease" "StopPropagatedFrom=${required[*]}")
  if [ "$verb $is_container" != 'exec yes' ]; then
    order+=("After=$unit ${required[*]}")
    [ "${shown[ActiveState]}" != activating ] || [ -z "${shown[Job]}" ] || echo "Waiting for $unit to finish starting" >&2
  fi
fi
if [ "$is_repair" ]; then
  # The leader has opened the gates of the requirements. The lease target is only a requisite, and must not be started.
  order+=("Requires=${shown[Requires]} ${shown[BindsTo]}" "Requisite=${shown[Requisite]}" "After=$unit ${required[*]}")
  [ -z "$start_record" ] || steps+=("ExecStartPre=$start_record")
elif [ "$pid" = 0 ]; then check_requirements "${required[@]}"
fi

mkdir "$directory" || exit
printf %s "$7" >"$directory/start.sh"
printf %s "$8" >"$directory/watch.sh"
(umask 077; printf %s "$for_systemd" >"$directory/variables"; printf %s "$for_podman" >"$directory/variables.podman")
[[ ! $for_podman || ! ${shown[User]} ]] || chown -- "${shown[User]}" "$directory/variables.podman"
# SIGKILL, because the service's own stop waits for the command. No timeout, because a process that survives must block that stop.
printf '%s\n' '[Unit]' "${asserts[@]}" "${order[@]}" StartLimitIntervalSec=infinity StartLimitBurst=1 \
  '[Service]' "${settings[@]}" "${steps[@]}" RuntimeDirectoryPreserve=yes IgnoreSIGPIPE=no \
  KillMode=control-group KillSignal=SIGKILL TimeoutStopSec=infinity ExecStart= "ExecStart=$command" >"$directory/command.conf"
# Before= also keeps the ended unit in memory, with its exit status.
systemd-run --quiet --collect --unit="$name-watch" --description="Connection of $name.service" \
  --property=LogLevelMax=notice --property=SyslogLevel=warning --property=Before="$name.service" \
  /bin/bash "$directory/watch.sh" "$name" "${is_container:+container-}$mode" "$unit" $$ "$sshd" "$9" "${asserts[@]#*=}" </dev/null ||
  { rm -r "$directory"; exit 1; }

# A command of another user could not open /dev/stdout otherwise.
for fd in 0 1 2; do [[ $(readlink /proc/$$/fd/$fd) != pipe:* ]] || chmod 666 /proc/$$/fd/$fd; done
systemd-run --quiet --collect --wait "$io" --service-type=exec --unit="$name" --description="flotillactl $verb $unit" /bin/false

# systemd-run reports success for a command that SIGTERM has ended.
show "$name.service" ActiveState,ExecMainCode,ExecMainStatus
status=${shown[ExecMainStatus]}
case ${shown[ExecMainCode]} in
  1)
    [ "$verb" != run ] || sync_data ||
      refuse 1 "the command has ended with status $status, but its writes may not be on disk" "check the disks of $HOSTNAME"
    # systemd reports this failure only to the journal.
    [[ ! $user || $status != 200 ]] || echo "Hint: if $user cannot enter the working directory of $unit, choose another with -w" >&2
    exit "$status"
    ;;
  2 | 3)
    [ "$status" != 9 ] || echo "Error: the command was killed, for example because $unit stopped or crashed" >&2
    exit $((128 + status))
    ;;
esac
[[ ${shown[ActiveState]} == @(inactive|failed) ]] || exit 130 # The user has detached from the terminal.
for other in "${required[@]}"; do
  ! systemctl -q is-failed -- "$other" || refuse 1 "$unit requires $other, which has failed" "see flotillactl journal $other"
done
refuse 1 "the command could not be started on $HOSTNAME" "see flotillactl ssh $unit journalctl -u $name"
