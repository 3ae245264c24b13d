"""What a running fleet sends, in the rhythms of RocketMQ 5.5.1; a scenario of scripts/bench.sh."""

import asyncio
import itertools
import json
import random
import resource
import select
import socket
import struct
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

from bench_clients import POLL_SECONDS, TOPICS_PER_CLIENT, connect
from bench_common import (
    GET_CLUSTER_INFO,
    REGISTER_BROKER,
    TIMEOUT_SECONDS,
    Figures,
    Servers,
    TopicTable,
    broker_fields,
    cpu_seconds,
    frame_head,
    host_and_port,
    main,
    memory_mib,
    metric,
    topic_entry,
    topic_name,
)
from bench_fleet import Fleet

BROKERS, TOPICS, CLIENTS, SPREAD = 90, 10_000, 1_500, 8
REGISTER_SECONDS, CLUSTER_INFO_SECONDS, NEW_TOPIC_SECONDS = 30, 5, 1
# Java compiles a method once it has run often enough.
WARMUP_REGISTRATIONS = 2_000
LOOKUP = (
    b'{"code":105,"extFields":{"topic":"%b"},"flag":0,"language":"JAVA","opaque":%d,'
    b'"serializeTypeCurrentRPC":"JSON","version":479}'
)


class Client:
    """Asks for one topic after another, as Java's client does."""

    def __init__(self, connection: socket.socket, topics: list[bytes]) -> None:
        self.connection, self.topics, self.sent, self.reply = connection, topics, 0, b""

    def ask(self) -> None:
        header = LOOKUP % (self.topics[self.sent % len(self.topics)], self.sent)
        self.sent += 1
        self.connection.send(struct.pack(">II", 4 + len(header), len(header)) + header)

    def receive(self) -> bool:
        """Returns whether a reply is complete."""
        self.reply += self.connection.recv(1 << 16) or sys.exit("the server closed a client's connection")
        if len(self.reply) < 4 + int.from_bytes(self.reply[:4]):
            return False
        if not self.reply.startswith(b'{"code":0,', 8):
            sys.exit(f"a lookup failed: {self.reply[:300]!r}")
        self.reply = b""
        if self.sent % len(self.topics):
            self.ask()
        return True


def poll(addresses: list[str], scale: int) -> None:
    """Runs the clients until stdin ends. Prints the number of answered lookups for each line there."""
    rng, count = random.Random(1), CLIENTS * scale
    clients, answered = {}, 0
    with select.epoll() as epoll:
        epoll.register(sys.stdin, select.EPOLLIN)
        for number in range(count):
            topics = [topic_name(topic).encode() for topic in rng.sample(range(TOPICS * scale), TOPICS_PER_CLIENT)]
            client = Client(connect(addresses[number % len(addresses)], number, wait=True), topics)
            clients[client.connection.fileno()] = client
            epoll.register(client.connection, select.EPOLLIN)
        began = time.monotonic()
        for turn, client in enumerate(itertools.cycle(clients.values())):
            if client.sent % TOPICS_PER_CLIENT or client.reply:
                sys.exit("a client's poll took longer than its period")
            client.ask()
            while True:
                wait = began + (turn + 1) * POLL_SECONDS / count - time.monotonic()
                for fd, _ in epoll.poll(max(wait, 0)):
                    if fd in clients:
                        answered += clients[fd].receive()
                    elif sys.stdin.readline():
                        print(answered, flush=True)
                    else:
                        return
                if wait <= 0:
                    break


async def read_header(reader: asyncio.StreamReader) -> Figures:
    frame = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
    return dict(json.loads(frame[4 : 4 + int.from_bytes(frame[:4])]))


