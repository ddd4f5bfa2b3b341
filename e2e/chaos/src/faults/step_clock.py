"""Moves the wall clock of running processes on x86-64.

The arguments are the offset from the true time in seconds, and the process IDs. Go programs ignore
LD_PRELOAD, and time namespaces cannot move the wall clock. This script therefore replaces
clock_gettime in the vDSO of each process.
"""

import ctypes
import struct
import sys
from pathlib import Path


def vdso(pid):
    lines = Path(f"/proc/{pid}/maps").read_text().splitlines()
    addresses = next(line for line in lines if line.endswith("[vdso]")).split()[0]
    return [int(address, 16) for address in addresses.split("-")]


def replacement(seconds):
    return b"".join([
        b"\xb8\xe4\x00\x00\x00",  # mov eax, SYS_clock_gettime
        b"\x0f\x05",  # syscall
        b"\x85\xff",  # test edi, edi (CLOCK_REALTIME is 0)
        b"\x75\x07",  # jne return
        b"\x48\x81\x06" + struct.pack("<i", seconds),  # add qword [rsi], seconds
        b"\xc3",  # return: ret
    ])


function = ctypes.CDLL("linux-vdso.so.1")["__vdso_clock_gettime"]
entry = ctypes.cast(function, ctypes.c_void_p).value - vdso("self")[0]
code = replacement(int(sys.argv[1]))
for pid in sys.argv[2:]:
    start, end = vdso(pid)
    # The end of the mapping holds no code.
    target = end - len(code)
    with open(f"/proc/{pid}/mem", "r+b", buffering=0) as memory:
        memory.seek(target)
        memory.write(code)
        memory.seek(start + entry)
        memory.write(b"\xe9" + struct.pack("<i", target - (start + entry + 5)))  # jmp target
