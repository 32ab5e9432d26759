#!/bin/bash
# Stand-in for drbdadm, drbdsetup and uname on machine $HOST: a resource db of m1 and m2, whose state is in the directory $DRBD:
# m1 and m2 have ROLE DISK, link is Connected, Connecting or StandAlone, and suspended is there while writes wait. It answers in the words that drbd-utils 9.22 had on a
# kernel with DRBD 8.4.11, which were recorded.
program=${0##*/}
[ "$program" = uname ] && { echo "$HOST"; exit; }
echo "$program $*" >>"$DRBD/calls"
[ "$1" != "$HANGS" ] || sleep 60
resource=${*: -1}
[ "$program" = drbdsetup ] && resource=$2
[ "$resource" = db ] || { echo "'$resource' not defined in your config (for this host)." >&2; exit 1; }
peer=m1; [ "$HOST" = m1 ] && peer=m2
read -r role disk <"$DRBD/$HOST"
read -r its_role its_disk <"$DRBD/$peer"
read -r link <"$DRBD/link"
keep() { echo "$*" >"$DRBD/$HOST"; }
refuse() { echo "0: State change failed: ($1) $2" >&2; echo "Command 'drbdsetup-84 $verb 0' terminated with exit code 11" >&2; exit 11; }
verb=$1
case $program-$verb in
  drbdadm-dump)
    cat <<-END
	# resource db on $HOST: not ignored, not stacked
	# defined at /etc/drbd.d/db.res:1
	resource db {
	    on m1 {
	        device           minor 0;
	        disk             /dev/ubdb;
	        meta-disk        internal;
	        address          ipv4 198.18.163.11:7788;
	    }
	    on m2 {
	        device           minor 0;
	        disk             /dev/ubdb;
	        meta-disk        internal;
	        address          ipv4 198.18.163.12:7788;
	    }
	    net {
	        protocol           C;
	    }
	}
	END
    ;;
  drbdsetup-status)
    [ "$role" != down ] || { echo "db: No such resource" >&2; exit 10; }
    waits=; [ "$role" = Primary ] && [ -e "$DRBD/suspended" ] && waits=" suspended:fencing"
    printf '%s\n' "db role:$role$waits" "  disk:$disk" "      read:0 written:12345"
    case $link in
      Connected)
        replication=Established left=
        [ "$its_disk" = Inconsistent ] && replication=SyncSource left=" out-of-sync:2048"
        printf '%s\n' "  peer role:$its_role" "    replication:$replication peer-disk:$its_disk" "        received:40 sent:0$left"
        ;;
      Connecting) printf '%s\n' "  peer connection:Connecting" "    peer-disk:DUnknown" "        received:0 sent:0" ;;
    esac
    echo
    ;;
  drbdadm-adjust) keep Secondary "$disk" ;;
  drbdadm-primary)
    [ "$link $its_role" != "Connected Primary" ] || refuse -1 "Multiple primaries not allowed by config"
    # Once fence-peer has succeeded, DRBD takes a Consistent disk to be up to date.
    [ "$disk" != Consistent ] || disk=UpToDate
    [ "$disk" = UpToDate ] || refuse -2 "Need access to UpToDate data"
    # As fence-peer of test/released/removed-templates/drbd/drbd-db.service has it.
    [ "$link" = Connected ] || [ ! -e "$DRBD_NOTES/.db.held" ] || refuse -7 "Refusing to be Primary while peer is not outdated"
    keep Primary "$disk"
    ;;
  drbdadm-secondary) [ ! -e "$DRBD/open" ] || refuse -12 "Device is held open by someone"; keep Secondary "$disk" ;;
  drbdadm-resume-io) rm "$DRBD/suspended" ;;
  drbdadm-disconnect) echo StandAlone >"$DRBD/link" ;;
  drbdadm-connect) echo Connecting >"$DRBD/link" ;;
  drbdadm-sh-dev) echo /dev/drbd0 ;;
esac
