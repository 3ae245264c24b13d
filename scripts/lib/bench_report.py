"""Turns the results of scripts/bench.sh into README.md, plot.svg and results.json.

    bench_report.py method BIN RELEASE SECONDS WARMUP_SECONDS DATA_DIR    prints the first line of the results
    bench_report.py save RESULTS OUT    writes all three files from RESULTS, one JSON document a line
    bench_report.py page OUT            rewrites README.md and plot.svg from OUT/results.json
    bench_report.py compare RESULTS     prints the tables with the rows of the build that --before named
"""

import datetime
import json
import os
import platform
import subprocess
import sys
from pathlib import Path
from statistics import median

SERVERS = {
    "java": ("Java, one node", "#c2702d"),
    "stock_java": ("Java, one node, 4 GiB heap", "#dba06b"),
    "three_java": ("Java, three nodes", "#94501a"),
    "three_etcd": ("etcd, three members", "#4a8f5c"),
    "three_etcd_tuned": ("etcd with our election timeout", "#7fb88d"),
    "one_before": ("other build, one node", "#b9cfdf"),
    "one": ("raft-namesrv, one node", "#6aa6d8"),
    "three_before": ("other build, three nodes", "#8fa3b8"),
    "three": ("raft-namesrv, three nodes", "#24609c"),
    "three_temporary": ("`raft-namesrv dev --temporary`", "#24609c"),
    "bare": ("bare server", "#8a8a8a"),
    "three_bare": ("three bare servers", "#5a5a5a"),
}

LOAD = {
    "rate": "requests per second",
    "cpuUs": "CPU per request, µs",
    "p50Ms": "p50, ms",
    "p99Ms": "p99, ms",
    "residentMiB": "resident memory, MiB",
}

