#!/bin/sh
# relay.sh SERVICE PORT: the far end of flotillactl forward. Connects to the port for each connection of the client, and carries them
# all over its input and output. commands/relay.ts describes the messages.
# Perl, because bash cannot close one direction of a connection. Debian and Ubuntu always have it, with these modules.
command -v perl >/dev/null || { echo "perl is not installed; add it to packages in cluster.toml, and run bootstrap" >&2 && exit 127; }

# shellcheck disable=SC2016
PERL_BADLANG=0 exec perl -Mstrict -MConfig -MSocket -MFcntl -e '
my ($unit, $port) = @ARGV;
my ($input, %connections, %is_own) = ("");
$SIG{PIPE} = "IGNORE";
$| = 1;
binmode $_ for *STDIN, *STDOUT;
open(my $own_network, "<", "/proc/self/ns/net") or die "cannot open the network namespace: $!\n";
my $home = "/proc/self/fd/" . fileno $own_network;

sub tell_client { print pack("a N N/a*", $_[0], $_[1], $_[2] // "") or exit 1 }

# A process may end at any time, and then has no files.
sub words { open(my $file, "<", $_[0]) or return; map { split } <$file> }
sub entries { opendir(my $directory, $_[0]) or return; map { "$_[0]/$_" } grep { !/^\.\.?$/ } readdir $directory }
sub processes { words("$_[0]/cgroup.procs"), map { processes($_) } grep { -d } entries($_[0]) }

# The listening sockets in the network of a process. The kernel lists them first, and a busy server has very many others.
sub listeners {
  my @found;
  for my $name ("tcp", "tcp6") {
    open(my $table, "<", "/proc/$_[0]/net/$name") or next;
    <$table>;
    while (<$table>) {
      my (undef, $address, $number, undef, undef, $state, @rest) = split /:? +|:/, s/^ +//r;
      last if $state ne "0A";
      push @found, { address => pack("L*", map { hex } unpack("(a8)*", $address)), port => hex $number, file => "socket:[$rest[7]]" };
    }
  }
  @found;
}

# Returns a process in the network of the service, and the addresses at which the port listens there.
sub locate {
  open(my $show, "-|", qw(systemctl show -p MainPID -p ControlGroup -p TriggeredBy --), $unit) or die "cannot run systemctl: $!\n";
  my %shown = map { /^(\w+)=(.*)/ } <$show>;
  close $show or die "systemctl show has failed\n";

  my @pids = ($shown{MainPID} || (), $shown{ControlGroup} ? processes("/sys/fs/cgroup$shown{ControlGroup}") : ());
  # A container is the child of conmon, and systemd itself listens for a socket unit.
  unshift @pids, map { words("/proc/$_/task/$_/children") } grep { join("", words("/proc/$_/comm")) eq "conmon" } @pids;
  my @networks = ($pids[0] // (), $shown{TriggeredBy} =~ /\.socket\b/ ? 1 : ());
  @networks or die "the service has no running process\n";

  my %others;
  for my $pid (@networks) {
    my @found = listeners($pid);
    if (readlink("/proc/$pid/ns/net") eq readlink($home)) {
      # In the network of the machine, the port may be that of another service. The search is slow, so its result is kept.
      if (!grep { $_->{port} == $port && $is_own{$_->{file}} } @found) {
        %is_own = map { (readlink($_) // "") => 1 } map { entries("/proc/$_/fd") } @pids, @networks;
      }
      @found = grep { $is_own{$_->{file}} } @found;
    }
    my @addresses = map { $_->{address} } grep { $_->{port} == $port } @found;
    return ($pid, @addresses) if @addresses;
    $others{$_->{port}} = 1 for @found;
  }
  die "the service listens " . (%others ? "only on " . join(", ", sort { $a <=> $b } keys %others) : "on no TCP port") . "\n";
}

# A socket stays in the network in which it was made. Perl knows setns(2) only by its number.
sub enter {
  return if readlink($_[0]) eq readlink("/proc/self/ns/net");
  my $setns = $Config{archname} =~ /^x86_64/ ? 308 : $Config{archname} =~ /^aarch64/ ? 268 : die "a private network needs amd64 or arm64\n";
  my $network;
  open($network, "<", $_[0]) && syscall($setns, fileno $network, 0) == 0 or die "cannot enter its network: $!\n";
}

sub dial {
  my ($pid, @addresses) = locate();
  # Loopback comes first. A listener on all IPv6 addresses usually accepts IPv4 too, and a container may lack ::1.
  unshift @addresses, grep { $_ eq INADDR_LOOPBACK } @addresses;
  push @addresses, INADDR_LOOPBACK if grep { $_ eq "\0" x 16 } @addresses;

  enter("/proc/$pid/ns/net");
  my ($connected, $error);
  for my $address (@addresses) {
    my $peer = length $address == 4 ? pack_sockaddr_in($port, $address) : Socket::pack_sockaddr_in6($port, $address);
    my $socket;
    socket($socket, sockaddr_family($peer), SOCK_STREAM, 0) && fcntl($socket, F_SETFL, O_NONBLOCK) &&
      setsockopt($socket, Socket::IPPROTO_TCP, Socket::TCP_NODELAY, 1) &&
      (connect($socket, $peer) || $!{EINPROGRESS}) and $connected = $socket and last;
    $error = "$!";
  }
  eval { enter($home); 1 } or warn($@), exit 1;
  $connected or die "$error\n";
}

sub receive {
  my ($kind, $id, $data) = @_;
  if ($kind eq "?") { tell_client("c", $id, eval { locate(); "" } // $@) }
  elsif ($kind eq "o") { eval { $connections{$id} = { socket => dial(), unsent => "", reads => 1, writes => 1 } } or tell_client("c", $id, $@) }
  elsif (my $connection = $connections{$id}) {
    if ($kind eq "d") { $connection->{unsent} .= $data }
    elsif ($kind eq "a") { $connection->{ahead} -= unpack("N", $data) }
    elsif ($kind eq "e") { $connection->{is_ending} = 1 }
    else { delete $connections{$id} }
  }
}

# Moves what the socket has or takes. Returns false after an error.
sub serve {
  my ($id, $connection, $is_readable, $is_writable) = @_;
  if ($is_readable) {
    my $count = sysread($connection->{socket}, my $data, 65536) // return $!{EAGAIN};
    tell_client($count ? "d" : "e", $id, $data);
    $connection->{ahead} += $count;
    $connection->{reads} = $count > 0;
  }
  return 1 if !$is_writable;

  if ($connection->{unsent} eq "") {
    $connection->{writes} = 0;
    return shutdown($connection->{socket}, 1);
  }
  my $count = syswrite($connection->{socket}, $connection->{unsent}) // return $!{EAGAIN};
  substr($connection->{unsent}, 0, $count, "");
  tell_client("a", $id, pack("N", $count));
}

for (;;) {
  my ($readable, $writable) = ("\1", "");
  for (values %connections) {
    vec($readable, fileno $_->{socket}, 1) = 1 if $_->{reads} && $_->{ahead} < @WINDOW@;
    vec($writable, fileno $_->{socket}, 1) = 1 if $_->{writes} && ($_->{unsent} ne "" || $_->{is_ending});
  }
  select($readable, $writable, undef, undef) >= 0 or $!{EINTR} ? next : die "select: $!\n";

  for my $id (keys %connections) {
    my $connection = $connections{$id};
    my $fd = fileno $connection->{socket};
    if (!serve($id, $connection, vec($readable, $fd, 1), vec($writable, $fd, 1))) {
      # A reset is passed on without a message, as part of the conversation.
      tell_client("c", $id, $!{ECONNRESET} || $!{EPIPE} || $!{ENOTCONN} ? "" : "$!");
      delete $connections{$id};
    } elsif (!$connection->{reads} && !$connection->{writes}) { delete $connections{$id} }
  }

  next if !vec($readable, 0, 1);
  sysread(STDIN, $input, 262144, length $input) or exit;
  while (length $input >= 9 && length $input >= (my $size = 9 + unpack("x5 N", $input))) {
    receive(unpack("a N N/a*", substr($input, 0, $size, "")));
  }
}' -- "$1" "$2"
