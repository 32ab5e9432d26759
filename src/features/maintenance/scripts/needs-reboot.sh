export LC_ALL=C
if [ -e /run/reboot-required ]; then
  packages=$(sort -u /run/reboot-required.pkgs 2>/dev/null | head -n 5 | tr '\n' ' ')
  echo "updated packages require a reboot${packages:+ ($(echo $packages))}"
  exit
fi
if update_engine_client -status 2>/dev/null | grep -q UPDATED_NEED_REBOOT; then
  echo "Flatcar has an update ready"
  exit
fi
# Its exit status is the same for an error.
if { needs-restarting -r || dnf needs-restarting -r; } 2>/dev/null | grep -q 'Reboot is required'; then
  echo "needs-restarting reports that a reboot is required"
  exit
fi
booted=@$(sed -n 's/^btime //p' /proc/stat)
new=$(find /boot /lib/modules -maxdepth 2 -name 'vmlinuz*' -type f -newerct "$booted" 2>/dev/null | head -n 1)
if [ "$new" ]; then
  echo "a kernel was installed after the last boot ($new)"
elif [ "$(find /lib/modules -maxdepth 0 -newerct "$booted" 2>/dev/null)" ] && [ ! -d "/lib/modules/$(uname -r)" ]; then
  echo "the modules of the running kernel were removed"
fi
