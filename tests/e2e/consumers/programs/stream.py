"""Reads the binlog with python-mysql-replication. It takes the arguments of stream.go, and prints the same."""

import os
import sys

from pymysqlreplication import BinLogStreamReader
from pymysqlreplication.row_event import WriteRowsEvent

flavour, port, mode, start = sys.argv[1:]
where = {"auto_position": start} if mode == "gtid" else {"log_file": start, "log_pos": 4, "resume_stream": True}
for event in BinLogStreamReader(
    {"host": "127.0.0.1", "port": int(port), "user": "debezium", "password": "secret"},
    server_id=os.getpid(),
    blocking=True,
    is_mariadb=flavour == "mariadb",
    only_events=[WriteRowsEvent],
    **where,
):
    if event.table == "journal":  # docs/readers.md#set-up-change-data-capture explains why only_tables must not be used
        for row in event.rows:
            print(next(iter(row["values"].values())), flush=True)
