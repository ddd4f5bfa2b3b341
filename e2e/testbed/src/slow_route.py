"""Creates a TUN device, and returns its packets to the kernel late or not at all.

The arguments are the device's name, the delay in seconds, and the share of packets to drop.
"""

import asyncio
import fcntl
import os
import random
import struct
import sys
from pathlib import Path

TUNSETIFF = 0x400454CA
IFF_TUN_WITHOUT_HEADER = 0x1001

name, delay, loss = sys.argv[1], float(sys.argv[2]), float(sys.argv[3])
device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TUN_WITHOUT_HEADER))
# The packets come back through a device that does not lead to their source. The kernel uses the larger
# of two values for its reverse path filter, and even the loose mode 2 requires a route to the source.
is_filtered = Path("/proc/sys/net/ipv4/conf/all/rp_filter").read_text().strip() != "0"
for setting, value in (("rp_filter", "2" if is_filtered else "0"), ("accept_local", "1")):
    Path(f"/proc/sys/net/ipv4/conf/{name}/{setting}").write_text(value)


def forward():
    packet = os.read(device, 65536)
    if random.random() >= loss:
        loop.call_later(delay, os.write, device, packet)


loop = asyncio.new_event_loop()
loop.add_reader(device, forward)
loop.run_forever()
