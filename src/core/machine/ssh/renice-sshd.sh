p=$$
while read -r _ name _ parent _ </proc/$p/stat && [ "$parent" -gt 0 ]; do
  case $name in "(sshd"*) exec renice -n @SESSION_NICE@ -p "$p" ;; esac
  p=$parent
done >/dev/null 2>&1
