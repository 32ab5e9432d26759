cd @RELEASES@; [ -d "$1" ]; ln -sfn "$1" current.new; mv -T current.new current
@FIND_PREFIX@; node=@OWN_NODE@; mkdir -p -m 755 $prefix/bin
for program in flotillad flotillactl; do
  if [ -x $node ]; then
    printf '#!/bin/sh\nexec %s @RELEASES@/current/dist/%s.js "$@"\n' $node $program >$program.sh
    chmod 755 $program.sh; mv -T $program.sh $prefix/bin/$program
  else ln -sfn @RELEASES@/current/bin/$program $prefix/bin/$program; fi
done
[ -e $prefix/bin/fleetctl ] || command -v fleetctl >/dev/null || ln -sfn flotillactl $prefix/bin/fleetctl
