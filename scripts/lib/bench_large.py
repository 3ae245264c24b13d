"""What happens to nameservers with large tables, for scripts/bench.sh.

    bench_large.py SCENARIO BIN ADDRESSES PIDS SECONDS WARMUP_SECONDS      prints the figures of one of the SCENARIOS as a JSON object

BIN makes the look-ups beside an event. Times include this script's own work, so they err on the slow side.
"""

import functools
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import time
import urllib.request
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

PUT_KV, REGISTER_BROKER, GET_ROUTE, GET_ALL_TOPICS = 100, 103, 105, 206
PATIENCE_SECONDS = 60
SCENARIO, BIN = sys.argv[1:3]
ADDRESSES, PIDS = sys.argv[3].split(","), [int(pid) for pid in sys.argv[4].split(",")]
SECONDS, WARMUP_SECONDS = map(int, sys.argv[5:7])


class Connection:
    def __init__(self, address):
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), PATIENCE_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")

    def send(self, code, fields, body=b""):
        header = json.dumps({"code": code, "extFields": fields, "flag": 0, "opaque": 0, "version": 479}).encode()
        self.socket.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header)
        self.socket.sendall(body)

    def receive(self):
        length, header_bytes = struct.unpack(">II", self.reader.read(8))
        header, body = json.loads(self.reader.read(header_bytes)), self.reader.read(length - 4 - header_bytes)
        if header["code"] != 0:
            raise ConnectionError(f"code {header['code']}: {header.get('remark')}")
        return body

    def call(self, code, **fields):
        self.send(code, fields)
        return self.receive()

    def close(self):
        self.reader.close()
        self.socket.close()


@functools.cache
def topic_table(first, count):
    """A body with its checksum. The topics are those that `raft-namesrv bench` looks up."""
    config = {"attributes": {}, "order": False, "perm": 6, "readQueueNums": 8, "topicFilterType": "SINGLE_TAG"}
    names = (f"bench-topic-{number:05}" for number in range(first, first + count))
    table = {name: {**config, "topicName": name, "topicSysFlag": 0, "writeQueueNums": 8} for name in names}
    wrapper = {"dataVersion": {"counter": 1, "stateVersion": 0, "timestamp": 1}, "topicConfigTable": table}
    body = json.dumps({"filterServerList": [], "topicConfigSerializeWrapper": wrapper}, separators=(",", ":")).encode()
    return body, str(zlib.crc32(body) & 0x7FFFFFFF)


def register(broker, table):
    """At all nameservers. The broker stays while the connections that this gives are open."""
    body, crc32 = table
    fields = {"clusterName": "bench", "brokerName": f"bench-{broker}", "brokerId": "0", "bodyCrc32": crc32}
    fields |= {"brokerAddr": f"127.0.0.1:{50000 + broker}", "haServerAddr": "127.0.0.1:10912", "compressed": "false"}
    connections = [Connection(address) for address in ADDRESSES]
    with ThreadPoolExecutor(len(connections)) as senders:
        list(senders.map(lambda connection: connection.send(REGISTER_BROKER, fields, body), connections))
    for connection in connections:
        connection.receive()
    return connections


def brokers_in_route(connection):
    return connection.call(GET_ROUTE, topic="bench-topic-00000").count(b'"brokerAddrs"')


def cpu_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, key):
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{key}:")[2].split()[0]) / 1024


def ms_until(condition):
    began = time.monotonic()
    while time.monotonic() - began < PATIENCE_SECONDS:
        with suppress(ConnectionError):
            if condition():
                return (time.monotonic() - began) * 1000
        time.sleep(0.002)
    sys.exit(f"{SCENARIO}: waited {PATIENCE_SECONDS} s in vain")


