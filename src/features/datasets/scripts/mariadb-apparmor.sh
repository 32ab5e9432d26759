# shellcheck shell=sh
# Recent packages confine mariadbd to their own data directories. The server then reports only "Permission denied".

# mariadb_check_profile DIRECTORY names the remedy. It does not fail, because another rule may permit the directory.
mariadb_check_profile() {
  grep -qsE '(^|/)mariadbd \(enforce\)$' /sys/kernel/security/apparmor/profiles || return 0
  case $1/ in /var/lib/mysql/* | /var/lib/mariadb/*) return 0 ;; esac
  ! grep -qsF "$1/" /etc/apparmor.d/local/mariadbd || return 0
  echo "mariadb-apparmor: AppArmor may deny mariadbd its data: on every machine, add the line '\"$1/{,**}\" rwk,' to /etc/apparmor.d/local/mariadbd, and run systemctl reload apparmor" >&2
}