# Workload, title, how it is measured, and the columns by their keys in `figures`.
TABLES = [
    (
        "fleet",
        "Irregular fleet",
        "`scripts/bench.sh fleet`: 300 brokers and 100,000 topics, each topic on its own 30 brokers and with its own queue\n"
        "count. The brokers register one after another, then 64 connections look up random topics. A route is about 6 KB.\n"
        "The row with 4 GiB has the heap and collector options of RocketMQ's start script, `runserver.sh`.",
        {"registerCpuSeconds": "CPU to register the fleet, s", **LOAD},
    ),
    (
        "fleet",
        "Irregular fleet: mass removal",
        "150 of those brokers then disconnect during 1,000 lookups per second.",
        {"vanishMs": "removed from every node's routes after, ms", "vanishP99Ms": "lookup p99, ms"},
    ),
    (
        "fleet_burst",
        "Irregular fleet: burst and restart",
        "All 300 brokers register at the same moment. Then one node is killed and restarted.",
        {
            "burstSeconds": "all registered after, s",
            "elections": "elections",
            "settledMiB": "settled memory, MiB",
            "burstGrowth": "peak ÷ settled memory",
            "restartMs": "restarted node serves after, ms",
        },
    ),
    (
        "tenfold",
        "Ten times the fleet",
        "`scripts/bench.sh tenfold`: 1,000 brokers and 1,000,000 topics, each on 30 brokers. Registering them takes\n"
        "[more than ten times the CPU](#why-ten-times-the-fleet-costs-more).",
        {"registerCpuSeconds": "CPU to register the fleet, s", **LOAD, "peakMiB": "peak memory, MiB"},
    ),
    (
        "tenfold",
        "Ten times the fleet: operations",
        "The topic search is the web page's query. The refusal is that of a new broker beyond `stateBytesMax`.",
        {
            "restartMs": "restart, ms",
            "backupSeconds": "backup, s",
            "catchUpSeconds": "a new learner serves after, s",
            "statusSeconds": "`status --hash`, s",
            "topicPageMs": "topic search, ms",
            "refusalMs": "refusal, ms",
        },
    ),
    (
        "views",
        "Views and zones",
        "`scripts/bench.sh views`: lookups of the irregular fleet on 64 connections, with 1 and 16 in flight on each. The view maps every\n"
        "broker and the zone has all of them, so the routes keep their size. The three kinds take turns of 0.2 s. The client is written\n"
        "in Python and does not saturate the node.",
        {
            "plainUs1": "CPU per plain lookup, µs",
            "view1": "view ÷ plain",
            "zone1": "zone ÷ plain",
            "plainUs16": "pipelined, µs",
            "view16": "view ÷ plain",
            "zone16": "zone ÷ plain",
        },
    ),
    (
        "outage",
        "A killed leader",
        "`scripts/bench.sh outage`: the leader gets `kill -9`, and a client writes at a follower until it succeeds. etcd's client retries\n"
        "every 50 ms. The election timeout is 1,000 ms by default in etcd, and 250 ms in raft-namesrv.",
        {"outageMs": "first acknowledged write after, ms"},
    ),
    (
        "master_and_leader",
        "A master that dies with the leader",
        "A simulated master closes its connections as the leader is killed. Its slave polls another node.",
        {"replacedMs": "the slave is elected after, ms"},
    ),
    (
        "idle",
        "An idle cluster",
        "`scripts/bench.sh idle`: three new nodes without brokers take three writes, settle for 4 s and are measured for 10 s.",
        {"residentMiB": "resident memory per node, MiB", "cpuPercent": "CPU of all, % of a core", "diskMiB": "disk of all, MiB"},
    ),
    (
        "clients",
        "Many clients",
        "`scripts/bench.sh clients`: as many clients as the limit on open files allows connect to one node of a cluster with the\n"
        "irregular fleet. Each looks up 20 topics per 30 s. Then that node is killed, and all of them connect to a second node at\n"
        "once and look up their topics. CPU and memory are those of the node that the clients use.",
        {
            "clients": "clients",
            "pollCpuPercent": "CPU while polling, % of a core",
            "clientKiB": "memory per client, KiB",
            "reconnectSeconds": "all served again after, s",
            "reconnectCpuSeconds": "CPU to reconnect, s",
            "reconnectGrowthMiB": "memory to reconnect, MiB",
        },
    ),
    (
        "clients",
        "Learners: writes",
        "The leader's CPU time per KV write in µs, at 200 writes per second, with three voters and up to four learners.",
        {f"writeCpuUs{count}": f"{count} nodes" for count in range(3, 8)},
    ),
    (
        "clients",
        "Learners: joining",
        "The leader's CPU time in ms to add a learner and send it the irregular fleet.",
        {f"joinCpuMs{count}": f"node {count}" for count in range(4, 8)},
    ),
    (
        "controller",
        "Controller",
        "`scripts/bench.sh controller`: 1,000 brokers in 500 groups each send one heartbeat per second to every node, evenly spread,\n"
        "for 20 s. For another 20 s they also poll one node as Java's brokers do. CPU is that of the busiest node, in % of a core.",
        {"heartbeatCpuPercent": "CPU for heartbeats", "pollCpuPercent": "CPU with polls", "entries": "log entries"},
    ),
    ("lookups", "Lookups", "`raft-namesrv bench lookups`: one request in flight per connection.", LOAD),
    ("pipelined", "Pipelined lookups", "`raft-namesrv bench lookups --depth 16`.", LOAD),
    ("tls", "Pipelined lookups over TLS", "`raft-namesrv bench lookups --depth 16 --tls --insecure-skip-tls-verify`.", LOAD),
    ("unchanged", "Unchanged registrations", "`raft-namesrv bench registrations`.", LOAD),
    (
        "changed",
        "Registrations that change one topic",
        "`raft-namesrv bench registrations --change`. raft-namesrv syncs each change to disk; Java keeps it in memory.",
        LOAD,
    ),
    (
        "burst",
        "8 brokers × 60,000 topics",
        "`scripts/bench.sh large`: all brokers register at the same moment, then 64 connections look up their topics.",
        {"burstPeakMiB": "peak memory while registering, MiB", **LOAD},
    ),
    (
        "vanish",
        "300 brokers × 10,000 topics",
        "`scripts/bench.sh large`: the brokers register one after another, then 64 connections look up their topics.\n"
        "Every route lists all 300 brokers and is about 50 KB.",
        {"registerCpuSeconds": "CPU to register all, busiest process, s", **LOAD, "peakMiB": "peak memory, MiB"},
    ),
    (
        "vanish",
        "Mass removal",
        "`scripts/bench.sh large`: 150 of those 300 brokers disconnect during 1,000 lookups per second.",
        {"vanishMs": "removed from every node's routes after, ms", "vanishP99Ms": "lookup p99, ms"},
    ),
    (
        "list",
        "Listing 100,000 topics",
        "`scripts/bench.sh events`: five lists (code 206) during 1,000 lookups per second at the same node. No warm-up.",
        {"listMs": "slowest list, ms", "listP99Ms": "lookup p99, ms"},
    ),
    (
        "restart",
        "Restart and snapshots",
        "`scripts/bench.sh events`: one node with 300 brokers × 10,000 topics is killed and restarted. It then takes a\n"
        "snapshot every second during 1,000 lookups per second. Java keeps no routes on disk.",
        {
            "restartMs": "serves all routes after, ms",
            "snapshotGrowth": "peak ÷ resident memory during snapshots",
            "snapshotP99Ms": "lookup p99 during snapshots, ms",
        },
    ),
    (
        "commits",
        "Durable writes",
        "`cargo bench --bench commits`: three nodes in one process, small KV writes at the leader, no client sockets.\n"
        "Each phase lasts 4 s.",
        {
            "syncP50Us": "one `fdatasync`, p50, µs",
            "commitP50Us": "one commit, p50, µs",
            "perSecond": "commands per second, 1,024 writers",
        },
    ),
]