@contextmanager
def lookups(figures, name, seconds, addresses=ADDRESSES):
    """1,000 look-ups a second from shortly before the block on. One that is late counts from when it was due."""
    flags = f"--brokers 0 --topics 1000 --connections 6 --rate 1000 --seconds {seconds} --timeout-ms 60000 --json"
    command = [BIN, "bench", "lookups", "--addr", ",".join(addresses), *flags.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as load:
        time.sleep(0.3)
        yield
        report = load.communicate()[0]
    if load.returncode != 0:
        sys.exit(f"{SCENARIO}: look-ups have failed: {report}")
    figures[name] = json.loads(report)["loads"][0]["p99Us"] / 1000


def saturate(figures, topics):
    """Lookups of the registered topics at full speed. The report includes CPU time and memory."""

    def run(seconds):
        flags = f"--brokers 0 --topics {topics} --seconds {seconds} --timeout-ms 60000 --json"
        command = [BIN, "bench", "lookups", "--addr", ",".join(ADDRESSES), "--pid", ",".join(map(str, PIDS))]
        return json.loads(subprocess.run([*command, *flags.split()], stdout=subprocess.PIPE, check=True).stdout)

    if WARMUP_SECONDS:
        run(WARMUP_SECONDS)
    figures["report"] = run(SECONDS)


def burst(figures):
    """8 brokers with 60,000 topics register at the same moment."""
    table = topic_table(0, 60_000)
    with ThreadPoolExecutor(8) as brokers:
        connections = list(brokers.map(lambda broker: register(broker, table), range(8)))
        figures["burstPeakMiB"] = max(memory_mib(pid, "VmHWM") for pid in PIDS)
    saturate(figures, 60_000)
    return connections


def topic_list(figures):
    """A list of 100,000 topics, five times."""
    connections = [register(broker, topic_table(broker * 50_000, 50_000)) for broker in range(2)]
    client = Connection(ADDRESSES[0])
    with lookups(figures, "listP99Ms", 1, ADDRESSES[:1]):
        figures["listMs"] = max(ms_until(lambda: client.call(GET_ALL_TOPICS)) for _ in range(5))
    return connections


def register_300(figures):
    table, before = topic_table(0, 10_000), [cpu_seconds(pid) for pid in PIDS]
    brokers = [register(broker, table) for broker in range(300)]
    figures["registerCpuSeconds"] = max(cpu_seconds(pid) - began for pid, began in zip(PIDS, before))
    return brokers


def vanish(figures):
    """300 brokers with 10,000 topics register one after the other. Then the connections of 150 end."""
    brokers, clients = register_300(figures), [Connection(address) for address in ADDRESSES]
    saturate(figures, 10_000)
    with lookups(figures, "vanishP99Ms", 1):
        for connection in sum(brokers[150:], []):
            connection.close()
        figures["vanishMs"] = ms_until(lambda: all(brokers_in_route(client) == 150 for client in clients))


def restart(figures):
    """A node with that state is killed and started again. From then on it makes a snapshot every second."""
    brokers, address = register_300({}), ADDRESSES[0]
    command = Path(f"/proc/{PIDS[0]}/cmdline").read_text().split("\0")[:-1]
    ended = os.pidfd_open(PIDS[0])
    os.kill(PIDS[0], signal.SIGKILL)
    select.select([ended], [], [])
    node = subprocess.Popen([*command, "-DsnapshotAgeSeconds=1"], stdout=subprocess.DEVNULL, env={"RAFT_NAMESRV_LOG": "error"})

    def serves():
        if node.poll() is not None:
            sys.exit(f"restart: the node has ended with exit code {node.returncode}")
        return brokers_in_route(Connection(address)) == len(brokers)

    try:
        figures["restartMs"] = ms_until(serves)
        snapshots(figures, address, node.pid)
    finally:
        node.kill()
        node.wait()


def snapshots(figures, address, pid):
    def made():
        host, port = address.split(":")
        with urllib.request.urlopen(f"http://{host}:{int(port) + 200}/metrics") as page:
            lines = page.read().decode().splitlines()
        return sum(int(line.split()[-1]) for line in lines if 'snapshot_duration_seconds_count{operation="build"}' in line)

    # The allocator gives back what the start took. Then the peak is set to what is resident (proc_pid_clear_refs(5)).
    time.sleep(5)
    resident, before, client = memory_mib(pid, "VmRSS"), made(), Connection(address)
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    with lookups(figures, "snapshotP99Ms", 4, [address]):
        # A node makes no snapshot of a state that has one.
        for number in range(7):
            client.call(PUT_KV, namespace="bench", key="snapshot", value=str(number))
            time.sleep(0.5)
    if made() == before:
        sys.exit("restart: no snapshot was made beside the look-ups")
    figures["snapshotGrowth"] = memory_mib(pid, "VmHWM") / resident


SCENARIOS = {"burst": burst, "list": topic_list, "vanish": vanish, "restart": restart}
measured = {}
SCENARIOS[SCENARIO](measured)
print(json.dumps(measured))
