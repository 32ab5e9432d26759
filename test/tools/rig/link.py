"""link.py SETTINGS MACHINE_TAP NETWORK_TAP: carries frames between two tap devices, as a slow or faulty link would.

Unlike netem, it needs no optional qdisc. It reads SETTINGS (see link.ts) again on SIGHUP, and ends when a device is deleted.
"""

import collections
import errno
import fcntl
import json
import os
import random
import select
import signal
import struct
import sys
import time

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x2, 0x1000, 0x4000
CHECKSUM_AND_TCP_SEGMENTATION = 0x7
VIRTIO_AND_ETHERNET_HEADERS = 10 + 14


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
    return tap


def read_settings(*_):
    global settings
    with open(sys.argv[1]) as file:
        settings = json.load(file)
    # Unsegmented frames of 64 kB save most of the processor time, but loss and the MTU apply to single packets.
    needs_packets = settings["lossPercent"] or settings["mtu"]
    for tap in (machine, network):
        fcntl.ioctl(tap, TUNSETOFFLOAD, 0 if needs_packets else CHECKSUM_AND_TCP_SEGMENTATION)


class Direction:
    def __init__(self, target, share_of_round_trip):
        self.target = target
        self.share_of_round_trip = share_of_round_trip
        self.frames = collections.deque()
        self.busy_until = 0

    def accept(self, frame):
        now = time.monotonic()
        size = len(frame) - VIRTIO_AND_ETHERNET_HEADERS
        if time.time() * 1000 < settings["blackoutUntil"] or 0 < settings["mtu"] < size:
            return
        # A packet between two machines crosses two links.
        if random.random() * 100 < settings["lossPercent"] / 2:
            return
        if self.busy_until - now > settings["queueMs"] / 1000:
            return
        self.busy_until = max(self.busy_until, now)
        if settings["megabits"]:
            self.busy_until += size * 8 / (settings["megabits"] * 1e6)
        self.frames.append((self.busy_until + self.share_of_round_trip * settings["roundTripMs"] / 1000, frame))

    def deliver(self):
        while self.frames and self.frames[0][0] <= time.monotonic():
            os.write(self.target, self.frames.popleft()[1])


machine, network = map(open_tap, sys.argv[2:])
# Delaying one direction only halves the number of timers.
directions = {machine: Direction(network, 0.5), network: Direction(machine, 0)}
signal.signal(signal.SIGHUP, read_settings)
read_settings()
print("ready", flush=True)
try:
    while True:
        due = [direction.frames[0][0] for direction in directions.values() if direction.frames]
        wait = max(0, min(due) - time.monotonic()) if due else None
        for tap in select.select(directions, [], [], wait)[0]:
            directions[tap].accept(os.read(tap, 1 << 17))
        for direction in directions.values():
            direction.deliver()
except OSError as error:
    if error.errno != errno.EBADFD:
        raise
