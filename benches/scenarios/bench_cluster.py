"""Scenarios of scripts/bench.sh with an empty cluster of three, which may also be etcd's."""

import base64
import json
import os
import signal
import subprocess
import time
import urllib.request
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from bench_common import (
    PUT_KV,
    TIMEOUT_SECONDS,
    Connection,
    Figures,
    Servers,
    cpu_seconds,
    disconnect,
    http_get,
    main,
    memory_mib,
    ms_until,
)
from bench_controller import REPLICA_INFO, Replica, switch_on

SETTLE_SECONDS, IDLE_SECONDS = 4, 10
# A write that was forwarded to a silent leader waits for seconds, in etcd also one to a dead leader. So clients do not wait.
RETRY_SECONDS = 0.05
# The default of a Java broker.
HEARTBEAT_SECONDS = 1


class Nodes:
    data_flag = "--data"
    timeout_seconds: float = TIMEOUT_SECONDS

    def is_leader(self, address: str) -> bool:
        status = json.loads(http_get(address, "/api/v1/status"))
        return bool(status["leader"] == status["nodeId"])

    def write(self, address: str) -> None:
        with closing(Connection(address)) as client:
            client.socket.settimeout(self.timeout_seconds)
            client.call(PUT_KV, namespace="bench", key="time", value=str(time.monotonic_ns()))


class Etcd(Nodes):
    data_flag = "--data-dir"

    def call(self, address: str, method: str, **fields: bytes) -> Figures:
        body = json.dumps({key: base64.b64encode(value).decode() for key, value in fields.items()})
        with urllib.request.urlopen(f"http://{address}/v3/{method}", body.encode(), RETRY_SECONDS) as answer:
            return dict(json.load(answer))

    def is_leader(self, address: str) -> bool:
        member = self.call(address, "maintenance/status")
        return bool(member["header"]["member_id"] == member.get("leader"))

    def write(self, address: str) -> None:
        self.call(address, "kv/put", key=b"time", value=b"%d" % time.monotonic_ns())


def arguments(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/cmdline").read_text().replace("=", "\0").split("\0")


def ms_to_write(nodes: Nodes, address: str) -> float:
    def write() -> bool:
        nodes.write(address)
        return True

    return ms_until(write)


def settled(servers: Servers) -> tuple[Nodes, int]:
    """Waits for a quiet cluster. Returns its kind and the index of its leader."""
    nodes = Etcd() if Etcd.data_flag in arguments(servers.pids[0]) else Nodes()
    for address in servers.addresses:
        ms_to_write(nodes, address)
    time.sleep(SETTLE_SECONDS)
    return nodes, list(map(nodes.is_leader, servers.addresses)).index(True)


def idle(servers: Servers, figures: Figures) -> None:
    if "dev" in arguments(servers.pids[0]):
        children = subprocess.check_output(["pgrep", "-P", str(servers.pids[0])]).split()
        servers = replace(servers, pids=list(map(int, children)))
    nodes, _ = settled(servers)
    before = cpu_seconds(*servers.pids)
    time.sleep(IDLE_SECONDS)
    figures["cpuPercent"] = 100 * (cpu_seconds(*servers.pids) - before) / IDLE_SECONDS
    figures["residentMiB"] = memory_mib("VmRSS", *servers.pids)
    flags = arguments(servers.pids[0])
    figures["diskMiB"] = disk_mib(Path(flags[flags.index(nodes.data_flag) + 1]).parent)


def disk_mib(directory: Path) -> float:
    return sum(path.stat().st_blocks for path in directory.rglob("*")) * 512 / 2**20


def outage(servers: Servers, figures: Figures) -> None:
    nodes, leader = settled(servers)
    os.kill(servers.pids[leader], signal.SIGKILL)
    figures["outageMs"] = ms_to_write(nodes, servers.addresses[leader - 1])


def silence(servers: Servers, figures: Figures) -> None:
    nodes, leader = settled(servers)
    nodes.timeout_seconds = RETRY_SECONDS
    os.kill(servers.pids[leader], signal.SIGSTOP)
    figures["outageMs"] = ms_to_write(nodes, servers.addresses[leader - 1])


def master_and_leader(servers: Servers, figures: Figures) -> None:
    switch_on(servers)
    _, leader = settled(servers)
    master, slave = (Replica(number, servers.addresses) for number in range(2))
    master.join()
    slave.join()
    master.lead()
    for _ in range(SETTLE_SECONDS):
        master.heartbeat()
        slave.heartbeat()
        time.sleep(HEARTBEAT_SECONDS)
    survivor = slave.connections[leader - 1]
    del slave.connections[leader]
    heartbeat_due = time.monotonic()

    def is_replaced() -> bool:
        nonlocal heartbeat_due
        # Only the slave's heartbeats show the nodes that the master has failed, and not the network.
        if time.monotonic() >= heartbeat_due:
            heartbeat_due += HEARTBEAT_SECONDS
            slave.heartbeat()
        survivor.call(REPLICA_INFO, **slave.group)
        return survivor.fields.get("masterBrokerId") == slave.id

    os.kill(servers.pids[leader], signal.SIGKILL)
    disconnect([master.connections])
    figures["replacedMs"] = ms_until(is_replaced)


if __name__ == "__main__":
    main({"idle": idle, "outage": outage, "silence": silence, "master_and_leader": master_and_leader})
