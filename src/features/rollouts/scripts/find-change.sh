# shellcheck shell=sh
# find-change.sh UNIT SECONDS PATH... prints a file that has changed since UNIT began its release, at SECONDS since the epoch.
# It fails if that is unknown. The prefix "mount:" marks a path that shows its data only while it is mounted.
unit=$1 since=$2
shift 2

# The previous program may write until it has stopped, which is before the first start. Without a journal, its writes count too.
stopped=$(journalctl --quiet --since="@$since" --output=json --output-fields=JOB_TYPE,_SOURCE_REALTIME_TIMESTAMP _PID=1 UNIT="$unit" | sed -nE '
  /"JOB_TYPE" ?: ?"start"/q
  /"JOB_TYPE"/s/.*"_SOURCE_REALTIME_TIMESTAMP" ?: ?"([0-9]+)([0-9]{6})".*/\1.\2/p' | tail -n 1)

for path; do
  case $path in mount:*) path=${path#mount:} && mountpoint -q -- "$path" || exit ;; esac
  [ ! -e "$path" ] || find -H "$path" -name '.flotilla*' -prune -o \( -type f -o -type d \) -newermt "@${stopped:-$since}" -print -quit || exit
done
