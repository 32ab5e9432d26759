#!/usr/bin/perl
# discard-unsynced.pl IMAGE... -- PATH...: shuts down the file system at each path without a flush, and prints the path.
# On any other file system of the host that would be fatal, so a path is skipped unless its open descriptor is on a loop device
# that is backed by one of the images.
use strict;
use warnings;

my ($FS_IOC_SHUTDOWN, $NO_LOG_FLUSH) = (0x8004587D, 2);
my ($BTRFS_IOC_FS_INFO, $LOOP_GET_STATUS64) = (0x8400941F, 0x4C05);

my %is_image;
while ((my $image = shift // "--") ne "--") {
  my ($device, $inode) = lstat $image;
  $is_image{"$device $inode"} = 1 if -f _;
}

# The sysfs links to the block devices of a file system. btrfs reports an anonymous device number.
sub devices_of {
  my ($handle) = @_;
  my $info = "\0" x 1024;
  if (ioctl $handle, $BTRFS_IOC_FS_INFO, $info) {
    my $uuid = join "-", unpack "x16 H8 H4 H4 H4 H12", $info;
    return glob "/sys/fs/btrfs/$uuid/devices/*";
  }
  my $number = (stat $handle)[0];
  return sprintf "/sys/dev/block/%d:%d", ($number >> 8) & 0xfff, ($number & 0xff) | (($number >> 12) & 0xfff00);
}

sub is_backed_by_image {
  my ($name) = (readlink($_[0]) // "") =~ m{/(loop\d+)$} or return 0;
  open my $device, "<", "/dev/$name" or return 0;
  my $status = "\0" x 256;
  return ioctl($device, $LOOP_GET_STATUS64, $status) && $is_image{ join " ", unpack "Q Q", $status };
}

# All paths are opened first, because one may lead through the file system of another.
my @targets;
for my $path (@ARGV) {
  open my $handle, "<", $path or next;
  my @devices = devices_of $handle;
  push @targets, [$path, $handle] if @devices == 1 && is_backed_by_image $devices[0];
}
for (@targets) {
  my ($path, $handle) = @$_;
  my $flags = pack "I", $NO_LOG_FLUSH;
  if (ioctl $handle, $FS_IOC_SHUTDOWN, $flags) { print "$path\n" }
  else { warn "$path keeps its unsynced data, because the kernel cannot shut it down: $!\n" }
}
