umask 022; mkdir -p @DIRECTORY@ && printf %s "$2" >@DIRECTORY@/.new && mv @DIRECTORY@/.new @DIRECTORY@/links.sh || exit
if [ "$1" = no ]; then systemctl stop @LINK_WATCH@ @LINK_SERVICE@
elif ! systemctl -q is-active @LINK_WATCH@; then
  systemd-run --quiet --unit=@LINK_UNIT@ --property=StartLimitIntervalSec=0 \
    --path-property=PathChanged=/run/systemd/netif/links --path-property=PathChanged=/run/systemd/resolve/netif \
    bash @DIRECTORY@/links.sh yes 1 || exit
fi
bash @DIRECTORY@/links.sh "$1"
