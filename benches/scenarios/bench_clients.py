"""The scenario of scripts/bench.sh that measures the cost of a client and of a learner, with the irregular fleet."""

import json
import os
import resource
import select
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from bench_common import (
    GET_ROUTE,
    Connection,
    Figures,
    Servers,
    cpu_seconds,
    frame_head,
    host_and_port,
    http_get,
    kill,
    main,
    memory_mib,
    topic_name,
)
from bench_fleet import SETTLE_SECONDS, SPREAD, Fleet, learner

# A Java client looks up each of its topics every 30 s.
TOPICS_PER_CLIENT, POLL_SECONDS = 20, 30
# The default connectionsMax.
CONNECTIONS_MAX = 20_000
# Files that a node reserves for other uses (docs/limits.md), and the brokers' connections.
OTHER_FILES = 1_216 + 384
# Low enough that every write is an entry of its own.
WRITES_PER_SECOND = 200


def polling(servers: Servers, figures: Figures, clients: int) -> None:
    address, pid = servers.addresses[0], servers.pids[0]
    rate = clients * TOPICS_PER_CLIENT // POLL_SECONDS
    flags = f"lookups --brokers 0 --topics 100000 --spread {SPREAD} --connections {clients} --rate {rate}"
    before = memory_mib("VmRSS", pid)
    with subprocess.Popen(servers.bench_command(f"{flags} --seconds 600", [address]), stdout=subprocess.DEVNULL) as load:
        while load.poll() is None and len(os.listdir(f"/proc/{pid}/fd")) < clients:
            time.sleep(0.5)
        # Lookups that were delayed by connecting are sent at once.
        time.sleep(SETTLE_SECONDS)
        figures["pollCpuPercent"] = cpu_share(pid, servers.seconds) * 100
        figures["clientKiB"] = (memory_mib("VmRSS", pid) - before) * 1024 / clients
        load.terminate()
    if load.returncode != 0:
        sys.exit("lookups failed while the clients were polling")


def cpu_share(pid: int, seconds: float) -> float:
    before, began = cpu_seconds(pid), time.monotonic()
    time.sleep(seconds)
    return (cpu_seconds(pid) - before) / (time.monotonic() - began)


def poll_of(address: str, first_topic: int) -> tuple[bytes, int]:
    """Returns one client's lookups, and the size of the responses."""
    topics = range(first_topic, first_topic + TOPICS_PER_CLIENT)
    requests = b"".join(frame_head(GET_ROUTE, {"topic": topic_name(topic)}) for topic in topics)
    probe = Connection(address)
    probe.socket.sendall(requests)
    size = sum(4 + len(probe.reader.read(int.from_bytes(probe.reader.read(4), "big"))) for _ in topics)
    probe.close()
    return requests, size


def connect(address: str, client: int, wait: bool) -> socket.socket:
    connection = socket.socket()
    # The kernel is slow to find a free port when one source address uses most of them.
    connection.setsockopt(socket.IPPROTO_IP, socket.IP_BIND_ADDRESS_NO_PORT, 1)
    connection.bind((f"127.0.0.{1 + client % 100}", 0))
    connection.setblocking(wait)
    with suppress(BlockingIOError):
        connection.connect(host_and_port(address))
    return connection


def reconnecting(servers: Servers, figures: Figures, clients: int) -> None:
    """A node is killed. All of its clients connect to one other node at once, and look up their topics."""
    address, pid = servers.addresses[1], servers.pids[1]
    polls = [poll_of(address, first) for first in range(0, 10_000, TOPICS_PER_CLIENT)]
    sockets = [connect(servers.addresses[0], client, wait=True) for client in range(clients)]
    kill(servers.pids[0])
    for old in sockets:
        old.close()
    # Resets the peak to the resident size (proc_pid_clear_refs(5)).
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    resident, cpu, began = memory_mib("VmRSS", pid), cpu_seconds(pid), time.monotonic()
    exchange([connect(address, client, wait=False) for client in range(clients)], polls)
    figures["reconnectSeconds"] = time.monotonic() - began
    figures["reconnectCpuSeconds"] = cpu_seconds(pid) - cpu
    figures["reconnectGrowthMiB"] = memory_mib("VmHWM", pid) - resident


def exchange(sockets: list[socket.socket], polls: list[tuple[bytes, int]]) -> None:
    """Sends one poll on each socket as soon as it is connected, and reads all responses."""
    clients = {client.fileno(): client for client in sockets}
    missing = {fd: polls[fd % len(polls)][1] for fd in clients}
    buffer = bytearray(1 << 18)
    with select.epoll() as epoll:
        for fd in clients:
            epoll.register(fd, select.EPOLLOUT)
        while missing:
            for fd, event in epoll.poll(60) or sys.exit(f"{len(missing)} clients got no response"):
                if event & select.EPOLLOUT:
                    clients[fd].sendall(polls[fd % len(polls)][0])
                    epoll.modify(fd, select.EPOLLIN)
                    continue
                missing[fd] -= clients[fd].recv_into(buffer) or sys.exit("the node closed a connection")
                if missing[fd] == 0:
                    del missing[fd]
                    epoll.unregister(fd)


def learners(servers: Servers, figures: Figures) -> None:
    """Measures the leader with three to seven nodes."""
    nodes = zip(servers.addresses, servers.pids)
    address, pid = next(node for node in nodes if json.loads(http_get(node[0], "/api/v1/status"))["leading"])
    with ExitStack() as stack:
        scratch = stack.enter_context(tempfile.TemporaryDirectory())
        for count in range(3, 8):
            before = cpu_seconds(pid)
            if count > 3:
                stack.enter_context(learner(servers, count, scratch))
                figures[f"joinCpuMs{count}"] = (cpu_seconds(pid) - before) * 1000
            # The work of joining must not count toward the writes.
            time.sleep(2)
            before = cpu_seconds(pid)
            servers.bench(f"writes --connections 1 --rate {WRITES_PER_SECOND} --seconds 2", [address])
            figures[f"writeCpuUs{count}"] = (cpu_seconds(pid) - before) * 1e6 / (2 * WRITES_PER_SECOND)


def many_clients(servers: Servers, figures: Figures) -> object:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    figures["clients"] = clients = min(files_max, CONNECTIONS_MAX) - OTHER_FILES
    brokers = Fleet().register(servers.addresses)
    time.sleep(SETTLE_SECONDS)
    polling(servers, figures, clients)
    learners(servers, figures)
    reconnecting(servers, figures, clients)
    return brokers


if __name__ == "__main__":
    main({"clients": many_clients})
