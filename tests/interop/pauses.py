"""Pauses masters under the clients of PauseClients, and compares the side `own` with the side `java`.

A topic is named LAYOUT-SIDE. It fails if a message of our side stays undelivered, or if our routes are wrong.
"""

import argparse
import json
import os
import signal
import socket
import statistics
import struct
import sys
import time
from collections import defaultdict

from pulses import events

# The number of masters that have the topic.
LAYOUTS = {"lone": 1, "slave": 1, "two": 2}
SIDES = ("java", "own")
TOPICS = [f"{layout}-{side}" for layout in LAYOUTS for side in SIDES]
CONSUMERS = ("clustering", "broadcasting")
POLL_PERIOD_S = 30
# A consumer acts on a route at its next poll, and its next rebalance after that.
SETTLED_AFTER_S = POLL_PERIOD_S + 20
# A producer takes turns among at most 8 queues.
ALL_QUEUES = 24
# With any nameserver, a broker that wakes can list a consumer twice, which leaves some queues unread for up to 150 s.
DELIVERED_WITHIN_S = 330
SUSPENDED_WITHIN_S = 30


def route(address, topic):
    fields = {"topic": topic, "acceptStandardJsonOnly": "true"}
    header = json.dumps({"code": 105, "language": "JAVA", "opaque": 1, "extFields": fields}).encode()
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), timeout=10) as connection, connection.makefile("rb") as replies:
        connection.sendall(struct.pack(">II", len(header) + 4, len(header)) + header)
        length, header_length = struct.unpack(">II", replies.read(8))
        return replies.read(length - 4)[header_length & 0xFFFFFF :]


def routes(nodes, layout):
    return [route(node, f"{layout}-own") for node in nodes]


def writable_masters(body):
    return sum(queues["perm"] & 2 != 0 for queues in json.loads(body or "{}").get("queueDatas", []))


def by_topic(path, kind, since):
    found = defaultdict(list)
    for at, key, detail in events(path, kind):
        if at >= since * 1000:
            found[key.split("/")[0]].append((at / 1000, key, detail))
    return found


def receipts(work):
    return {name: {key: at / 1000 for at, key, _ in reversed(events(f"{work}/{name}.out", "received"))} for name in CONSUMERS}


def all_flow(work, since):
    """Whether each producer has lately used all of its queues, and both consumers have received those messages."""
    sent, received = by_topic(f"{work}/clustering.out", "sent", since), receipts(work)
    for topic in TOPICS:
        recent = [send for send in sent[topic] if send[0] < time.time() - 2][-ALL_QUEUES:]
        if len(recent) < ALL_QUEUES or len({broker for *_, broker in recent}) < LAYOUTS[topic.split("-")[0]]:
            return False
        if any(key not in received[name] for name in CONSUMERS for _, key, _ in recent):
            return False
    return True


def seconds_until(what, limit, condition, step=0.05):
    start = time.time()
    while not condition():
        if time.time() > start + limit:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(step)
    return time.time() - start


def pause(args, seconds):
    """Returns the seconds until the suspension, and from the waking to its end. Java's nameservers have neither."""
    before = {layout: routes(args.nodes, layout) for layout in LAYOUTS}
    end, times = time.time() + seconds, []
    try:
        for pid in args.masters:
            os.kill(pid, signal.SIGSTOP)
        if args.suspends:
            times.append(
                seconds_until("the master is suspended", SUSPENDED_WITHIN_S, lambda: set(map(writable_masters, routes(args.nodes, "two"))) == {1})
            )
        time.sleep(max(0, end - time.time()))
        for layout in ("lone", "slave"):
            if routes(args.nodes, layout) != before[layout]:
                sys.exit(f"the route of {layout}-own has changed, although producers have no other master")
    finally:
        for pid in args.masters:
            os.kill(pid, signal.SIGCONT)
    if args.suspends:
        times.append(seconds_until("the route is as before", SUSPENDED_WITHIN_S, lambda: routes(args.nodes, "two") == before["two"]))
    return times


def measure(work, start, end):
    """Returns for each topic: failed sends, undelivered messages, and the longest delay of each consumer."""
    sent, failed = (by_topic(f"{work}/clustering.out", kind, start) for kind in ("sent", "failed"))
    sent = {topic: [(at, key) for at, key, _ in sent[topic] if at < end] for topic in TOPICS}
    while True:
        received = receipts(work)
        missing = {topic: sum(key not in received[name] for name in CONSUMERS for _, key in sent[topic]) for topic in TOPICS}
        if not any(missing.values()) or time.time() > end + DELIVERED_WITHIN_S:
            break
        time.sleep(1)
    figures = {}
    for topic in TOPICS:
        delays = [max(0, *(received[name].get(key, at) - at for at, key in sent[topic])) for name in CONSUMERS]
        figures[topic] = (len(failed[topic]), missing[topic], *delays)
    return figures


def spread(values, digits):
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f}–{max(values):.{digits}f})"


def report(rows, reactions):
    print("median (range): failed sends; undelivered messages; longest delay of the clustering and the broadcasting consumer, s")
    for (seconds, topic), rounds in rows.items():
        columns = (f"{spread(column, digits):20}" for column, digits in zip(zip(*rounds), (0, 0, 1, 1)))
        print(f"{seconds:3} s  {topic:11}", *columns, f"{sum(figures[0] for figures in rounds)} failed in all")
    for what, column in zip(("suspended after", "writable after waking"), zip(*reactions)):
        print(f"{what}, s: {spread(column, 2)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--work", required=True, help="the folder with the clients' output")
    parser.add_argument("--nodes", required=True, nargs="+")
    parser.add_argument("--masters", required=True, nargs="+", type=int, help="the processes to pause")
    parser.add_argument("--pauses", required=True, nargs="+", type=int, help="seconds")
    parser.add_argument("--rounds", required=True, type=int)
    parser.add_argument("--suspends", action="store_true", help="the nodes are ours")
    args = parser.parse_args()

    seconds_until("messages flow", DELIVERED_WITHIN_S, lambda: all_flow(args.work, 0), step=1)
    origin = events(f"{args.work}/clustering.out", "sent")[0][0] / 1000
    rows, reactions = defaultdict(list), []
    for seconds in args.pauses:
        for number in range(args.rounds):
            # What a pause costs depends on the time until the clients' next poll, so the rounds cover that evenly.
            if args.rounds > 1:
                time.sleep((origin + POLL_PERIOD_S * (number + 0.5) / args.rounds - time.time()) % POLL_PERIOD_S)
            start = time.time()
            reactions.append(pause(args, seconds))
            woken = time.time()
            time.sleep(SETTLED_AFTER_S)
            seconds_until("messages flow again", DELIVERED_WITHIN_S, lambda woken=woken: all_flow(args.work, woken), step=2)
            for topic, figures in measure(args.work, start, time.time()).items():
                rows[seconds, topic].append(figures)
    report(rows, reactions)
    if any(figures[1] for (_, topic), rounds in rows.items() if topic.endswith("-own") for figures in rounds):
        sys.exit("acknowledged messages were not delivered")


if __name__ == "__main__":
    main()
