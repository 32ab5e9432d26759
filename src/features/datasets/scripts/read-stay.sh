d=$BACKUP_DIRECTORY; [ -n "$d" ] || exit 0; ! mountpoint -q "$d" || exit 0;
m=$(readlink -m "$d").flotilla-stay;
s=$(grep -xE "[0-9]+" "$m" 2>/dev/null | sort -n | tail -n 1); s=${s:-0};
