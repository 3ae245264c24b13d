"""Scenarios of scripts/bench.sh with an irregular fleet, in which every topic has its own set of brokers.

Times include this script's own work, so they err on the slow side.
"""

import random
import subprocess
import sys
import tempfile
import time
from array import array
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from bench_common import (
    GET_ALL_TOPICS,
    GET_CLUSTER_INFO,
    GET_ROUTE,
    PEER_PORT_OFFSET,
    Connection,
    Figures,
    Servers,
    TopicTable,
    cpu_seconds,
    disconnect,
    http_get,
    kill,
    main,
    memory_mib,
    metric,
    ms_until,
    register,
    running,
    shifted,
    topic_entry,
    topic_name,
)

# Brokers per topic.
SPREAD = 30
# Retry topics have one queue, and eight is the default.
QUEUE_COUNTS = (1, 1, 2, 4, 8, 8, 16)
WARMUP_BROKERS = 60
# jemalloc returns unused pages after two seconds.
SETTLE_SECONDS = 4


class Fleet:
    def __init__(self, brokers: int = 300, topics: int = 100_000, spread: int = SPREAD) -> None:
        rng = random.Random(1)
        self.topics = topics
        self.entries = [topic_entry(number, rng.choice(QUEUE_COUNTS)) for number in range(topics)]
        self.topics_of = [array("I") for _ in range(brokers)]
        # A Java broker sends its topics in hash order.
        for topic in rng.sample(range(topics), topics):
            for broker in rng.sample(range(brokers), spread):
                self.topics_of[broker].append(topic)

    def table(self, broker: int) -> TopicTable:
        return TopicTable.of(map(self.entries.__getitem__, self.topics_of[broker]))

    def register(self, addresses: list[str], brokers: int | None = None) -> list[list[Connection]]:
        """Registers the brokers one after another."""
        return [register(addresses, broker, self.table(broker)) for broker in range(brokers or len(self.topics_of))]


def serve(servers: Servers, figures: Figures, fleet: Fleet) -> list[list[Connection]]:
    """Registers a fleet, then looks up random topics."""
    if servers.warmup_seconds:
        disconnect(fleet.register(servers.addresses, WARMUP_BROKERS))
        clients = [Connection(address) for address in servers.addresses]
        ms_until(lambda: not any(b"bench-topic" in client.call(GET_ALL_TOPICS) for client in clients))
    before = cpu_seconds(*servers.pids)
    brokers = fleet.register(servers.addresses)
    # A snapshot or a garbage collection may still be running, and belongs to the registrations.
    time.sleep(2)
    figures["registerCpuSeconds"] = cpu_seconds(*servers.pids) - before
    figures["report"] = servers.saturate(f"--topics {fleet.topics} --spread {SPREAD}")
    return brokers


def fleet_then_vanish(servers: Servers, figures: Figures) -> None:
    """After the lookups, half of the brokers disconnect."""
    fleet = Fleet()
    brokers = serve(servers, figures, fleet)
    clients = [Connection(address) for address in servers.addresses]
    topic = fleet.topics_of[-1][0]
    staying = sum(topic in topics for topics in fleet.topics_of[:150])

    def are_gone(client: Connection) -> bool:
        queues = client.call(GET_ROUTE, topic=topic_name(topic)).count(b'"perm"')
        return queues == staying and client.call(GET_CLUSTER_INFO).count(b'"brokerAddrs"') == 150

    with servers.lookups(figures, "vanishP99Ms", 1):
        disconnect(brokers[150:])
        figures["vanishMs"] = ms_until(lambda: all(map(are_gone, clients)))


def burst_then_restart(servers: Servers, figures: Figures) -> None:
    """All brokers register at the same moment. Then one node is killed and restarted."""
    fleet, address = Fleet(), servers.addresses[0]
    tables = [fleet.table(broker) for broker in range(300)]
    subprocess.run([servers.binary, "status", "--wait", "60s", "--addr", address], stdout=subprocess.DEVNULL, check=True)
    term, began = metric(address, "raft_term"), time.monotonic()
    with ThreadPoolExecutor(len(tables)) as senders:
        brokers = list(senders.map(lambda broker: register(servers.addresses, broker, tables[broker]), range(300)))
    figures["burstSeconds"] = time.monotonic() - began
    figures["elections"] = metric(address, "raft_term") - term
    time.sleep(SETTLE_SECONDS)
    figures["settledMiB"] = memory_mib("VmRSS", *servers.pids)
    figures["burstGrowth"] = memory_mib("VmHWM", *servers.pids) / figures["settledMiB"]
    with running(kill(servers.pids[0])):
        figures["restartMs"] = ms_until(lambda: Connection(address).brokers_in_route() == SPREAD)
    disconnect(brokers)


def seconds_of(*command: str) -> float:
    began = time.monotonic()
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def tenfold(servers: Servers, figures: Figures) -> None:
    """One node with ten times the fleet, and the operations that must still work at that size."""
    fleet, address = Fleet(1_000, 1_000_000), servers.addresses[0]
    brokers = serve(servers, figures, fleet)
    if metric(address, 'raft_snapshot_duration_seconds_count{operation="build"}') == 0:
        sys.exit("the node has made no snapshot")
    figures["statusSeconds"] = seconds_of(servers.binary, "status", "--hash", "--addr", address)
    figures["topicPageMs"] = ms_until(lambda: http_get(address, "/api/v1/topics?search=99999"))
    command = kill(servers.pids[0])
    # The tables are now over the limit, but must still load.
    with running([*command, "-DstateBytesMax=100000000"]), tempfile.TemporaryDirectory() as scratch:
        figures["restartMs"] = ms_until(lambda: Connection(address).brokers_in_route() == SPREAD)
        figures["refusalMs"] = refusal_ms(address, fleet.table(0))
        figures["backupSeconds"] = seconds_of(servers.binary, "backup", f"{scratch}/backup", "--addr", address)
        began = time.monotonic()
        with learner(servers, 2, scratch):
            figures["catchUpSeconds"] = time.monotonic() - began
    disconnect(brokers)


def refusal_ms(address: str, table: TopicTable) -> float:
    began = time.monotonic()
    try:
        register([address], 9_999, table)
    except ConnectionError as error:
        if "stateBytesMax" not in str(error):
            raise
        return (time.monotonic() - began) * 1000
    sys.exit("a broker was accepted although the tables are over stateBytesMax")


@contextmanager
def learner(servers: Servers, node_id: int, directory: str) -> Iterator[None]:
    """Adds a learner, and waits until it serves the fleet."""
    first = servers.addresses[0]
    address = shifted(first, node_id - 1)
    serve_flags = ["--node-id", str(node_id), "--listen", address, "--members", f"1={shifted(first, PEER_PORT_OFFSET)}"]
    add = [servers.binary, "members", "add", f"{node_id}={shifted(address, PEER_PORT_OFFSET)}", "--addr", first]
    with running([servers.binary, "serve", *serve_flags, "--data", f"{directory}/{node_id}"]):
        ms_until(lambda: subprocess.run(add, capture_output=True, check=False).returncode == 0)
        ms_until(lambda: Connection(address).brokers_in_route() == SPREAD)
        yield


if __name__ == "__main__":
    main({"fleet": fleet_then_vanish, "fleet_burst": burst_then_restart, "tenfold": tenfold})
