set -u
while IFS= read -r path; do
  [ ! -e "$path" ] || { printf '%s\n' "$path"; head -c @READ_BYTES@ -- "$path" | base64 -w 0; echo; }
done
