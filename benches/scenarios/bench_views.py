"""The cost of lookups under an address view and in zone mode; a scenario of scripts/bench.sh."""

import itertools
import random
import subprocess
import sys
import time
from statistics import median

from bench_common import (
    BROKER_HOST,
    GET_ROUTE,
    Connection,
    Figures,
    Servers,
    cpu_seconds,
    disconnect,
    frame_head,
    main,
    register,
    topic_name,
)
from bench_fleet import SPREAD, Fleet

CONNECTIONS = 64
# The kinds of lookup take turns, so that a slow moment of the machine affects all of them.
TURN_SECONDS = 0.2
ZONE = "east"
# As long as the registered host, so that the replies have the same size.
MAPPED_HOST = "192.0.2.1"


class Load:
    def __init__(self, address: str, topics: int, host: str, fields: dict[str, str]) -> None:
        self.host, self.fields = host, fields
        order = random.Random(0).sample(range(topics), topics)
        self.frames = itertools.cycle([frame_head(GET_ROUTE, {"topic": topic_name(n), **fields}) for n in order])
        self.clients = [Connection(address) for _ in range(CONNECTIONS)]

    def cpu_us(self, pid: int, depth: int) -> float:
        route = self.clients[0].call(GET_ROUTE, topic=topic_name(0), **self.fields)
        if route.count(self.host.encode()) != SPREAD:
            sys.exit(f"the route does not have {SPREAD} brokers at {self.host}: {route!r}")
        before, end, lookups = cpu_seconds(pid), time.monotonic() + TURN_SECONDS, 0
        while time.monotonic() < end:
            for client in self.clients:
                client.socket.sendall(b"".join(itertools.islice(self.frames, depth)))
            for client in self.clients:
                for _ in range(depth):
                    client.receive()
            lookups += CONNECTIONS * depth
        return (cpu_seconds(pid) - before) * 1e6 / lookups


def views(servers: Servers, figures: Figures) -> None:
    fleet, [address], [pid] = Fleet(), servers.addresses, servers.pids
    brokers = [register([address], broker, fleet.table(broker), __ZONE_NAME=ZONE) for broker in range(len(fleet.topics_of))]
    plain = Load(address, fleet.topics, BROKER_HOST, {})
    zoned = Load(address, fleet.topics, BROKER_HOST, {"__ZONE_MODE": "true", "__ZONE_NAME": ZONE})
    mapped = Load(address, fleet.topics, MAPPED_HOST, {})

    def change_view(command: str) -> None:
        subprocess.run([servers.binary, "views", *command.split(), "--addr", address], stdout=subprocess.DEVNULL, check=True)

    for depth in (1, 16):
        turns = []
        for _ in range(round(servers.seconds / TURN_SECONDS)):
            turn = {"plain": plain.cpu_us(pid, depth), "zone": zoned.cpu_us(pid, depth)}
            change_view(f"set bench --clients 127.0.0.1 --map {BROKER_HOST}={MAPPED_HOST}")
            turns.append(turn | {"view": mapped.cpu_us(pid, depth)})
            change_view("delete bench")
        figures[f"plainUs{depth}"] = median(turn["plain"] for turn in turns)
        for kind in ("view", "zone"):
            figures[f"{kind}{depth}"] = median(turn[kind] / turn["plain"] for turn in turns)
    disconnect(brokers)


if __name__ == "__main__":
    main({"views": views})
