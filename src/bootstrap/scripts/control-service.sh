systemctl daemon-reload
systemctl @VERB@ flotillad.service 2>/dev/null || {
  journalctl -u flotillad.service -o cat -n 40 2>/dev/null | grep Error | tail -n 1 >&2; exit 1; }
case @VERB@ in enable | disable) sync -f /etc/systemd/system ;; esac
