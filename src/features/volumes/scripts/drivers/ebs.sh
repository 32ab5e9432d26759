#!/bin/bash
# Flotilla's volume driver "ebs": an EBS volume, by the command line "aws" with the machine's own credentials
# (an instance profile, or variables in /etc/flotilla/drivers/ebs.env). EBS_INSTANCE overrides what the hardware says.
verb=$1 volume=$2 owner=$3 format='' id='' recorded=''
case $verb in create | owner | attach | detach) ;; *) exit 4 ;; esac
nap() { read -r -t "$1" <> <(:); }
me=${EBS_INSTANCE:-$(cat /sys/devices/virtual/dmi/id/board_asset_tag 2>/dev/null)}
[[ $me == i-* ]] || { echo "cannot determine the EC2 instance ID of this machine: set EBS_INSTANCE" >&2; exit 1; }

ec2() {                                    # its own words, on one line; a volume that does not exist is an answer
  local said status
  { said=$(aws ec2 "$@" --output text 2>&1 >&3); } 3>&1 # only stderr: a warning is no part of the answer
  status=$?
  case $said in
    *InvalidVolume.NotFound* | *InvalidParameterValue*volumeId*) echo "${said##*$'\n'}" >&2; exit 2 ;;
    *VolumeInUse* | *"already attached to an instance"*) echo "${said##*$'\n'}" >&2; return 3 ;;
  esac
  [ $status = 0 ] || { echo "aws ec2 $1: ${said##*$'\n'}" >&2; return 1; }
}
look() {                                   # $instance and $state of the attachment, None when there is none; $tag is INSTANCE/MACHINE
  local line
  line=$(ec2 describe-volumes --volume-ids "$volume" \
    --query 'Volumes[0].[MultiAttachEnabled, Attachments[0].InstanceId, Attachments[0].State, Attachments[0].Device, Tags[?Key==`flotilla`]|[0].Value]') || exit
  read -r multi instance state device tag <<<"$line"
  [ "$state" != detached ] || instance=None
}
node() {                                   # what the kernel calls it: by its id on Nitro, else by the name that was asked for
  local by_id=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${volume/-/} name
  for name in "$by_id" "$device" "/dev/xvd${device##*/sd}"; do [ -b "$name" ] && { readlink -f "$name"; return; }; done
  return 1
}
free_name() {                              # a device name that no other volume of this instance has; sdf and xvdf can be one device
  local used c
  used=$(ec2 describe-volumes --filters "Name=attachment.instance-id,Values=$me" --query 'Volumes[].Attachments[].Device') || exit
  for c in f g h i j k l m n o p; do [[ $used == *sd$c* || $used == *xvd$c* ]] || { echo /dev/sd$c; return; }; done
  echo "the instance has no free device name" >&2
  exit 1
}

# Sets $id, $phase, $format and $recorded for the volume whose tag has the name $volume. Fails if there is none.
find_named() {
  local found original
  found=$(ec2 describe-volumes --filters "Name=tag:flotilla-volume,Values=$volume" \
    --query 'Volumes[].[VolumeId, State, Tags[?Key==`flotilla-format`]|[0].Value, Tags[?Key==`flotilla-id`]|[0].Value, SnapshotId]') || exit
  # A restored backup may have all tags of the original, but not the ID that they record. Release 0.8.0 recorded none.
  original=$(awk '$4 == $1 || ($4 == "None" && $5 !~ /^snap-/)' <<<"$found")
  found=${original:-$found}
  [[ $found != *$'\n'* ]] || { echo "several volumes have the tag flotilla-volume=$volume: remove it from all but one" >&2; exit 1; }
  read -r id phase format recorded _ <<<"$found"
  [ -n "$id" ]
}

# A listing may lack a recent volume. The client token keeps EC2 from creating a second one.
create() {
  local zone token
  if ! find_named; then
    zone=$(ec2 describe-instances --instance-ids "$me" --query 'Reservations[0].Instances[0].Placement.AvailabilityZone') || exit
    token=$(sha256sum <<<"flotilla-volume $volume") || exit 1
    ec2 create-volume --availability-zone "$zone" --size $(((FLOTILLA_SIZE + 2 ** 30 - 1) / 2 ** 30)) --volume-type gp3 \
      --client-token "${token%% *}" --tag-specifications \
      "ResourceType=volume,Tags=[{Key=Name,Value=$volume},{Key=flotilla-volume,Value=$volume},{Key=flotilla-format,Value=pending}]" >/dev/null || exit
    echo created
  fi
  until find_named && [ "$phase" != creating ]; do nap 0.5; done
  case $phase in available | in-use) ;; *) echo "$id is in the state $phase" >&2; exit 1 ;; esac
}

# The tag is removed before the first mount. A listing may still show it, so a device with any signature is left alone. mkfs.ext4
# writes its signature last, so an interrupted run is repeated. blkid exits with 2 also if it cannot read.
format_once() {
  head -c 1M "$1" >/dev/null || return
  blkid -p "$1" >/dev/null
  case $? in 0) ;; 2) mkfs.ext4 -q "$1" >&2 || return ;; *) return 1 ;; esac
  sync -d "$1" && ec2 delete-tags --resources "$volume" --tags Key=flotilla-format >/dev/null
}

[ "$verb" != create ] || { create; exit; }
if [[ $volume != vol-* ]]; then
  find_named || { echo "no volume has the tag flotilla-volume=$volume" >&2; exit 2; }
  volume=$id
fi
look
case $verb in
  owner)
    if [ "$instance" = None ]; then :
    elif [ "${tag%%/*}" = "$instance" ]; then echo "${tag#*/}"
    elif [ "$instance" = "$me" ]; then echo "$FLOTILLA_MACHINE"
    else echo "$instance"; fi
    ;;
  attach)
    [ "$multi" != True ] || { echo "$volume has Multi-Attach enabled, so EC2 would allow a second owner: disable it" >&2; exit 1; }
    if [ "$instance" = None ]; then
      ec2 create-tags --resources "$volume" --tags "Key=flotilla,Value=$me/$FLOTILLA_MACHINE" >/dev/null || exit
      name=$(free_name) || exit
      ec2 attach-volume --volume-id "$volume" --instance-id "$me" --device "$name" >/dev/null || exit
    elif [ "$instance" != "$me" ]; then echo "the volume is attached to $instance" >&2; exit 3; fi
    until look && [ "$instance $state" = "$me attached" ] && node; do
      [ "$instance" = None ] || [ "$instance" = "$me" ] || { echo "the volume was attached to $instance instead" >&2; exit 3; }
      nap 0.5
    done
    [ "$format" != pending ] || format_once "$(node)" || exit 1
    # The attachment is usable even if a policy forbids this tag.
    [ "$recorded" = "$id" ] || ec2 create-tags --resources "$id" --tags "Key=flotilla-id,Value=$id" >/dev/null
    ;;
  detach)
    from=$owner
    [ "${tag#*/}" = "$owner" ] && from=${tag%%/*}
    [ "$owner" = "$FLOTILLA_MACHINE" ] && from=$me
    [ "$instance" = "$from" ] || exit 0
    force=()                               # a dead instance does not let go by itself; ours has unmounted it
    [ "$from" = "$me" ] || force=(--force)
    if [ "$state" != detaching ] || [ "$from" != "$me" ]; then # another instance may hang in its own detach
      ec2 detach-volume --volume-id "$volume" --instance-id "$from" "${force[@]}" >/dev/null ||
        { look; [ "$instance" != "$from" ] || exit 1; }
    fi
    until look && [ "$instance" != "$from" ]; do nap 0.5; done
    ;;
esac
exit 0
