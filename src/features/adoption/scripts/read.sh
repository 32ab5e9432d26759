# shellcheck shell=bash disable=SC2154 # common.sh precedes this script.
# read.sh UNIT...: prints what the packages of this machine provide under these names, as lines of "UNIT KEY VALUE". Changes nothing.

package_of() {
  if command -v dpkg-query >/dev/null; then dpkg-query -S "*/systemd/system/${1##*/}" | sed -n '1s/[:,].*//p'
  else rpm -qf --qf '%{NAME}' "$1"
  fi
}

# Prints the configuration of a package: its files in /etc, and whatever is in its own directories there.
find_settings() {
  local path
  { if command -v dpkg-query >/dev/null; then dpkg-query -L "$1"; else rpm -ql "$1"; fi; } | while read -r path; do
    case $path in
      /etc/*/*) [ ! -f "$path" ] || echo "$path" ;;
      /etc/*.d | /etc/cron* | /etc/default | /etc/logcheck | /etc/security | /etc/sysconfig | /etc/systemd) ;;
      /etc/*) find "$path" -type f ;;
    esac
  done | sort -u
}

is_enabled() { [ "$(systemctl show -P UnitFileState -- "$1")" = enabled ]; }

for unit; do
  # An alias is a link to a file of another name.
  file=$(packaged_file "$unit") || file=$etc/$unit
  target=$(readlink -m "$file")
  if [[ ${target##*/} != "${file##*/}" ]] && packaged_file "${target##*/}" >/dev/null; then
    echo "$unit alias ${target##*/}"
    continue
  fi
  # The block would also stop the machine's own unit of this name.
  ! runs_from_package "$unit" || echo "$unit running"
  [ "$file" != "$etc/$unit" ] || continue

  text=$(base64 -w0 "$file")
  echo "$unit text $text"
  # The administrator may have installed the file without a package.
  package=$(package_of "$file" 2>/dev/null) || package=''
  echo "$unit package $package"
  [ -z "$package" ] || find_settings "$package" | xargs -rd '\n' sha256sum | while read -r sum path; do echo "$unit setting $sum $path"; done || :
  ! is_enabled "$unit" || echo "$unit enabled"

  # In the order of rising priority. The drop-ins in /run are the cluster's.
  for directory in /lib/systemd/system /usr/lib/systemd/system $blocks $etc $etc.control; do
    for path in "$directory/${unit/@*./@.}.d"/*.conf "$directory/$unit.d"/*.conf; do
      [[ ${path##*/} != zz-flotilla* ]] || continue
      text=$(base64 -w0 "$path")
      echo "$unit drop-in $path $text"
    done
  done

  # A socket or timer that stayed behind would keep its port, or start nothing.
  for other in $(systemctl show -P TriggeredBy -- "$unit"); do
    if packaged_file "$other" >/dev/null && { runs_from_package "$other" || is_enabled "$other"; }; then echo "$unit companion $other"; fi
  done
  for other in $(systemctl show -P Triggers -- "$unit"); do
    ! packaged_file "$other" >/dev/null || echo "$unit companion $other"
  done
done
