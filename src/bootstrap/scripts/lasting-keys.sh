#!/bin/sh
# Prints the user's authorized_keys, without the lines that a rebuild of the file could lose: see keep-keys.sh.
keys=~/.ssh/authorized_keys
[ -e "$keys" ] || exit 0
[ -d "$keys.d" ] || exec cat "$keys"
[ -e "$keys.d/flotilla" ] || exit 0
grep -aFxf "$keys.d/flotilla" "$keys" || [ $? = 1 ]
