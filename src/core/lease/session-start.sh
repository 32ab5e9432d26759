umask 077
die() { echo "refused $*"; exit 3; }
[[ "$#:$1:$2:$3:$4" =~ ^[34]:[A-Za-z0-9-]{1,64}:[0-9]{1,15}:[0-9]{1,15}:[A-Za-z0-9-]{0,64}$ ]] || die usage
for tool in flock mkdir mv rm; do type $tool >/dev/null 2>&1 || missing+=" $tool"; done
[ "$missing" ] && die tools$missing
