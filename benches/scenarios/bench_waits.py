"""The slowest lookup while a server on one core does other work; a scenario of scripts/bench.sh."""

import os
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from bench_common import (
    GET_ALL_TOPICS,
    GET_CLUSTER_INFO,
    PUT_KV,
    Connection,
    Figures,
    Servers,
    TopicTable,
    disconnect,
    http_get,
    kill,
    main,
    metric,
    ms_until,
    register,
    running,
    topic_entry,
)
from bench_fleet import WARMUP_BROKERS, Fleet

LISTS, READERS, HANDSHAKES = 300, 8, 900
# A broker that stays, and its topics, have numbers above those of the fleet.
STAYING_BROKER, STAYING_TOPIC = 1_000, 200_000
# Work can go on after its last reply, as when memory is freed.
AFTERMATH_SECONDS = 1


def probe(address: str) -> None:
    """Looks up a topic every millisecond until stdin ends, and prints the slowest time in milliseconds."""
    client, slowest = Connection(address), 0.0
    client.brokers_in_route(STAYING_TOPIC)
    print("ready", flush=True)
    os.set_blocking(sys.stdin.fileno(), False)
    while sys.stdin.buffer.read(1) is None:
        began = time.monotonic()
        client.brokers_in_route(STAYING_TOPIC)
        slowest = max(slowest, time.monotonic() - began)
        time.sleep(0.001)
    print(slowest * 1000)


@contextmanager
def slowest_lookup(address: str, figures: Figures, name: str) -> Iterator[None]:
    """Probes from a process of its own, which does not wait for this one's interpreter lock."""
    command = [sys.executable, "-B", __file__, "probe", address]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as prober:
        assert prober.stdout
        prober.stdout.readline()
        yield
        time.sleep(AFTERMATH_SECONDS)
        figures[name] = float(prober.communicate()[0])


def at_once[T](count: int, work: Callable[[int], T]) -> list[T]:
    with ThreadPoolExecutor(count) as threads:
        return list(threads.map(work, range(count)))


def list_topics(address: str) -> None:
    clients = [Connection(address) for _ in range(LISTS)]
    for client in clients:
        client.send(GET_ALL_TOPICS, {})

    def receive(number: int) -> bool:
        # Either server may be too busy for some.
        with suppress(ConnectionError):
            return bool(clients[number].receive())
        return False

    if not any(at_once(LISTS, receive)):
        sys.exit("no topic list was answered")
    disconnect([clients])


def shake_hands(address: str) -> None:
    """Sends the first message of each handshake, for which the server signs, and awaits its answer."""
    context = ssl.create_default_context()
    context.set_ecdh_curve("prime256v1")

    def hello() -> bytes:
        sent = ssl.MemoryBIO()
        with suppress(ssl.SSLWantReadError):
            context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
        return sent.read()

    clients = {Connection(address): hello() for _ in range(HANDSHAKES)}
    for client, first in clients.items():
        client.socket.sendall(first)
    if not all(client.socket.recv(1) == first[:1] for client, first in clients.items()):
        sys.exit("a TLS handshake was not answered")
    disconnect([list(clients)])


def register_beside_reports(address: str, table: TopicTable) -> float:
    """Returns the milliseconds that a new broker's registration takes while readers ask about a mistyped topic."""
    is_over, reports = False, []

    def read() -> None:
        while not is_over:
            reports.append(http_get(address, "/api/v1/history?about=bench-topik-00001"))

    with ThreadPoolExecutor(READERS) as threads:
        readers = [threads.submit(read) for _ in range(READERS)]
        try:
            ms_until(lambda: len(reports) >= READERS)
            began = time.monotonic()
            broker = register([address], STAYING_BROKER + 1, table)
            ms = (time.monotonic() - began) * 1000
        finally:
            is_over = True
    for reader in readers:
        reader.result()
    disconnect([broker])
    return ms


def snapshots(servers: Servers, figures: Figures) -> None:
    """Restarts the node so that it takes a snapshot every second."""
    [address], [pid] = servers.addresses, servers.pids
    cores = ",".join(map(str, os.sched_getaffinity(pid)))
    built = 'raft_snapshot_duration_seconds_count{operation="build"}'
    with running(["taskset", "-c", cores, *kill(pid), "-DsnapshotAgeSeconds=1"]):
        ms_until(lambda: Connection(address).brokers_in_route(STAYING_TOPIC))
        client = Connection(address)
        with slowest_lookup(address, figures, "snapshotMs"):
            for number in range(3):
                count = metric(address, built)
                client.call(PUT_KV, namespace="bench", key="snapshot", value=str(number))
                while metric(address, built) == count:
                    time.sleep(0.2)


def waits(servers: Servers, figures: Figures) -> None:
    [address], [pid], is_java = servers.addresses, servers.pids, servers.warmup_seconds > 0
    own_cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, own_cores - os.sched_getaffinity(pid) or own_cores)
    fleet, client = Fleet(), Connection(address)
    tables = [fleet.table(broker) for broker in range(len(fleet.topics_of))]
    staying = register([address], STAYING_BROKER, TopicTable.of(topic_entry(STAYING_TOPIC + n, 8) for n in range(2)))

    def lose(brokers: list[list[Connection]]) -> None:
        disconnect(brokers)
        ms_until(lambda: client.call(GET_CLUSTER_INFO).count(b'"brokerAddrs"') == 1)

    if is_java:
        with slowest_lookup(address, {}, "warm-up"):
            lose(fleet.register([address], WARMUP_BROKERS))
            shake_hands(address)
            time.sleep(servers.warmup_seconds)
    with slowest_lookup(address, figures, "registrationMs"):
        brokers = at_once(len(tables), lambda broker: register([address], broker, tables[broker]))
    with slowest_lookup(address, figures, "listsMs"):
        list_topics(address)
    with slowest_lookup(address, figures, "handshakesMs"):
        shake_hands(address)
    if not is_java:
        with slowest_lookup(address, figures, "reportsMs"):
            figures["besideReportsMs"] = register_beside_reports(address, tables[0])
        with slowest_lookup(address, figures, "backupMs"), tempfile.TemporaryDirectory() as scratch:
            subprocess.run([servers.binary, "backup", f"{scratch}/backup", "--addr", address], stdout=subprocess.DEVNULL, check=True)
    with slowest_lookup(address, figures, "outageMs"):
        lose(brokers)
    if not is_java:
        brokers = fleet.register([address])
        snapshots(servers, figures)
    disconnect([*brokers, staying])


if __name__ == "__main__":
    if sys.argv[1] == "probe":
        probe(sys.argv[2])
    else:
        main({"waits": waits})