INTRODUCTION = """# Benchmarks

Each cell is the **median** of the runs, followed by the minimum and maximum. `scripts/bench.sh` generates this page;
[results.json](results.json) has every measurement.

## Method

| | |
| --- | --- |
| Command | `scripts/bench.sh --seconds {seconds}`, last run on {date}; each table states its number of runs, and its own date and processor if it comes from another run |
| Machine | {cores} cores ({cpu}), {memoryGiB} GiB, {system}, data on {fileSystem} |
| Servers | {version}; RocketMQ {release} on {java}, with `-Xmx512m` for large tables (a collection leaves about 300 MiB of the irregular fleet), otherwise `-Xmx256m` |
| Duration | {seconds} s per measurement; Java first gets {warmupSeconds} s of the same load as a warm-up, and registers 60 brokers before the irregular fleet |

- The servers and the load generator share the machine and talk over loopback, so three nodes compete for the same
  cores. Compare the rows of one table; absolute figures depend on the machine.
- Every run starts new processes on empty directories and measures each kind of server in turn.
- Unless stated otherwise there are 8 brokers with 1,000 topics each, and lookups use 64 connections.
- A broker registers with every nameserver, so compare three nodes with three Java nodes. A registration counts as one
  request. CPU time is the sum of all server processes; memory is that of the largest.
- The bare server (`benches/bare.rs`) answers every frame with the same bytes. It shows what the sockets alone cost.

![Median requests per second; the tables have the same figures](plot.svg)"""

