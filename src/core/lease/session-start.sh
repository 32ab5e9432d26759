umask 077
die() { echo "refused $*"; exit 3; }
for tool in flock mkdir mv rm; do type $tool >/dev/null 2>&1 || missing+=" $tool"; done
[ "$missing" ] && die tools$missing
