at=$1 look=0
while [ $look -lt @LOOKS@ ]; do
  for pid in $(timeout 1 find /proc/[0-9]*/cwd /proc/[0-9]*/root /proc/[0-9]*/exe /proc/[0-9]*/fd /proc/[0-9]*/map_files \
    -maxdepth 1 \( -lname "$2" -o -lname "$2/*" \) 2>/dev/null | cut -d/ -f3 | sort -un); do
    read -r name 2>/dev/null </proc/$pid/comm && user=$(stat -c %U /proc/$pid 2>/dev/null) && echo "$name (pid $pid, user $user)" && look=@LOOKS@
  done
  while read -r _ _ _ _ where _; do
    case $where in "$at"/*) echo "nested mount $where"; look=@LOOKS@ ;; esac
  done </proc/self/mountinfo
  look=$((look + 1)); [ $look -gt @LOOKS@ ] || sleep 0.1
done
