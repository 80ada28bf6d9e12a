"""Compares a server's binlog file with a copy of it, byte by byte."""

import os

MAGIC, MAGIC_OF_ENCRYPTED = b"\xfebin", b"\xfdbin"
FORMAT_DESCRIPTION, START_ENCRYPTION = 15, 164
FLAGS = 21  # the offset of the format description's flags
CHUNK = 1 << 20


def without_in_use_bit(head):
    """A server sets this bit while it writes the file, and a crash leaves it set. A copy never has it."""
    return head[:FLAGS] + bytes([head[FLAGS] & 0xFE]) + head[FLAGS + 1 :]


def common_length(a, b):
    """Returns the length of the common beginning of two sequences."""
    return next((at for at, (x, y) in enumerate(zip(a, b)) if x != y), min(len(a), len(b)))


def check_copy(original, copy, prefix=False):
    """With `prefix`, the copy may end earlier. Returns True, for wait_until."""
    size, length = os.path.getsize(original), os.path.getsize(copy)
    assert length == size or (prefix and length < size), f"{original} has {size} bytes, and {copy} has {length}"
    with open(original, "rb") as theirs, open(copy, "rb") as ours:
        head = theirs.read(FLAGS + 1)
        assert len(head) > FLAGS and head[:4] == MAGIC and head[8] == FORMAT_DESCRIPTION, f"{original} is no binlog"
        theirs.seek(0)
        for offset in range(0, length, CHUNK):
            count = min(CHUNK, length - offset)
            expected = theirs.read(CHUNK)
            expected, got = (expected if offset else without_in_use_bit(expected))[:count], ours.read(count)
            if expected != got:
                at = offset + common_length(expected, got)
                raise AssertionError(f"{original} and {copy} differ at offset {at}")
    return True


def head_of(path):
    with open(path, "rb") as file:
        return file.read(4096)


def as_sent(server, file):
    """Returns the path of what the server sends of its file. That is the file itself, unless it is encrypted.

    A server sends the events decrypted, at the same offsets. Its own mysqlbinlog fetches them.
    """
    head = head_of(file)
    second = 4 + int.from_bytes(head[13:17], "little")  # the event after the format description
    by_mariadb = head[:4] == MAGIC and head[second + 4 : second + 5] == bytes([START_ENCRYPTION])
    if not by_mariadb and head[:4] != MAGIC_OF_ENCRYPTED:
        return file
    sent = server.dir / f"sent.{file.name}"
    server.world.run(
        server.bin / "mysqlbinlog",
        "--no-defaults",
        "--read-from-remote-server",
        "--raw",
        "-u",
        "root",
        "-S",
        server.socket,
        f"--result-file={server.dir}/sent.",
        file.name,
        quiet=True,
    )
    if by_mariadb:  # both begin alike, but only the START_ENCRYPTION that is sent is marked as ignorable
        expected = bytearray(without_in_use_bit(head)[: second + 36])
        expected[second + 17] |= 0x80
        assert without_in_use_bit(head_of(sent))[: second + 36] == expected, f"{sent} is not a copy of {file}"
    return sent
