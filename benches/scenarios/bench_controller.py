"""The controller's cost for a healthy fleet; a scenario of scripts/bench.sh."""

import json
import resource
import subprocess
import time

from bench_common import (
    Connection,
    Figures,
    Servers,
    cpu_seconds,
    frame_head,
    main,
    metric,
)

HEARTBEAT, ALTER_SET, ELECT, REPLICA_INFO, METADATA, APPLY_ID = 904, 1001, 1002, 1004, 1005, 1013
BROKERS, REPLICAS = 1000, 2
# The default periods of a Java broker's polls.
REPLICA_INFO_SECONDS, METADATA_SECONDS = 5, 10
# Several periods of the slowest poll.
MEASURED_SECONDS = 2 * METADATA_SECONDS


class Replica:
    def __init__(self, number: int, addresses: list[str]) -> None:
        self.id = str(number % REPLICAS + 1)
        self.address = f"127.0.0.1:{50000 + number}"
        self.group = {"clusterName": "bench", "brokerName": f"bench-{number // REPLICAS}"}
        self.offset = 0
        self.connections = [Connection(address) for address in addresses]
        # Brokers with the same controllerAddr all choose the same node.
        self.controller = self.connections[0]

    def heartbeat(self) -> None:
        self.offset += 4096
        fields = {
            **self.group,
            "brokerAddr": self.address,
            "brokerId": self.id,
            "epoch": "1",
            "maxOffset": str(self.offset),
            "confirmOffset": str(self.offset),
            "heartbeatTimeoutMills": "10000",
            "electionPriority": "2147483647",
        }
        frame = frame_head(HEARTBEAT, fields, oneway=True)
        for connection in self.connections:
            connection.socket.sendall(frame)

    def join(self) -> None:
        self.controller.call(APPLY_ID, **self.group, appliedBrokerId=self.id, registerCheckCode=f"{self.address};0")
        self.heartbeat()

    def lead(self) -> None:
        self.controller.call(ELECT, **self.group, brokerId=self.id)
        members = json.dumps({"syncStateSet": list(range(1, REPLICAS + 1)), "syncStateSetEpoch": 1})
        self.controller.send(ALTER_SET, {**self.group, "masterBrokerId": self.id, "masterEpoch": "1"}, members.encode())
        self.controller.receive()


def switch_on(servers: Servers) -> None:
    command = [servers.binary, "settings", "set", "enableControllerInNamesrv", "true", "--addr", servers.addresses[0]]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)


def start_fleet(addresses: list[str]) -> list[Replica]:
    fleet: list[Replica] = []
    refreshed = time.monotonic()
    for first in range(0, BROKERS, REPLICAS):
        group = [Replica(number, addresses) for number in range(first, first + REPLICAS)]
        for replica in group:
            replica.join()
        group[0].lead()
        fleet += group
        if time.monotonic() > refreshed + 1:
            refreshed = time.monotonic()
            for replica in fleet:
                replica.heartbeat()
    return fleet


def run(fleet: list[Replica], seconds: int, with_polls: bool) -> None:
    """Spreads the requests evenly over time, so that a node cannot handle them in batches."""
    began = time.monotonic()
    for second in range(seconds):
        for number, replica in enumerate(fleet):
            time.sleep(max(0, began + second + number / len(fleet) - time.monotonic()))
            replica.heartbeat()
            if with_polls and (second + number) % REPLICA_INFO_SECONDS == 0:
                replica.controller.call(REPLICA_INFO, **replica.group)
            if with_polls and (second + number) % METADATA_SECONDS == 0:
                replica.controller.call(METADATA)


def healthy_fleet(servers: Servers, figures: Figures) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    first = servers.addresses[0]
    switch_on(servers)
    fleet = start_fleet(servers.addresses)
    revision = metric(first, "raft_applied_index")
    for key, with_polls in (("heartbeatCpuPercent", False), ("pollCpuPercent", True)):
        before, began = [cpu_seconds(pid) for pid in servers.pids], time.monotonic()
        run(fleet, MEASURED_SECONDS, with_polls)
        busiest = max(cpu_seconds(pid) - cpu for pid, cpu in zip(servers.pids, before))
        figures[key] = 100 * busiest / (time.monotonic() - began)
    figures["entries"] = metric(first, "raft_applied_index") - revision


if __name__ == "__main__":
    main({"controller": healthy_fleet})
