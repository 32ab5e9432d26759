set -u
while IFS= read -r path; do
  rm -f -- "$path" || exit 1
  case ${path%/*} in *.d|@FILES_DIRECTORY@/*) rmdir -- "${path%/*}" 2>/dev/null;; esac
  while path=${path%/*} && [[ $path == @FILES_DIRECTORY@/*/* ]]; do rmdir -- "${path%/*}" 2>/dev/null; done
done
exit 0