SEPARATE_MEASUREMENTS = """
## Why ten times the fleet costs more

Registering ten times the fleet takes about 15 times the CPU, and snapshots cause most of the excess. Without them it takes about 11 times, because
the table no longer fits in the CPU cache. [The design](../design/serving.md#bottlenecks) explains both. Raising `snapshotLogBytes` saves CPU at
this size, but a restart then replays more log.

These runs are separate from `scripts/bench.sh`. They use one node on two cores of a 2 GHz Xeon, and brokers that list their topics in sorted order.

| CPU to register, s | the irregular fleet, two runs | ten times the fleet, one run |
| --- | ---: | ---: |
| default settings | 9.3, 9.8 | 140, with 24 snapshots |
| `snapshotLogBytes=4000000000`, so no snapshot | 9.0, 9.6 | 104 |

## Slower disks

Write latency follows the disk's sync time. This is `raft-namesrv bench registrations --change --brokers N --seconds 3` at three nodes, with a
preloaded library that sleeps before every `fdatasync`. The five runs are separate from `scripts/bench.sh`, on two cores of a 2 GHz Xeon.

| added to each sync, ms | one broker, p50, ms | eight brokers, p50, ms |
| ---: | ---: | ---: |
| 0 | **2.88** (2.57–3.27) | **11.0** (9.05–11.8) |
| 1 | **3.81** (3.59–4.28) | **10.4** (9.89–11.2) |
| 4 | **7.60** (7.38–7.88) | **12.9** (12.3–13.2) |

## A frozen broker

This and the following sections are also measured separately, on two-core virtual machines.

`scripts/interop.sh --frozen 5`: masters get `SIGSTOP` for 15 or 60 s. The brokers register with three of our nodes and with one Java nameserver, and each side
has its own clients, so every pause hits both. Each topic has a synchronous producer, a clustering consumer and a broadcasting one. The last is RocketMQ 4.9.7, and all
else is 5.5.0 with its default timing. The five pauses of each length are spread evenly over the clients' 30 s between route polls. Timers set these figures: the
nodes were a debug build, and a compiler ran beside them.

| pause | the topic is on | server | failed sends | longest delay, clustering, s | longest delay, broadcasting, s |
| --- | --- | --- | ---: | ---: | ---: |
| 15 s | a lone master | Java | **4** (4–4) | **1.0** (0.0–1.1) | **0.0** (0.0–26.7) |
| | | raft-namesrv | **4** (4–4) | **1.1** (0.0–141) | **0.1** (0.0–22.1) |
| | a master with a slave | Java | **4** (4–4) | **1.0** (1.0–142) | **0.0** (0.0–17.2) |
| | | raft-namesrv | **4** (4–4) | **101** (1.0–142) | **0.1** (0.0–23.2) |
| | two masters | Java | **4** (4–4) | **0.8** (0.0–120) | **0.0** (0.0–24.1) |
| | | raft-namesrv | **4** (3–4) | **0.0** (0.0–60.1) | **0.0** (0.0–18.1) |
| 60 s | a lone master | Java | **19** (19–19) | **121** (0.0–141) | **0.1** (0.0–12.1) |
| | | raft-namesrv | **19** (19–19) | **141** (122–142) | **13.4** (0.0–25.0) |
| | a master with a slave | Java | **19** (19–19) | **142** (1.4–202) | **8.0** (0.9–60.2) |
| | | raft-namesrv | **19** (19–19) | **141** (0.1–142) | **2.1** (0.1–19.9) |
| | two masters | Java | **17** (16–18) | **20.5** (0.0–60.5) | **0.1** (0.0–26.1) |
| | | raft-namesrv | **8** (5–12) | **20.5** (0.0–60.5) | **0.0** (0.0–0.1) |

Every acknowledged message was delivered on both sides. A failed send takes 3 s. The master was suspended at all nodes after 9.3 s (8.2–10.3), and its route was
as before 0.19 s (0.07–0.38) after it woke. The suspension helps only where the topic has another master, and only from the producer's next poll on.

After some pauses, a clustering consumer stops reading a few queues for about 140 s. That does not depend on the nameserver: with `--nameserver java`, which puts Java on
both sides, the medians for a lone master at 60 s were 121 and 142 s, and both ranged from under 2 to 142 s.

Probing 1,000 brokers costs a node 1.3% of a core (1.27–1.41). That is the difference from a node with `brokerProbeTimeoutSeconds=0`, side by side on an idle
machine, in five windows of 10 s. The brokers were simulated, and answered every probe without TLS.

## Clients after a failover

`scripts/failover-test.sh --timings 5`, and the same with `--java` for three Java nameservers and three DLedger controllers. The master of three
5.5.0 brokers is killed, is killed together with the controller's leader, hangs, or is switched over. The five rounds of each fault are spread evenly over
a default client's 30 s between route polls. The other clients [poll each second or use a fixed address](../controller.md#fast-failover). Clients are Java 5.5.0
unless the row names another.

The brokers have `allAckInSyncStateSet=true`, `minInSyncReplicas=2`, `haSendHeartbeatInterval=1000`, `registerNameServerPeriod=10000` and a timeout of 10 s.
The nodes are a release build, and all processes share two cores of an otherwise idle 2 GHz Xeon.

Seconds from the fault to the first acknowledged synchronous send:

| controller and client | killed | killed with the leader | hung | switchover |
| --- | ---: | ---: | ---: | ---: |
| Java, default client | **14.8** (3.6–26.8) | **23.2** (17.8–29.8) | **over 90** in every round | **14.8** (3.4–26.8) |
| Java, 1 s poll | **3.9** (1.9–6.6) | **19.8** (13.8–23.2) | **over 90** in every round | **3.9** (2.2–7.7) |
| raft-namesrv, default client | **14.8** (2.9–26.9) | **14.8** (2.7–26.8) | **27.5** (15.3–39.7) | **20.9** (8.9–32.9) |
| raft-namesrv, 1 s poll | **1.2** (1.2–1.3) | **1.3** (1.2–1.4) | **12.2** (11.1–12.2) | **4.2** (3.2–7.2) |
| raft-namesrv, fixed address | **1.2** (1.2–1.3) | **1.3** (1.2–1.3) | **12.1** (11.1–12.1) | **2.4** (1.4–5.4) |
| the same, Java 4.9.7 client | **3.4** (3.4–3.4) | **3.4** (3.4–3.4) | **12.5** (11.1–12.6) | **4.5** (3.5–7.5) |
| the same, Go client | **3.0** (1.3–3.4) | **3.1** (3.0–3.4) | **12.1** (12.1–12.4) | **4.5** (3.5–7.5) |

Seconds until a consumer has a new message from each of four queues:

| controller and client | killed | killed with the leader | hung | switchover |
| --- | ---: | ---: | ---: | ---: |
| Java, default client | **15.0** (3.8–26.9) | **23.4** (18.0–40.1) | **over 90** in every round | **15.0** (3.6–27.0) |
| Java, 1 s poll | **4.0** (2.2–6.8) | **19.9** (14.0–23.4) | **over 90** in every round | **4.1** (2.5–7.8) |
| raft-namesrv, default client | **15.5** (3.1–27.0) | **15.0** (3.4–27.0) | **27.9** (15.9–39.8) | **27.0** (15.1 to over 90) |
| raft-namesrv, 1 s poll | **1.4** (1.4–2.1) | **1.5** (1.4–3.7) | **13.1** (12.4–33.1) | **7.4** (4.0–10.4) |
| raft-namesrv, fixed address | **2.4** (1.4–2.4) | **2.4** (1.5–2.4) | **12.3** (11.3–12.5) | **3.6** (2.5–6.6) |
| the same, Java 4.9.7 client | **32.1** (32.1–32.1) | **32.1** (32.0–32.1) | **33.5** (32.1–41.1) | **35.1** (33.1 to over 90) |
| the same, Go client | **8.7** (3.2–33.0) | **8.5** (3.2–33.0) | **33.0** (12.7–33.0) | **12.7** (6.8–34.1) |

- A default client waits for its next poll, so a faster election gains it little.
- Java's controller does replace a hung master. But the other slave gets the old master's address from the nameservers, and stays connected there, so the
  winner lacks the second replica that these settings require. Here, [the election changes the route](../design/elections.md#the-election-changes-the-route).
- The same happened to one slave in three of Java's five switchovers, and the script restarted the slaves. Java's switchover is `mqadmin electMaster`,
  which has no [fence](../controller.md#planned-switchover).
- Java 4.9.7 does not fail pending requests when their connection closes, so a send waits for its timeout of 3 s, and a pull for 30 s. Go shows similar delays.
- In two of our switchovers, half of one consumer's queues stalled for almost 110 s. The winner had
  [just woken from a hang](../controller.md#after-a-broker-has-hung). Every acknowledged message arrived.

## Starting a test cluster

Three nodes are ready in 0.09 s. One Java nameserver 5.5.0 opens its port in 2.9 s. Both are medians of nine alternating starts on two idle
cores, with a release build and with OpenJDK 17's default options."""


