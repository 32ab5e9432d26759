read -r boot </proc/sys/kernel/random/boot_id
[ "$boot" = "$1" ] || exit 0
case $(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager BlockInhibited 2>/dev/null) in
  *shutdown*) echo "@INHIBITED@" >&2; exit 1 ;;
esac
[ "$2" != dry-run ] || exit 0
# With /run/nextroot, systemctl would choose a soft reboot, which keeps the kernel and the boot id.
SYSTEMCTL_SKIP_AUTO_SOFT_REBOOT=1 exec systemctl --no-block reboot
