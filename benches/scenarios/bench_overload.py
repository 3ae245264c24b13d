"""Other work at a server whose only core is saturated with lookups; a scenario of scripts/bench.sh."""

import os
import resource
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Callable

from bench_common import (
    GET_CLUSTER_INFO,
    REGISTER_BROKER,
    TIMEOUT_SECONDS,
    Connection,
    Figures,
    Servers,
    TopicTable,
    broker_fields,
    cpu_seconds,
    disconnect,
    host_and_port,
    main,
    ms_until,
    topic_entry,
)
from bench_fleet import Fleet
from bench_waits import at_once

CONNECTIONS, DEPTH, CLIENTS = 2_000, 16, 150
BROKERS, TOPICS, SPREAD = 60, 40_000, 8
SETTLE_SECONDS = 2


def batch(figures: Figures, name: str, count: int, work: Callable[[int], object]) -> None:
    """Does `work` that often at once, and records when the last has ended."""

    def fails(number: int) -> bool:
        try:
            work(number)
        except OSError:
            return True
        return False

    began = time.monotonic()
    figures[f"{name}Failed"] = sum(at_once(count, fails))
    figures[f"{name}Ms"] = (time.monotonic() - began) * 1000


def other_work(address: str, figures: Figures, fleet: Fleet, brokers: list[Connection], version: int) -> None:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ecdh_curve("prime256v1")

    def shake_hands(_: int) -> None:
        context.wrap_socket(socket.create_connection(host_and_port(address), TIMEOUT_SECONDS)).close()

    def changed(broker: int) -> TopicTable:
        first, *rest = fleet.topics_of[broker]
        return TopicTable.of([topic_entry(first, 16 + version), *map(fleet.entries.__getitem__, rest)], version)

    def register(broker: int) -> None:
        brokers[broker].send(REGISTER_BROKER, broker_fields(broker, tables[broker]), tables[broker].body)
        brokers[broker].receive()

    tables, clients = [changed(broker) for broker in range(BROKERS)], [Connection(address) for _ in range(CLIENTS)]
    batch(figures, "handshakes", CLIENTS, shake_hands)
    batch(figures, "clusterInfo", CLIENTS, lambda number: clients[number].call(GET_CLUSTER_INFO))
    batch(figures, "registrations", BROKERS, register)
    disconnect([clients])


def overload(servers: Servers, figures: Figures) -> None:
    [address], [pid] = servers.addresses, servers.pids
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    own_cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, own_cores - os.sched_getaffinity(pid) or own_cores)
    fleet = Fleet(BROKERS, TOPICS, SPREAD)
    brokers = [connection for [connection] in fleet.register([address])]
    lookups = f"lookups --brokers 0 --topics {TOPICS} --spread {SPREAD}"
    version, warm = 2, time.monotonic() + servers.warmup_seconds
    while time.monotonic() < warm:
        other_work(address, {}, fleet, brokers, version)
        version += 1
    servers.warm_up(f"{lookups} --seconds {servers.seconds}")
    command = servers.bench_command(f"{lookups} --connections {CONNECTIONS} --depth {DEPTH} --seconds 3600")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as load:
        try:
            ms_until(lambda: len(os.listdir(f"/proc/{pid}/fd")) > CONNECTIONS)
            time.sleep(SETTLE_SECONDS)
            before, began = cpu_seconds(pid), time.monotonic()
            other_work(address, figures, fleet, brokers, version)
            figures["cpuPercent"] = 100 * (cpu_seconds(pid) - before) / (time.monotonic() - began)
            if load.poll() is not None:
                sys.exit("the lookups have ended early")
        finally:
            load.kill()
    figures["failed"] = sum(figures.pop(key) for key in list(figures) if key.endswith("Failed"))


if __name__ == "__main__":
    main({"overload": overload})
