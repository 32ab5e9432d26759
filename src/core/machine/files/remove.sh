set -u
while IFS= read -r path; do
  rm -f -- "$path" || exit 1
  case ${path%/*} in *.d|@FILES_DIRECTORY@/*) rmdir -- "${path%/*}" 2>/dev/null;; esac
done
exit 0
