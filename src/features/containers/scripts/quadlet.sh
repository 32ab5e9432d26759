for g in @GENERATORS@; do [ -x $g ] && break; done
[ -x $g ] || exit @NO_GENERATOR@
[ "${1:-}" != version ] || exec $g --version
@GENERATE@