def figures(result):
    """All figures of one result, with those of its `raft-namesrv bench` report."""
    found = result.get("figures", {})
    report = result.get("report") or found.get("report")
    if report is None:
        return found
    load, usage = report["loads"][0], report["usage"]
    return found | {
        "rate": load["perSecond"],
        "cpuUs": usage["cpuSeconds"] * 1e6 / load["succeeded"],
        "p50Ms": load["p50Us"] / 1000,
        "p99Ms": load["p99Us"] / 1000,
        "residentMiB": usage["residentBytes"] / 2**20,
        "peakMiB": usage["peakResidentBytes"] / 2**20,
    }


def samples(results, workload, server, key):
    matching = (figures(result) for result in results if (result["workload"], result["server"]) == (workload, server))
    return [found[key] for found in matching if key in found]


def number(value):
    """Three significant digits, and no more than two decimals."""
    value = float(f"{value:.3g}")
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def cell(values, runs):
    if not values:
        return "–"
    spread = f" ({number(min(values))}–{number(max(values))})" if len(values) > 1 else ""
    incomplete = f", {len(values)} of {runs} runs" if len(values) < runs else ""
    return f"**{number(median(values))}**{spread}{incomplete}"


def run_count(results):
    return max(result["run"] for result in results)


def tables(results):
    for workload, title, how, columns in TABLES:
        rows = {name: [samples(results, workload, server, key) for key in columns] for server, (name, _) in SERVERS.items()}
        rows = {name: row for name, row in rows.items() if any(row)}
        if rows:
            own = [result for result in results if result["workload"] == workload]
            runs = run_count(own)
            origin = ", on {date} with {cores} cores ({cpu})".format(**own[0]["method"]) if "method" in own[0] else ""
            yield f"\n## {title}\n\n{how} Runs: {runs}{origin}.\n"
            yield f"| server | {' | '.join(columns.values())} |"
            yield "| --- |" + " ---: |" * len(columns)
            for name, row in rows.items():
                yield f"| {name} | {' | '.join(cell(values, runs) for values in row)} |"


