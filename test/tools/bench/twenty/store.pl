#!/usr/bin/perl
# store.pl DIRECTORY PORT: appends each line that it receives to DIRECTORY/records, and syncs it. It then answers with a name of this
# process and the size of the file.
use strict;
use warnings;
use IO::Handle;
use IO::Select;
use IO::Socket::INET;

my ($directory, $port) = @ARGV;
my $process = time . "-$$";
$SIG{PIPE} = 'IGNORE';
open my $records, '>>', "$directory/records" or die "open: $!";
my $listener = IO::Socket::INET->new(LocalPort => $port, Listen => 16, ReuseAddr => 1) or die "listen: $!";
my $sockets = IO::Select->new($listener);

while (1) {
  for my $socket ($sockets->can_read) {
    if ($socket == $listener) {
      $sockets->add($listener->accept // ());
    } elsif (sysread $socket, my $record, 64) {
      (syswrite($records, $record) // 0) == length $record or die "write: $!";
      $records->sync or die "fsync: $!";
      syswrite $socket, "$process " . (-s $records) . "\n";
    } else {
      $sockets->remove($socket);
      close $socket;
    }
  }
}
