// How restic reaches a standby; replica-access.sh is the other end. Stored units contain this text, so it must not change.

/**
 * A shell function that calls restic with these options. `$NAME` in an option is a variable; nothing else is special. With
 * the file of an SSH key, the repository is on the machine that the cluster has chosen, which may be this one.
 */
export function resticFunction(options: readonly string[], key: string): string {
  if (key !== "") return `${toCopyPlace} ${resticFunction([...options, sftpCommand(key)], "")}`;
  const words = options.map((option) => ` -o "${option.replace(/[\\"`]|\$(?![A-Za-z_])/g, "\\$&")}"`);
  return `restic() { command \${BACKUP_LIMIT:-} restic${words.join("")} "$@"; }`;
}

/**
 * Like `resticFunction` with a key, but skips whatever the standby's login shell prints. SFTP begins with a NUL byte, and text has
 * none. The script is in a variable because restic's options cannot contain double quotes.
 */
export const resticThroughLogin = (key: string): string =>
  [
    `export BACKUP_SSH='ssh "$@" | { read -r -d "" _ && printf "\\000" && exec cat; }';`,
    toCopyPlace,
    resticFunction([sftpCommand(key, `bash -c 'eval \${BACKUP_SSH}' bash`)], ""),
  ].join(" ");

const toCopyPlace =
  '[ -n "$BACKUP_COPY" ] || { echo "backup-no-machine: no other machine can keep the copy" >&2; exit 1; }; ' +
  '[ -z "$BACKUP_HOST" ] || RESTIC_REPOSITORY="sftp:copy:$RESTIC_REPOSITORY";';

/** The cluster supplies the host key. The timeouts keep an unreachable machine from blocking a run. */
const sftpCommand = (key: string, ssh = "ssh"): string =>
  `sftp.command=${ssh} -F none -i '$BACKUP_FILES/${key}' -o BatchMode=yes -o HostKeyAlias=copy -o UserKnownHostsFile=none ` +
  "-o 'KnownHostsCommand=/bin/echo copy $BACKUP_HOST_KEY' -o ConnectTimeout=5 -o ServerAliveInterval=5 " +
  "-o ServerAliveCountMax=2 $BACKUP_HOST -s sftp";
