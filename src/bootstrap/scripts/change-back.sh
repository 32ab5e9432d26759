[ -s @ASIDE@/release ] || exit 0; cd @ASIDE@; read -r release <release
[ ! -d etc ] || find etc -type f | while read -r f; do cp -p "$f" "/$f.new"; durable_rename "/$f.new" "/$f"; done
ln -sfn "$release" @RELEASES@/current.new; durable_rename @RELEASES@/current.new @RELEASES@/current; echo "$release"
