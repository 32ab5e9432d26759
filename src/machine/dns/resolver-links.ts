import { FlotillaError } from "../../error.ts";
import { bash } from "../../lease/bash.ts";
import { runAsRoot } from "../ssh/exec.ts";
import type { Connection } from "../ssh/ssh.ts";

const directory = "/run/flotilla-names";
/** Runs the script again whenever networkd or resolved records something new about links. */
export const linkWatch = "flotilla-names.path";

/** Marks a `~.` that Flotilla has set. */
const mark = "~by.flotilla.invalid";

/**
 * systemd-resolved asks the machine's global servers for every name, together with those of links. A name that does not exist
 * then waits for members that are off. With the domain `~.` only links are asked. If somebody else has given `~.` to a link,
 * as a VPN does, only that link must be asked. A change during a run starts no second run, so the script looks again.
 */
export const linkScript = bash`export LC_ALL=C COLUMNS=60000
note() {
  local -n of=$2
  local said line
  said=$(resolvectl --no-pager "$1") || exit
  while read -r line; do
    [[ $line =~ ^Link\ ([0-9]+)\ \([^\)]*\):\ *(.*)$ ]] && of[\${BASH_REMATCH[1]}]=\${BASH_REMATCH[2]}
  done <<<"$said"
}
has() { [[ " \${domains[$1]} " == *" $2 "* ]]; }
settle() {
  local -A servers domains routes
  local wanted=$1 link domain rest
  note dns servers; note domain domains; note default-route routes
  for link in "\${!domains[@]}"; do has "$link" '~.' && ! has "$link" '${mark}' && wanted=no; done
  for link in "\${!domains[@]}"; do
    rest=()
    for domain in \${domains[$link]}; do [[ $domain == '~.' || $domain == '${mark}' ]] || rest+=("$domain"); done
    if [ "$wanted \${routes[$link]}" = 'yes yes' ]; then
      [ -z "\${servers[$link]}" ] || has "$link" '${mark}' || resolvectl domain "$link" "\${rest[@]}" '~.' '${mark}' || exit
    elif has "$link" '${mark}'; then
      [ \${#rest[@]} -gt 0 ] || rest=('')
      resolvectl domain "$link" "\${rest[@]}" || exit
    fi
  done
}
state() { stat -c '%n %z' /run/systemd/netif/links/* /run/systemd/resolve/netif/* 2>/dev/null; }
seen=none
for _ in {1..20}; do
  now=$(state)
  [ "$seen" != "$now" ] || break
  seen=$now
  settle "$1"
done
`;

/** A transient unit needs no reload of systemd. */
const script = `umask 022; mkdir -p ${directory} && printf %s "$2" >${directory}/.new && mv ${directory}/.new ${directory}/links.sh || exit
if [ "$1" = no ]; then systemctl stop ${linkWatch} ${linkWatch.replace(".path", ".service")}
elif ! systemctl -q is-active ${linkWatch}; then
  systemd-run --quiet --unit=${linkWatch.replace(".path", "")} --property=StartLimitIntervalSec=0 \\
    --path-property=PathChanged=/run/systemd/netif/links --path-property=PathChanged=/run/systemd/resolve/netif \\
    bash ${directory}/links.sh yes || exit
fi
bash ${directory}/links.sh "$1"`;

/** From now on names of other domains are asked of links only, or no longer so. Rejects with "resolver-failed" or the connection's end. */
export async function keepToLinks(connection: Connection, isKept: boolean): Promise<void> {
  const argv = ["bash", "-c", script, "flotilla-names", isKept ? "yes" : "no", linkScript];
  const { exitCode, stderr } = await runAsRoot(connection, argv);
  if (exitCode !== 0)
    throw new FlotillaError("resolver-failed", `its links cannot be told to serve other names: ${stderr}`, {
      at: connection.at,
    });
}