class Probed(asyncio.Protocol):
    """Answers a node's probes, which are small and come one at a time."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        probe = json.loads(data[8 : 8 + int.from_bytes(data[4:8])])
        header = json.dumps({"code": 0, "flag": 1, "opaque": probe["opaque"]}).encode()
        self.transport.write(struct.pack(">II", 4 + len(header), len(header)) + header)


class Broker:
    def __init__(self, number: int, entries: list[bytes]) -> None:
        self.number, self.entries, self.version = number, entries, 1
        self.links: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []
        self.lock = asyncio.Lock()

    async def start(self, addresses: list[str]) -> None:
        self.server = await asyncio.get_running_loop().create_server(Probed, "127.0.0.1")
        self.links = [await asyncio.open_connection(*host_and_port(address), limit=1 << 20) for address in addresses]
        await self.register()

    async def call(self, nodes: slice, request: bytes) -> None:
        async with self.lock, asyncio.timeout(TIMEOUT_SECONDS):
            for _, writer in self.links[nodes]:
                writer.write(request)
            for reader, _ in self.links[nodes]:
                if (header := await read_header(reader))["code"] != 0:
                    raise ConnectionError(f"a broker's request failed: {header}")

    async def register(self, entries: list[bytes] | None = None) -> None:
        table = TopicTable.of(entries or self.entries, self.version)
        fields = broker_fields(self.number, table, brokerAddr=f"127.0.0.1:{self.server.sockets[0].getsockname()[1]}")
        await self.call(slice(None), frame_head(REGISTER_BROKER, fields, len(table.body)) + table.body)

    async def create_topic(self, entry: bytes) -> None:
        """A broker registers a new topic at once, and alone."""
        self.entries.append(entry)
        self.version += 1
        await self.register([entry])

    async def ask_for_cluster(self) -> None:
        node = self.number % len(self.links)
        await self.call(slice(node, node + 1), frame_head(GET_CLUSTER_INFO, {}))


async def ticks(period: float, phase: float) -> AsyncIterator[int]:
    began = time.monotonic()
    for tick in itertools.count():
        await asyncio.sleep(began + (tick + phase) * period - time.monotonic())
        yield tick


async def repeat(work: Callable[[], Awaitable[None]], period: float, phase: float) -> None:
    async for _ in ticks(period, phase):
        await work()


async def create_topics(brokers: list[Broker], first: int) -> None:
    rng = random.Random(1)
    async for number in ticks(NEW_TOPIC_SECONDS, 0):
        # `mqadmin updateTopic` goes from one broker to the next.
        for broker in rng.sample(brokers, SPREAD):
            await broker.create_topic(topic_entry(first + number, 8))


async def run(servers: Servers, figures: Figures, scale: int) -> None:
    fleet, rng = Fleet(BROKERS * scale, TOPICS * scale, SPREAD), random.Random(1)
    brokers = [Broker(number, [fleet.entries[topic] for topic in topics]) for number, topics in enumerate(fleet.topics_of)]
    for broker in brokers:
        await broker.start(servers.addresses)
    if servers.warmup_seconds:
        for broker in itertools.islice(itertools.cycle(brokers), WARMUP_REGISTRATIONS):
            await broker.register()
            await broker.ask_for_cluster()
        servers.warm_up(f"lookups --brokers 0 --topics {fleet.topics} --spread {SPREAD} --seconds {servers.seconds}")
    command = [sys.executable, "-B", __file__, "poll", ",".join(servers.addresses), str(scale)]
    clients = await asyncio.create_subprocess_exec(*command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)
    assert clients.stdin

    async def lookups() -> int:
        assert clients.stdin and clients.stdout
        clients.stdin.write(b"\n")
        return int(await clients.stdout.readline())

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(create_topics(brokers, fleet.topics))]
        for broker in brokers:
            tasks.append(group.create_task(repeat(broker.register, REGISTER_SECONDS, rng.random())))
            tasks.append(group.create_task(repeat(broker.ask_for_cluster, CLUSTER_INFO_SECONDS, rng.random())))
        await lookups()
        # One period passes before the one that counts.
        await asyncio.sleep(POLL_SECONDS)
        answered, before, began = await lookups(), cpu_seconds(*servers.pids), time.monotonic()
        await asyncio.sleep(POLL_SECONDS)
        seconds = time.monotonic() - began
        figures["cpuPercent"] = 100 * (cpu_seconds(*servers.pids) - before) / seconds
        figures["lookupsPerSecond"] = (await lookups() - answered) / seconds
        figures["residentMiB"] = memory_mib("VmRSS", *servers.pids)
        for task in tasks:
            task.cancel()
    clients.stdin.close()
    await clients.wait()
    if not servers.warmup_seconds and metric(servers.addresses[0], "brokers_answering_probes") != len(brokers):
        sys.exit("the nodes did not probe all brokers, as they would real ones")


def steady(scale: int, servers: Servers, figures: Figures) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    asyncio.run(run(servers, figures, scale))


if __name__ == "__main__":
    if sys.argv[1] == "poll":
        poll(sys.argv[2].split(","), int(sys.argv[3]))
    else:
        main({"steady": partial(steady, 1), "steady_tenfold": partial(steady, 10)})
