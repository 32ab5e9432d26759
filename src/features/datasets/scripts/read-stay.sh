d=$BACKUP_DIRECTORY; [ -n "$d" ] || exit 0; ! mountpoint -q "$d" || exit 0;
read_placement "$d"; m=$marker s=$placement;
