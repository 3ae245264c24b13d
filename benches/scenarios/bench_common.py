"""The RocketMQ client and the measurements that the scenarios of scripts/bench.sh share."""

import json
import os
import signal
import socket
import struct
import subprocess
import sys
import time
import urllib.request
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PUT_KV, REGISTER_BROKER, GET_ROUTE, GET_CLUSTER_INFO, GET_ALL_TOPICS = 100, 103, 105, 106, 206
TIMEOUT_SECONDS = 120
# The default distance of a node's other ports from its RocketMQ port.
PEER_PORT_OFFSET, HTTP_PORT_OFFSET = 100, 200
# Not the host that the brokers connect from, so the nodes do not probe their made-up ports.
BROKER_HOST = "127.0.0.2"

Figures = dict[str, Any]


def frame_head(code: int, fields: dict[str, str], body_bytes: int = 0, oneway: bool = False) -> bytes:
    flag = 2 if oneway else 0
    header = json.dumps({"code": code, "extFields": fields, "flag": flag, "opaque": 0, "version": 479}).encode()
    return struct.pack(">II", 4 + len(header) + body_bytes, len(header)) + header


def host_and_port(address: str) -> tuple[str, int]:
    host, port = address.split(":")
    return host, int(port)


def shifted(address: str, offset: int) -> str:
    host, port = host_and_port(address)
    return f"{host}:{port + offset}"


class Connection:
    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection(host_and_port(address), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        # The header fields of the last successful reply.
        self.fields: dict[str, str] = {}

    def send(self, code: int, fields: dict[str, str], body: bytes = b"") -> None:
        self.socket.sendall(frame_head(code, fields, len(body)))
        self.socket.sendall(body)

    def receive(self) -> bytes:
        lengths = self.reader.read(8)
        if len(lengths) < 8:
            raise ConnectionError("the server closed the connection")
        length, header_bytes = struct.unpack(">II", lengths)
        header, body = json.loads(self.reader.read(header_bytes)), self.reader.read(length - 4 - header_bytes)
        if header["code"] != 0:
            raise ConnectionError(f"code {header['code']}: {header.get('remark')}")
        self.fields = header.get("extFields", {})
        return body

    def call(self, code: int, **fields: str) -> bytes:
        self.send(code, fields)
        return self.receive()

    def brokers_in_route(self, topic: int = 0) -> int:
        return self.call(GET_ROUTE, topic=topic_name(topic)).count(b'"brokerAddrs"')

    def close(self) -> None:
        self.reader.close()
        self.socket.close()


def topic_name(number: int) -> str:
    """Returns a name that `raft-namesrv bench` looks up."""
    return f"bench-topic-{number:05}"


def topic_entry(number: int, queues: int) -> bytes:
    """Encodes one topic of a registration, with every field that a Java broker sends."""
    name = topic_name(number)
    return (
        f'"{name}":{{"attributes":{{}},"order":false,"perm":6,"readQueueNums":{queues},'
        f'"topicFilterType":"SINGLE_TAG","topicName":"{name}","topicSysFlag":0,"writeQueueNums":{queues}}}'
    ).encode()


@dataclass(frozen=True)
class TopicTable:
    body: bytes
    crc32: str

    @staticmethod
    def of(entries: Iterable[bytes], version: int = 1) -> TopicTable:
        body = (
            b'{"filterServerList":[],"topicConfigSerializeWrapper":{"dataVersion":'
            b'{"counter":%d,"stateVersion":0,"timestamp":%d},"topicConfigTable":{%b}}}' % (version, version, b",".join(entries))
        )
        return TopicTable(body, str(zlib.crc32(body) & 0x7FFFFFFF))


def broker_fields(broker: int, table: TopicTable, **more: str) -> dict[str, str]:
    return {
        "clusterName": "bench",
        "brokerName": f"bench-{broker}",
        "brokerId": "0",
        "brokerAddr": f"{BROKER_HOST}:{50000 + broker}",
        "haServerAddr": "127.0.0.1:10912",
        "heartbeatTimeoutMillis": "3600000",
        "compressed": "false",
        "bodyCrc32": table.crc32,
        **more,
    }


def register(addresses: Sequence[str], broker: int, table: TopicTable, **more: str) -> list[Connection]:
    """Registers a broker with all nameservers. It stays registered while the returned connections are open."""
    fields = broker_fields(broker, table, **more)
    connections = [Connection(address) for address in addresses]
    with ThreadPoolExecutor(len(connections)) as senders:
        list(senders.map(lambda connection: connection.send(REGISTER_BROKER, fields, table.body), connections))
    for connection in connections:
        connection.receive()
    return connections


def disconnect(brokers: Iterable[list[Connection]]) -> None:
    for connections in brokers:
        for connection in connections:
            connection.close()


def cpu_seconds(*pids: int) -> float:
    """Returns the total CPU time of these processes."""
    # A process's CPU clock has nanosecond resolution, unlike /proc/PID/stat. Its id is that of clock_getcpuclockid(3).
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def memory_mib(key: str, *pids: int) -> float:
    """Returns the largest value of a field in /proc/PID/status."""
    statuses = (Path(f"/proc/{pid}/status").read_text() for pid in pids)
    return max(int(status.partition(f"{key}:")[2].split()[0]) for status in statuses) / 1024


def ms_until(condition: Callable[[], object]) -> float:
    began = time.monotonic()
    while time.monotonic() - began < TIMEOUT_SECONDS:
        with suppress(OSError):
            if condition():
                return (time.monotonic() - began) * 1000
        time.sleep(0.002)
    sys.exit(f"a condition was not met within {TIMEOUT_SECONDS} s")


def http_get(address: str, path: str) -> bytes:
    """Requests a path from the node with this RocketMQ address."""
    with urllib.request.urlopen(f"http://{shifted(address, HTTP_PORT_OFFSET)}{path}") as page:
        return bytes(page.read())


def metric(address: str, name: str) -> float:
    lines = http_get(address, "/metrics").decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(f"rocketmq_namesrv_{name}"))


