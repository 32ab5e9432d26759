#!/bin/bash
# Stand-in for the aws command line: one volume whose attachment is in the file $CLOUD, as "INSTANCE STATE DEVICE TAG". It
# answers in the words of the real one (aws-cli/2, --output text), and takes two looks to attach and to detach.
echo "$*" >>"$CLOUD.calls"
option() { local want=$1; shift; while [ $# -gt 0 ]; do [ "$1" = "$want" ] && { echo "$2"; return; }; shift; done; }
[ ! -e "$CLOUD.warning" ] || cat "$CLOUD.warning" >&2
read -r instance state device tag <"$CLOUD"
keep() { echo "$instance $state $device $tag" >"$CLOUD"; }
[ "$(option --volume-ids "$@")$(option --volume-id "$@")" = vol-gone ] && {
  echo "An error occurred (InvalidVolume.NotFound) when calling the ${2//-/} operation: The volume 'vol-gone' does not exist." >&2
  exit 254
}
# The query language, JMESPath, has no backslash outside literals.
[[ $(option --query "$@") != *\\* ]] || { echo "Bad value for --query: Bad jmespath expression: Unknown token" >&2; exit 252; }
case $2 in
  describe-volumes)
    [[ $* == *attachment.instance-id* ]] && { cat "$CLOUD.others" 2>/dev/null; [ "$instance" = "$EBS_INSTANCE" ] && echo "$device"; exit 0; }
    if [[ $* == *MultiAttachEnabled* ]]; then
      if [ -e "$CLOUD.multi" ]; then printf 'True\t'; else printf 'False\t'; fi
    fi
    printf '%s\t%s\t%s\t%s\n' "$instance" "$state" "$device" "$tag"
    case $state in
      attaching) state=attached ;;
      detaching) [ -e "$CLOUD.hung" ] || instance=None state=None device=None ;;
    esac
    keep
    ;;
  create-tags) tag=$(option --tags "$@") tag=${tag##*Value=}; keep ;;
  attach-volume)
    [ "$instance" = None ] || {
      echo "An error occurred (VolumeInUse) when calling the AttachVolume operation: vol-1 is already attached to an instance" >&2
      exit 254
    }
    instance=$(option --instance-id "$@") state=attaching device=$(option --device "$@")
    keep
    ;;
  detach-volume)
    [ "$instance" = "$(option --instance-id "$@")" ] || {
      echo "An error occurred (IncorrectState) when calling the DetachVolume operation: Volume 'vol-1' is in the 'available' state." >&2
      exit 254
    }
    [[ $* != *--force* ]] || rm -f "$CLOUD.hung"
    state=detaching
    keep
    ;;
esac
