"""Damage to the files of a node, as a failing disk causes it."""

import os

BLOCK = 4096


def flip(path, at):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, at) or b"\0"
        os.pwrite(file.fileno(), bytes([byte[0] ^ 4]), at)


def zero(path, at):
    with open(path, "r+b") as file:
        at -= at % BLOCK
        os.pwrite(file.fileno(), bytes(max(0, min(4 * BLOCK, path.stat().st_size - at))), at)


def delete(path, at):
    path.unlink()


DAMAGES = {"flip": flip, "zero": zero, "delete": delete, "truncate": os.truncate}


def segments(node):
    return sorted((node.dir / "data/raft").glob("wal-*"))


def writes(segment):
    """The offsets at which the writes in a segment of the Raft log begin."""
    data, epoch = segment.read_bytes(), int(segment.name[4:], 16).to_bytes(8, "little")
    return [
        at for at in range(BLOCK, len(data), BLOCK) if data[at : at + 4] == b"HFWR" and data[at + 12 : at + 20] == epoch
    ]


def damage_end_of_log(node, how):
    """Damages the last write of a stopped node; "zero" the last four."""
    segment = segments(node)[-1]
    DAMAGES[how](segment, writes(segment)[-4 if how == "zero" else -1] + 30)
