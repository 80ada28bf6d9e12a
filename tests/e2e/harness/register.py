"""Clients that read and write one row through HAProxy, and Porcupine's verdict on what they have seen."""

import contextlib
import json
import threading
import time
from pathlib import Path

from .programs import need_go_program
from .sql import SqlError

NEVER = 1 << 62


def need_porcupine():
    return need_go_program(Path(__file__).with_name("linearizable.go"), "github.com/anishathalye/porcupine@v1.3.1")


def judge(world, operations):
    """Each value is written once. So a write without an answer matters only if somebody has read it."""
    read = {each["Value"] for each in operations if not each["Writes"]}
    history = [each for each in operations if each["Ended"] != NEVER or each["Value"] in read]
    return world.run(need_porcupine(), input=json.dumps(history), quiet=True).out.strip()


class Register:
    def __init__(self, world, source, port):
        self.world, self.port, self.key = world, port, next(world.ledger.ids)
        self.operations, self.stopping = [], threading.Event()
        source.sql(
            "CREATE TABLE IF NOT EXISTS hf_load.registers (k BIGINT PRIMARY KEY, v BIGINT);"
            f"INSERT INTO hf_load.registers VALUES ({self.key}, 0)"
        )
        world.cleanup.callback(self.stopping.set)
        self.clients = [world.background(self.run_client, step) for step in (self.write, self.read) * 2]

    def run_client(self, step):
        while not self.stopping.wait(0.1):
            with contextlib.suppress(SqlError, OSError), self.port.connect(2) as session:
                while not self.stopping.wait(0.04):
                    step(session)

    def write(self, session):
        operation = {"Writes": True, "Value": next(self.world.ledger.ids), "Began": time.monotonic_ns(), "Ended": NEVER}
        self.operations.append(operation)
        session.sql(f"UPDATE hf_load.registers SET v = {operation['Value']} WHERE k = {self.key}")
        operation["Ended"] = time.monotonic_ns()

    def read(self, session):
        began = time.monotonic_ns()
        value = session.value(f"SELECT v FROM hf_load.registers WHERE k = {self.key}")
        self.operations.append(
            {"Writes": False, "Value": -1 if value is None else value, "Began": began, "Ended": time.monotonic_ns()}
        )

    def stop(self):
        self.stopping.set()
        for client in self.clients:
            client.result(30)

    def check(self):
        path = self.world.file(f"register-{self.key}.json", json.dumps(self.operations))
        assert {each["Writes"] for each in self.operations if each["Ended"] != NEVER} == {True, False}
        assert judge(self.world, self.operations) == "Ok", f"the history in {path} is not linearizable"
