#!/bin/bash
# Stand-in for the aws command line: one volume whose attachment is in the file $CLOUD, as "INSTANCE STATE DEVICE TAG". It
# answers in the words of the real one (aws-cli/2, --output text), and takes two looks to attach and to detach.
echo "$*" >>"$CLOUD.calls"
# The call whose number is in $CLOUD.lost takes effect, but its answer is lost.
[ ! -e "$CLOUD.lost" ] || [ "$(wc -l <"$CLOUD.calls")" != "$(cat "$CLOUD.lost")" ] || trap 'exit 255' EXIT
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
  describe-instances) echo test-1a ;;
  # $CLOUD.named has a line "ID STATE FORMAT_TAG ID_TAG [SNAPSHOT]" for each volume with the name. A repeated token creates none.
  create-volume)
    token=$(option --client-token "$@")
    if [ -z "$token" ] || ! grep -qsxF "$token" "$CLOUD.tokens"; then
      echo "$token" >>"$CLOUD.tokens"
      if [[ $* == *Key=flotilla-format,Value=pending* ]]; then format=pending; else format=None; fi
      echo "vol-1 creating $format None" >>"$CLOUD.named"
    fi
    ;;
  delete-tags) [[ $* != *Key=flotilla-format* ]] || sed -i s/pending/None/ "$CLOUD.named" ;;
  describe-volumes)
    if [[ $* == *tag:flotilla-volume* ]]; then
      # EC2 is eventually consistent: with $CLOUD.late, one listing lacks the volume.
      if [ -e "$CLOUD.late" ]; then rm "$CLOUD.late"
      elif [ -e "$CLOUD.named" ]; then tr ' ' '\t' <"$CLOUD.named"; sed -i s/creating/available/ "$CLOUD.named"
      fi
      exit 0
    fi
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
  create-tags)
    given=$(option --tags "$@")
    if [[ $given == Key=flotilla-id,* ]]; then
      sed -i "/^$(option --resources "$@") /s/[^ ]*/${given##*Value=}/4" "$CLOUD.named"
    else
      tag=${given##*Value=}
      keep
    fi
    ;;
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
