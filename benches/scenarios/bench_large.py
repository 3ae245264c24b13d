"""Scenarios of scripts/bench.sh with large uniform tables, in which all brokers have the same topics.

Times include this script's own work, so they err on the slow side.
"""

import functools
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench_common import GET_ALL_TOPICS, PUT_KV, Connection, TopicTable, cpu_seconds, disconnect, kill, main
from bench_common import memory_mib, metric, ms_until, register, running, topic_entry


@functools.cache
def topic_table(first, count):
    return TopicTable.of(topic_entry(number, 8) for number in range(first, first + count))


def burst(servers, figures):
    """8 brokers with 60,000 topics register at the same moment."""
    table = topic_table(0, 60_000)
    with ThreadPoolExecutor(8) as brokers:
        connections = list(brokers.map(lambda broker: register(servers.addresses, broker, table), range(8)))
        figures["burstPeakMiB"] = memory_mib("VmHWM", *servers.pids)
    figures["report"] = servers.saturate("--topics 60000")
    return connections


def topic_list(servers, figures):
    """A list of 100,000 topics, five times."""
    connections = [register(servers.addresses, broker, topic_table(broker * 50_000, 50_000)) for broker in range(2)]
    client = Connection(servers.addresses[0])
    with servers.lookups(figures, "listP99Ms", 1, servers.addresses[:1]):
        figures["listMs"] = max(ms_until(lambda: client.call(GET_ALL_TOPICS)) for _ in range(5))
    return connections


def register_300(servers, figures):
    table, before = topic_table(0, 10_000), [cpu_seconds(pid) for pid in servers.pids]
    brokers = [register(servers.addresses, broker, table) for broker in range(300)]
    figures["registerCpuSeconds"] = max(cpu_seconds(pid) - began for pid, began in zip(servers.pids, before))
    return brokers


def vanish(servers, figures):
    """300 brokers with 10,000 topics register one after the other. Then the connections of 150 end."""
    brokers, clients = register_300(servers, figures), [Connection(address) for address in servers.addresses]
    figures["report"] = servers.saturate("--topics 10000")
    with servers.lookups(figures, "vanishP99Ms", 1):
        disconnect(brokers[150:])
        figures["vanishMs"] = ms_until(lambda: all(client.brokers_in_route() == 150 for client in clients))


def restart(servers, figures):
    """A node with that state is killed and started again. From then on it makes a snapshot every second."""
    brokers, address = register_300(servers, {}), servers.addresses[0]
    with running([*kill(servers.pids[0]), "-DsnapshotAgeSeconds=1"]) as pid:
        figures["restartMs"] = ms_until(lambda: Connection(address).brokers_in_route() == len(brokers))
        snapshots(servers, figures, address, pid)


def snapshots(servers, figures, address, pid):
    def made():
        return metric(address, 'raft_snapshot_duration_seconds_count{operation="build"}')

    # The allocator gives back what the start took. Then the peak is set to what is resident (proc_pid_clear_refs(5)).
    time.sleep(5)
    resident, before, client = memory_mib("VmRSS", pid), made(), Connection(address)
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    with servers.lookups(figures, "snapshotP99Ms", 4, [address]):
        # A node makes no snapshot of a state that has one.
        for number in range(7):
            client.call(PUT_KV, namespace="bench", key="snapshot", value=str(number))
            time.sleep(0.5)
    if made() == before:
        sys.exit("restart: no snapshot was made beside the look-ups")
    figures["snapshotGrowth"] = memory_mib("VmHWM", pid) / resident


main({"burst": burst, "list": topic_list, "vanish": vanish, "restart": restart})
