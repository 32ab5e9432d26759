#!/bin/sh
# scan-host-keys.sh HOST PORT TYPE: prints the host key of that type of the SSH server there. It prints nothing if none answers, if the
# address is this machine's own, or if the machine has only SSH's server.
set -eu
PATH=$PATH:/usr/sbin:/sbin
command -v ssh-keyscan >/dev/null || exit 0
! ip route get "$1" 2>/dev/null | grep -q '^local ' || exit 0

# Each type takes a connection, and sshd and ufw soon refuse a client that opens many without a login.
case $3 in *ed25519*) type=ed25519 ;; ecdsa*) type=ecdsa ;; *) type=rsa ;; esac

# The status 1 means that no key was found.
ssh-keyscan -T 3 -t "$type" -p "$2" "$1" 2>/dev/null || [ $? = 1 ]