def plot(results):
    """One group of bars for each table of request rates, each group on a scale of its own."""
    shapes, y = [], 0
    for workload, title, _, columns in TABLES:
        rates = {server: median(values) for server in SERVERS if (values := samples(results, workload, server, "rate"))}
        if "rate" not in columns or not rates:
            continue
        y += 30
        shapes.append(f'<text x="10" y="{y}" font-weight="bold">{title}: requests per second</text>')
        for server, rate in rates.items():
            y += 20
            name, color = SERVERS[server]
            width = round(420 * rate / max(rates.values()))
            shapes.append(f'<text x="10" y="{y}">{name}</text>')
            shapes.append(f'<rect x="200" y="{y - 12}" width="{width}" height="15" fill="{color}"/>')
            shapes.append(f'<text x="{206 + width}" y="{y}">{number(rate)}</text>')
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="700" height="{y + 20}" font-family="sans-serif" font-size="13">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *shapes, "</svg>\n"])


def output(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout.splitlines()


def method(binary, release, seconds, warmup_seconds, data_dir):
    models = (line.partition(":")[2].strip() for line in Path("/proc/cpuinfo").read_text().splitlines() if "model name" in line)
    described = {
        "date": str(datetime.date.today()),
        "cores": len(os.sched_getaffinity(0)),
        "cpu": next(models, platform.machine()),
        "memoryGiB": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
        "system": f"{platform.system()} {platform.release().partition('-')[0]}",
        "fileSystem": output("df", "--output=fstype", data_dir)[-1],
        "version": output(binary, "--version")[0],
        "release": release,
        "java": next(line for line in output("java", "--version") if not line.startswith(("Picked up", "NOTE:"))),
        "seconds": int(seconds),
        "warmupSeconds": int(warmup_seconds),
    }
    print(json.dumps({"method": described}))


def read_lines(source):
    return [json.loads(line) for line in Path(source).read_text("utf-8").splitlines()]


def earlier_results(path, records):
    """The saved results of workloads that `records` lacks. Each keeps its method, if that differs."""
    if not path.exists():
        return []
    head, *results = json.loads(path.read_text("utf-8"))
    origin = {} if head == records[0] else head
    measured = {record["workload"] for record in records[1:]}
    return [origin | result for result in results if result["workload"] not in measured]


def save(source, out):
    kept = [record for record in read_lines(source) if not record.get("server", "").endswith("_before")]
    kept += earlier_results(Path(out, "results.json"), kept)
    Path(out, "results.json").write_text("[\n" + ",\n".join(map(json.dumps, kept)) + "\n]\n", "utf-8")
    page(out)


def page(out):
    head, *results = json.loads(Path(out, "results.json").read_text("utf-8"))
    introduction = INTRODUCTION.format(**head["method"])
    Path(out, "README.md").write_text("\n".join([introduction, *tables(results), SEPARATE_MEASUREMENTS]) + "\n", "utf-8")
    Path(out, "plot.svg").write_text(plot(results), "utf-8")


def compare(source):
    print("\n# Comparison with the other build", *tables(read_lines(source)[1:]), sep="\n")


{"method": method, "save": save, "page": page, "compare": compare}[sys.argv[1]](*sys.argv[2:])
