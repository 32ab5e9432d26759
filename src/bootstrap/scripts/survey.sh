PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C; export PATH LC_ALL
say() { [ -n "$2" ] && echo "$1 $2"; }
say now-s "$(date +%s)"
say node "$(command -v node)"
@FIND_PREFIX@
say prefix $prefix
say platform "$(uname -sm)"
is_node_intact @OWN_NODE@ && say own-node "$(@OWN_NODE@ --version 2>/dev/null)"
if ldconfig -p 2>/dev/null | grep -qF libatomic.so.1; then :
elif command -v apt-get >/dev/null; then echo node-package libatomic1
elif command -v dnf >/dev/null; then echo node-package libatomic
fi
say identity "$(cat @DATA_DIRECTORY@/identity.json 2>/dev/null)"
[ -e @DATA_DIRECTORY@/log ] && say log-bytes "$(stat -c %s @DATA_DIRECTORY@/log)"
@HAS_STALE_LOG@ && echo stale-log
[ -e @MOVED_MEMBERS_FILE@ ] && echo moved-members
[ -d @RELEASES@/current ] && say release "$(readlink @RELEASES@/current)" && ! is_release_intact @RELEASES@/current && echo damaged
for f in flotillad flotillactl; do is_command_intact $prefix/bin/$f @RELEASES@/current @OWN_NODE@ || echo damaged; done
for k in '' .next .before; do
  [ -e @SSH_KEY_FILE@$k ] && say ssh-key$k "$(ssh-keygen -y -f @SSH_KEY_FILE@$k </dev/null 2>/dev/null | cut -d' ' -f1,2)"
done
for f in @UNIT_FILE@ @CONFIGURATION@/*; do [ -f "$f" ] && sha256sum "$f" | sed 's/^/hash /'; done
say active "$(systemctl is-active flotillad.service 2>/dev/null)"
say enabled "$(systemctl is-enabled flotillad.service 2>/dev/null)"
[ -n "$(find @UNIT_FILE@ @CONFIGURATION@ @RELEASES@/current -newer @LOCAL_SOCKET@ 2>/dev/null)" ] && echo stale
echo end
