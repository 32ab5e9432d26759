read -r boot </proc/sys/kernel/random/boot_id
[ "$boot" = "$1" ] || exit 0
case $(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager BlockInhibited 2>/dev/null) in
  *shutdown*) echo "@INHIBITED@" >&2; exit 1 ;;
esac
exec systemctl --no-block reboot
