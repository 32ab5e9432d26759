# shellcheck shell=bash disable=SC2154 # guard.sh sets the variables

# Whether the reboot of a fence may wait, because a leader has renewed the lease since (lease.md, rule 25).
postponed() {
  ((now < postponable_until)) || return 1
  [[ ! -e ${D%/delay-*}/adopted && ! -s $D/unmounting.$me && ! -s $D/copies.$me ]] || return 1
  ! escaped || return 1
  load
  ((now < dl))
}
