# shellcheck shell=bash
# Runs a command in (exec) or beside (run) a service, as a transient unit. A drop-in gives that unit the service's own lines, so
# systemd reads the secrets, and the fence of an exclusive service covers it.
# Arguments: MODE SERVICE NAME --pty|--pipe COUNT WORDS START_SCRIPT WATCH_SCRIPT SSH_CLIENT. WORDS are quoted for ExecStart=.
mode=$1 unit=$2 name=$3 io=$4 count=$5 words=$6
directory=@UNITS@/$name.service.d not_active=3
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

# Sorts the lines of the installed service into $settings, $steps, $asserts, $lease, $start and $is_container.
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
      '[Unit]Assert'*=@RUN@/*) asserts+=("$line") ;;
      '[Unit]Requisite=flotilla-lease'*) lease=${line#*=} ;;
      # These load a pinned image, and provide the volumes and files of a Compose service.
      '[Service]ExecStartPre='*'/podman.sh load' | '[Service]ExecStartPre='*'.prepare.sh '* | '[Service]ExecStartPre='*'/flotilla-pruned.sh '*)
        expand && steps+=("$(quiet_step "${line#*=}")") ;;
      '[Service]'?*)
        expand
        if [ "$key" = ExecStart ]; then read -r start <<<"${line#*=}"; elif inherits "$key"; then settings+=("$line"); fi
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
      [ "$mode" = exec ] || [ "${shown[ProtectSystem]}$root" = no ] || settings+=("BindPaths=$path")
    done
    kind=${kind%:*}
    [ -z "$all" ] || settings=("Environment=${kind^^}_DIRECTORY=${all#:}" "${settings[@]}")
  done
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

# Prints the process ID of the sshd that carries this session.
find_sshd() {
  local pid=$PPID stat
  while ((pid > 1)) && stat=$(<"/proc/$pid/stat"); do
    [[ $stat != "$pid (sshd"* ]] || { echo "$pid" && return; }
    read -r _ pid _ <<<"${stat##*) }"
  done
}

sshd=$(find_sshd) # First, because a closed connection leaves no such parent.
show "$unit" LoadState,ActiveState,MainPID,Job,User,Group,DynamicUser,ProtectSystem,RootDirectory,RootImage,Requires,BindsTo,Requisite,RuntimeDirectory,StateDirectory,CacheDirectory,LogsDirectory,ConfigurationDirectory
if [ "${shown[LoadState]}" != loaded ] || ! text=$(systemctl cat -- "$unit" 2>/dev/null); then
  refuse 1 "$unit is not loaded on $HOSTNAME" "run flotillactl why $unit for details"
fi
pid=${shown[MainPID]} root=${shown[RootDirectory]}${shown[RootImage]}
[ "$mode $pid" != 'exec 0' ] ||
  refuse $not_active "$unit has no running process on $HOSTNAME" "start the unit, or use flotillactl run"

settings=() steps=() asserts=() lease='' start='' is_container='' prepares=''
[ "$mode" = exec ] || [[ $pid != 0 && ${shown[DynamicUser]} != yes ]] || prepares=yes
read_service "$text"
[ "$prepares" ] || share_directories
[[ $is_container && ${shown[ActiveState]} == @(inactive|failed) ]] || steps=()
for line in "${asserts[@]}"; do
  [ -e "${line#*=}" ] || refuse $not_active "$unit is stopped or leaving $HOSTNAME, so its data may not be changed there" \
    "an exclusive unit must be started first; flotillactl why $unit shows its state"
done
# su leaves the cgroup through pam_systemd.
[[ ! $lease || $is_container || ! $words =~ ^\"([^\"]*/)?(su|run0|systemd-run)\" ]] ||
  refuse 1 "${BASH_REMATCH[2]} would escape the fence of the exclusive unit $unit" "to change the user, use runuser -u USER -- COMMAND"

# A dynamic user is named after its unit. Another user would take over the service's directories.
settings+=("User=${shown[User]}" "Group=${shown[Group]}")
[ "$mode" = run ] || settings+=("Environment=CREDENTIALS_DIRECTORY=/run/credentials/$unit")
read -ra required <<<"${shown[Requires]} ${shown[BindsTo]} ${shown[Requisite]}"
required=("${required[@]//\"/}") && required=("${required[@]//\\\\/\\}")
starter="/bin/bash $directory/start.sh"
if [ "$is_container" ]; then
  locks=$(printf '/run/%s-pause ' "${unit%.service}" "${required[@]%.service}")
  command="$starter $mode $name $io $pid '${locks//\\/\\\\}' $count $words ${start#"${start%%[!-+!]*}"}"
  # conmon stays as long as the process in the container, which watch.sh finds through it.
  if [ "$mode" = exec ]; then settings+=(ExitType=cgroup); else settings+=(Delegate=yes); fi
elif [ "$mode" = exec ]; then command="+$starter enter $pid $words"
elif [ "$root" ]; then command=$words
else command="/usr/bin/env -- $words"; fi

# The stop of an exclusive service is a proof only if it waits for the command. A process in a container ends with the container.
order=("StopPropagatedFrom=$unit")
if [ "$lease" ]; then
  order+=("Requisite=$lease" "After=$lease" "StopPropagatedFrom=${required[*]}")
  if [ "$mode $is_container" != 'exec yes' ]; then
    order+=("After=$unit ${required[*]}")
    [ "${shown[ActiveState]}" != activating ] || [ -z "${shown[Job]}" ] || echo "Waiting for $unit to finish starting" >&2
  fi
fi
[ "$pid" != 0 ] || check_requirements "${required[@]}"

mkdir "$directory" || exit
printf %s "$7" >"$directory/start.sh"
printf %s "$8" >"$directory/watch.sh"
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
systemd-run --quiet --collect --wait "$io" --service-type=exec --unit="$name" --description="flotillactl $mode $unit" /bin/false

# systemd-run reports success for a command that SIGTERM has ended.
show "$name.service" ActiveState,ExecMainCode,ExecMainStatus
status=${shown[ExecMainStatus]}
case ${shown[ExecMainCode]} in
  1) exit "$status" ;;
  2 | 3)
    [ "$status" != 9 ] || echo "Error: the command was killed, for example because $unit stopped" >&2
    exit $((128 + status))
    ;;
esac
[[ ${shown[ActiveState]} == @(inactive|failed) ]] || exit 130 # The user has detached from the terminal.
refuse 1 "the command could not be started on $HOSTNAME" "see flotillactl ssh $unit journalctl -u $name"
