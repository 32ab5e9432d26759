#!/bin/bash
# Sends records to the journal socket $1. Each input line is a plain log line followed by FIELD=VALUE pairs, separated by 0x1f.
# The plain line is printed instead if sending fails.
stopping=
trap 'stopping=yes' TERM INT

# Perl needs no process per record. Without Perl or the socket, this reads no input.
# shellcheck disable=SC2016
PERL_BADLANG=0 perl -MSocket -e '
  $SIG{TERM} = $SIG{INT} = "IGNORE";
  $| = 1;
  -S $ARGV[0] && socket(my $journal, AF_UNIX, SOCK_DGRAM, 0) or exit 1;
  while (<STDIN>) {
    my ($plain, $fields) = split /\x1f/, $_, 2;
    $fields =~ tr/\x1f/\n/;
    send($journal, $fields, 0, pack_sockaddr_un($ARGV[0])) or print "$plain\n";
  }' "$1" && exit

# After SIGTERM the plain line is printed as well, so that a backlog cannot delay a restart.
while IFS= read -r record; do
  fields=${record#*$'\x1f'}
  if [ "$stopping" ] || ! logger --journald <<<"${fields//$'\x1f'/$'\n'}"; then
    printf '%s\n' "${record%%$'\x1f'*}"
  fi
done
