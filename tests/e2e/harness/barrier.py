"""Access to the page of a server's barrier, which tools/barrier/page.h describes."""

import contextlib
import ctypes
from pathlib import Path

LIBC = ctypes.CDLL(None)
LIBC.shmat.restype = ctypes.c_void_p


class Page(ctypes.Structure):
    _fields_ = [
        *((name, ctypes.c_uint64) for name in ("magic", "process", "written", "waits", "blocked_at")),
        ("waiting", ctypes.c_uint32),
        ("changes", ctypes.c_uint32),
        *((name, ctypes.c_uint64) for name in ("state", "lifts", "era", "held")),
    ]


@contextlib.contextmanager
def page_of(pid):
    """Yields an empty page if that process has none."""
    segments = (line.split() for line in Path("/proc/sysvipc/shm").read_text().splitlines()[1:])
    segment = next((int(words[1]) for words in segments if words[3:5] == ["4096", str(pid)]), -1)
    address = LIBC.shmat(segment, None, 0)
    if address == ctypes.c_void_p(-1).value:
        yield Page()
        return
    try:
        yield Page.from_address(address)
    finally:
        LIBC.shmdt(ctypes.c_void_p(address))
