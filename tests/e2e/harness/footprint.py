"""The memory, disk space and processor time that a node takes."""

import os
import re
from pathlib import Path


def read_unless_ended(path):
    """Reads a file in /proc. Returns an empty string if its thread or process has ended."""
    try:
        return path.read_text()
    except FileNotFoundError, ProcessLookupError:
        return ""


def family(pid):
    """The process and all its descendants."""
    try:
        tasks = list(Path(f"/proc/{pid}/task").iterdir())
    except FileNotFoundError, ProcessLookupError:
        tasks = []
    children = [int(child) for task in tasks for child in read_unless_ended(task / "children").split()]
    return [pid] + [member for child in children for member in family(child)]


def memory(pid):
    """PSS in bytes: a page that n processes share counts 1/n for each."""
    return int(re.search(r"^Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.M)[1]) * 1024


def own_memory(pid):
    """The part of memory() that more nodes on the machine do not make smaller: all but programs and libraries."""
    return int(re.search(r"^Pss_Anon: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text(), re.M)[1]) * 1024


def own_memory_of_descendants(pid):
    """A descendant that ends meanwhile counts as zero."""
    rollups = "".join(read_unless_ended(Path(f"/proc/{member}/smaps_rollup")) for member in family(pid)[1:])
    return sum(map(int, re.findall(r"^Pss_Anon: +(\d+)", rollups, re.M))) * 1024


def threads(pid):
    return sorted((task / "comm").read_text().strip() for task in Path(f"/proc/{pid}/task").iterdir())


def processor_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def disk_beside_binlog(data_dir):
    return sum(
        os.stat(Path(folder, name)).st_blocks * 512
        for folder, _, names in os.walk(data_dir)
        for name in names
        if "binlog" not in Path(folder).relative_to(data_dir).parts[:1]
    )


def write_binlog(source, megabytes):
    """Writes that much binlog which cannot be compressed, in transactions of 4 KB to 8 MB."""
    source.sql("CREATE DATABASE IF NOT EXISTS bulk; CREATE TABLE IF NOT EXISTS bulk.t (b LONGBLOB) ENGINE=MyISAM")
    left, size = megabytes * 10**6, 4000
    while left > 0:
        rows = min(size, left) // 4000 + 1
        source.sql(
            "INSERT INTO bulk.t SELECT CONCAT(RANDOM_BYTES(1000), RANDOM_BYTES(1000), RANDOM_BYTES(1000), "
            f"RANDOM_BYTES(1000)) FROM bulk.seq_1_to_{rows}; TRUNCATE bulk.t"
        )
        left, size = left - rows * 4000, size * 2 if size < 8 * 10**6 else 4000
