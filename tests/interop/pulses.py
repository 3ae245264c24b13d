"""Reads what the Pulse clients print: `sent|failed|received UNIX_MS KEY DETAIL`.

pulses.py probe PORT...               sends straight to each broker, and prints like a client
pulses.py sending SINCE OLD FILE...   waits until each client has sent to another port than OLD
pulses.py flowing SINCE OLD FILE...   and until every queue has delivered such a message
pulses.py timed SINCE OLD FILE...     prints the seconds for both, or inf for what has not happened after 90 s
pulses.py complete FILE...            waits until every acknowledged message has been received
pulses.py table FILE                  summarizes lines of a fault and the output of `timed`
"""

import json
import math
import socket
import statistics
import struct
import sys
import threading
import time
from collections import defaultdict
from pathlib import Path

QUEUES = 4
PATIENCE_S = 150
ROUND_S = 90


def events(path, kind):
    lines = [line.split() for line in Path(path).read_text(errors="replace").split("\n")[:-1] if line.startswith(kind + " ")]
    return [(int(words[1]), words[2], words[3]) for words in lines]


def until(what, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (result := condition()):
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.5)
    return result


def sent_since(path, since, old):
    # An offset id has the broker's IPv4 address and port.
    return {key: at for at, key, offset_id in events(path, "sent") if at > int(since) and int(offset_id[8:16], 16) != int(old)}


def sending(since, old, *paths):
    for path in paths:
        until(f"{path} sends", lambda path=path: sent_since(path, since, old))


def last_queue(path, since, old):
    keys = sent_since(path, since, old)
    first = {queue: at for at, key, queue in reversed(events(path, "received")) if key in keys}
    return len(first) == QUEUES and max(first.values())


def flowing(since, old, *paths):
    for path in paths:
        until(f"{path} sends and reads every queue", lambda path=path: math.inf not in delays(path, since, old))


def delays(path, since, old):
    sent = min(sent_since(path, since, old).values(), default=math.inf)
    received = sent if Path(path).stem == "probe" else last_queue(path, since, old) or math.inf
    return (sent - int(since)) / 1000, (received - int(since)) / 1000


def timed(since, old, *paths):
    for path in paths:
        while math.inf in (seconds := delays(path, since, old)) and time.time() < int(since) / 1000 + ROUND_S:
            time.sleep(0.5)
        print(Path(path).stem, *seconds)


def complete(*paths):
    for path in paths:
        sent = {key for _, key, _ in events(path, "sent")}
        until(f"{path} has all messages", lambda path=path, sent=sent: sent and sent <= {key for _, key, _ in events(path, "received")})


def table(path):
    rows = defaultdict(list)
    for fault, name, sent, received in map(str.split, Path(path).read_text().splitlines()):
        if name == "probe":
            accepted = float(sent)
        rows[fault, name].append((float(sent), float(sent) - accepted if accepted < math.inf else math.inf, float(received)))
    print("seconds, median (longest): first send; the same after the probe's; slowest queue")
    for (fault, name), rounds in rows.items():
        print(f"{fault:17}{name:9}", *(f"{statistics.median(column):7.2f} ({max(column):5.2f})" for column in zip(*rounds)))


def probe_one(port):
    fields = {"a": "probe", "b": "probe", "c": "TBW102", "d": "1", "e": "0", "f": "0", "g": "1", "h": "0", "i": ""}
    header = json.dumps({"code": 310, "language": "JAVA", "opaque": 1, "extFields": fields}).encode()
    while True:
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=1) as connection, connection.makefile("rb") as replies:
                while True:
                    connection.sendall(struct.pack(">II", len(header) + 5, len(header)) + header + b"x")
                    length, header_length = struct.unpack(">II", replies.read(8))
                    reply = json.loads(replies.read(length - 4)[:header_length])
                    if reply["code"] == 0:
                        offset_id = reply["extFields"]["msgId"]
                        sys.stdout.write(f"sent {int(time.time() * 1000)} {offset_id} {offset_id}\n")
                        sys.stdout.flush()
                    time.sleep(0.05)
        except (OSError, struct.error):
            time.sleep(0.05)


def probe(*ports):
    for port in ports:
        threading.Thread(target=probe_one, args=(int(port),)).start()


if __name__ == "__main__":
    {command.__name__: command for command in (probe, sending, flowing, timed, complete, table)}[sys.argv[1]](*sys.argv[2:])
