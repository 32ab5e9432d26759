# shellcheck shell=sh
# volume-device.sh NAME: prints "device=" and the device of a volume, or nothing if it does not exist.
command -v podman >/dev/null || exit 0

podman volume exists "$1"
case $? in
  0) podman volume inspect --format 'device={{index .Options "device"}}' "$1" ;;
  1) ;;
  *) exit 1 ;;
esac
