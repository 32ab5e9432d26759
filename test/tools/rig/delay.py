"""delay.py INTERFACE MILLISECONDS: delays every frame that leaves the interface. Unlike netem, it needs no optional qdisc."""

import collections
import fcntl
import os
import select
import struct
import subprocess
import sys
import time

TAP = "delay0"
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x2, 0x1000

interface, delay = sys.argv[1], int(sys.argv[2]) / 1000
tap = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", TAP.encode(), IFF_TAP | IFF_NO_PI))

# Frames are diverted to the tap device. Those that return from it pass the first filter, and leave.
everything = "protocol all u32 match u32 0 0"
for command in (
    f"ip link set {TAP} addrgenmode none",
    f"ip link set {TAP} txqueuelen 10000 up",
    f"tc qdisc add dev {TAP} clsact",
    f"tc qdisc add dev {interface} clsact",
    f"tc filter add dev {TAP} ingress {everything} action mirred egress redirect dev {interface}",
    f"tc filter add dev {interface} egress prio 1 {everything} indev {TAP} classid 1:1",
    f"tc filter add dev {interface} egress prio 2 {everything} action mirred egress redirect dev {TAP}",
):
    subprocess.run(command.split(), check=True)

frames = collections.deque()
while True:
    wait = max(0, frames[0][0] - time.monotonic()) if frames else None
    if select.select([tap], [], [], wait)[0]:
        frames.append((time.monotonic() + delay, os.read(tap, 65536)))
    while frames and frames[0][0] <= time.monotonic():
        os.write(tap, frames.popleft()[1])