def kill(pid: int) -> list[str]:
    """Kills a process, waits for it to exit, and returns its command line."""
    command = Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1]
    os.kill(pid, signal.SIGKILL)
    # Not every build of Python has `os.pidfd_open`. A process has exited once it is gone, or a zombie without threads.
    with suppress(FileNotFoundError, ProcessLookupError):
        while not all(line in Path(f"/proc/{pid}/status").read_text() for line in ("State:\tZ", "Threads:\t1\n")):
            time.sleep(0.001)
    return command


@contextmanager
def running(command: Sequence[str]) -> Iterator[int]:
    """Runs a node for the duration of the block, and yields its process id."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env={"RAFT_NAMESRV_LOG": "error"}) as node:
        try:
            yield node.pid
        finally:
            node.kill()


@dataclass(frozen=True)
class Servers:
    """The nameservers under test, and how long to load them."""

    binary: str
    addresses: list[str]
    pids: list[int]
    seconds: int
    warmup_seconds: int

    def bench_command(self, flags: str, addresses: Sequence[str] = ()) -> list[str]:
        target = ["--addr", ",".join(addresses or self.addresses), "--timeout-ms", "60000"]
        return [self.binary, "bench", *flags.split(), *target, "--json"]

    def bench(self, flags: str, addresses: Sequence[str] = ()) -> Figures:
        report = subprocess.run(self.bench_command(flags, addresses), stdout=subprocess.PIPE, check=True).stdout
        return dict(json.loads(report))

    def saturate(self, topic_flags: str) -> Figures:
        """Looks up registered topics at full speed."""
        return self.measure(f"lookups --brokers 0 {topic_flags}")

    def measure(self, flags: str) -> Figures:
        """Runs a load after the warm-up. The report includes CPU time and memory."""
        flags += f" --seconds {self.seconds} --pid {','.join(map(str, self.pids))}"
        self.warm_up(flags)
        return self.bench(flags)

    def warm_up(self, flags: str) -> None:
        """Repeats a load until neither its rate nor the servers' memory has grown for `warmup_seconds`.

        A JVM is slow until it has compiled its code and touched its heap once. How long that takes depends on the machine.
        """
        best_rate, most_memory, grown = 0.0, 0.0, time.monotonic()
        while time.monotonic() - grown < self.warmup_seconds:
            rate = self.bench(flags)["loads"][0]["perSecond"]
            memory = sum(memory_mib("VmRSS", pid) for pid in self.pids)
            if rate > best_rate * 1.1 or memory > most_memory * 1.02:
                best_rate, most_memory, grown = max(rate, best_rate), max(memory, most_memory), time.monotonic()

    @contextmanager
    def lookups(self, figures: Figures, name: str, seconds: int, addresses: Sequence[str] = ()) -> Iterator[None]:
        """Records the p99 of 1,000 lookups per second that start shortly before the block.

        A lookup that is late counts from when it was due.
        """
        flags = f"lookups --brokers 0 --topics 1000 --connections 6 --rate 1000 --seconds {seconds}"
        with subprocess.Popen(self.bench_command(flags, addresses), stdout=subprocess.PIPE) as load:
            time.sleep(0.3)
            yield
            report = load.communicate()[0]
        if load.returncode != 0:
            sys.exit(f"lookups failed: {report!r}")
        figures[name] = json.loads(report)["loads"][0]["p99Us"] / 1000


def servers_of(arguments: Sequence[str]) -> Servers:
    """Reads `BIN ADDRESSES PIDS SECONDS WARMUP_SECONDS`."""
    binary, addresses, pids, seconds, warmup_seconds = arguments
    return Servers(binary, addresses.split(","), list(map(int, pids.split(","))), int(seconds), int(warmup_seconds))


def main(scenarios: dict[str, Callable[[Servers, Figures], object]]) -> None:
    """Runs `SCENARIO BIN ADDRESSES PIDS SECONDS WARMUP_SECONDS`, and prints the figures as a JSON object."""
    figures: Figures = {}
    scenarios[sys.argv[1]](servers_of(sys.argv[2:]), figures)
    print(json.dumps(figures))
