"""Turns the results of scripts/bench.sh into the tables of README.md, plot.svg and results.json.

    bench_report.py method BIN RELEASE HEAP SECONDS WARMUP_SECONDS DATA_DIR    prints the first line of the results
    bench_report.py save RESULTS OUT    writes all three files from RESULTS, one JSON document a line
    bench_report.py page OUT            rewrites README.md and plot.svg from OUT/results.json
    bench_report.py compare RESULTS     prints the tables with the rows of the build that --before named
"""

import datetime
import json
import os
import platform
import re
import subprocess
import sys
from pathlib import Path
from statistics import median

SERVERS = {
    "java": ("Java, one node", "#c2702d"),
    "three_java": ("Java, three nodes", "#94501a"),
    "three_etcd": ("etcd, three members", "#4a8f5c"),
    "three_etcd_tuned": ("etcd, short timeout", "#7fb88d"),
    "one_before": ("other build, one node", "#b9cfdf"),
    "one": ("raft-namesrv, one node", "#6aa6d8"),
    "three_before": ("other build, three nodes", "#8fa3b8"),
    "three": ("raft-namesrv, three nodes", "#24609c"),
    "three_tuned": ("raft-namesrv, short timeouts", "#24609c"),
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

REMOVAL = {"vanishMs": "removed from every node's routes after, ms", "vanishP99Ms": "lookup p99, ms"}

FLEET_STATES = {
    "reports": "10,000 topics",
    "reports_degraded": "10,000, degraded",
    "reports_tenfold": "100,000 topics",
    "reports_tenfold_degraded": "100,000, degraded",
}

# By the name in the page's marker: the workloads with their labels, and the columns by their keys in `figures`.
TABLES = {
    "steady": (
        {"steady": "90 brokers", "steady_tenfold": "900 brokers"},
        {"cpuPercent": "CPU of all, % of a core", "lookupsPerSecond": "lookups per second", "residentMiB": "resident memory per node, MiB"},
    ),
    "fleet": ({"fleet": "irregular fleet"}, {"registerCpuSeconds": "CPU to register the fleet, s", **LOAD}),
    "fleet-burst": (
        {"fleet_burst": "burst"},
        {
            "burstSeconds": "all registered after, s",
            "elections": "elections",
            "settledMiB": "settled memory, MiB",
            "burstGrowth": "peak ÷ settled memory",
            "restartMs": "restarted node serves after, ms",
        },
    ),
    "tenfold": (
        {"tenfold": "ten times the fleet"},
        {"registerCpuSeconds": "CPU to register the fleet, s", **LOAD, "peakMiB": "peak memory, MiB"},
    ),
    "tenfold-operations": (
        {"tenfold": "ten times the fleet"},
        {
            "restartMs": "restart, ms",
            "backupSeconds": "backup, s",
            "catchUpSeconds": "a new learner serves after, s",
            "statusSeconds": "`status --hash`, s",
            "topicPageMs": "topic search, ms",
            "refusalMs": "refusal, ms",
        },
    ),
    "lookups": ({"lookups": "one lookup in flight", "pipelined": "16 lookups in flight", "tls": "16 over TLS"}, LOAD),
    "views": (
        {"views": "views"},
        {
            "plainUs1": "CPU per plain lookup, µs",
            "view1": "view ÷ plain",
            "zone1": "zone ÷ plain",
            "plainUs16": "pipelined, µs",
            "view16": "view ÷ plain",
            "zone16": "zone ÷ plain",
        },
    ),
    "reports": (
        FLEET_STATES,
        {
            "metricsMs": "`/metrics`",
            "changedMs": "the same after a change",
            "statusMs": "`status`",
            "routeMs": "`route`",
            "brokersMs": "`brokers`",
            "topicsMs": "`topics`",
        },
    ),
    "bulk": (
        FLEET_STATES,
        {
            "compareMs": "`compare`",
            "compareNodesMs": "the nodes meanwhile",
            "importMs": "`kv import`",
            "putMs": "`kv put`",
            "exportMs": "`kv export`",
        },
    ),
    "registrations": ({"unchanged": "unchanged registrations", "changed": "one topic changed"}, LOAD),
    "commits": (
        {"commits": "commits"},
        {
            "syncP50Us": "one `fdatasync`, p50, µs",
            "commitP50Us": "one commit, p50, µs",
            "perSecond": "commands per second, 1,024 writers",
        },
    ),
    "many-topics": ({"burst": "8 brokers × 60,000 topics"}, {"burstPeakMiB": "peak memory while registering, MiB", **LOAD}),
    "many-brokers": (
        {"vanish": "300 brokers × 10,000 topics"},
        {"registerCpuSeconds": "CPU to register all, busiest process, s", **LOAD, "peakMiB": "peak memory, MiB"},
    ),
    "list": ({"list": "list"}, {"listMs": "slowest list, ms", "listP99Ms": "lookup p99, ms"}),
    "restart": (
        {"restart": "restart"},
        {
            "restartMs": "serves all routes after, ms",
            "snapshotGrowth": "peak ÷ resident memory during snapshots",
            "snapshotP99Ms": "lookup p99 during snapshots, ms",
        },
    ),
    "removal": ({"fleet": "irregular fleet", "vanish": "300 brokers × 10,000 topics"}, REMOVAL),
    "waits": (
        {"waits": "waits"},
        {
            "registrationMs": "registration",
            "outageMs": "outage",
            "listsMs": "lists",
            "handshakesMs": "handshakes",
            "reportsMs": "reports",
            "snapshotMs": "snapshot",
            "backupMs": "backup",
            "besideReportsMs": "a registration beside reports",
        },
    ),
    "overload": (
        {"overload": "overload"},
        {
            "handshakesMs": "150 handshakes, ms",
            "clusterInfoMs": "150 requests of code 106, ms",
            "registrationsMs": "60 changed registrations, ms",
            "failed": "failed",
            "cpuPercent": "CPU, % of the core",
        },
    ),
    "outage": ({"outage": "killed", "silence": "silent"}, {"outageMs": "first acknowledged write after, ms"}),
    "master-and-leader": ({"master_and_leader": "master and leader"}, {"replacedMs": "the slave is elected after, ms"}),
    "idle": (
        {"idle": "idle"},
        {"residentMiB": "resident memory per node, MiB", "cpuPercent": "CPU of all, % of a core", "diskMiB": "disk of all, MiB"},
    ),
    "clients": (
        {"clients": "clients"},
        {
            "clients": "clients",
            "pollCpuPercent": "CPU while polling, % of a core",
            "clientKiB": "memory per client, KiB",
            "reconnectSeconds": "all served again after, s",
            "reconnectCpuSeconds": "CPU to reconnect, s",
            "reconnectGrowthMiB": "memory to reconnect, MiB",
        },
    ),
    "learner-writes": ({"clients": "clients"}, {f"writeCpuUs{count}": f"{count} nodes" for count in range(3, 8)}),
    "learner-joins": ({"clients": "clients"}, {f"joinCpuMs{count}": f"node {count}" for count in range(4, 8)}),
    "controller": (
        {"controller": "controller"},
        {"heartbeatCpuPercent": "CPU for heartbeats", "pollCpuPercent": "CPU with polls", "entries": "log entries"},
    ),
}

METHOD = """| | |
| --- | --- |
| Command | `scripts/bench.sh --seconds {seconds}`, on {date} |
| Machine | {cores} cores ({cpu}), {memoryGiB} GiB, {system}, data on {fileSystem} |
| Servers | {version}; RocketMQ {release} on {java}, with a heap of {javaHeap} |
| Duration | {seconds} s per measurement. Java first runs each load until its rate and its memory have not grown for {warmupSeconds} s. |"""

PAGE = Path(__file__).parents[2] / "docs/benchmarks/README.md"
# The page's prose stays, and the text between these markers is replaced.
GENERATED = re.compile(r"(<!-- generated: (\S+) -->\n).*?(<!-- end -->)", re.DOTALL)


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


def origin(results):
    """The number of runs of one workload, and its method if it is not that of the page."""
    described = f"Runs: {run_count(results)}"
    if "method" not in results[0]:
        return described + "."
    has_java = any("java" in result["server"] for result in results)
    java = ", and RocketMQ {release} with a heap of {javaHeap}" if has_java else ""
    return (described + ", on {date} with {cores} cores ({cpu}), {version}" + java + ".").format(**results[0]["method"])


def table(results, name):
    workloads, columns = TABLES[name]
    head = ["case", "server"] if len(workloads) > 1 else ["server"]
    rows, origins = [], {}
    for workload, label in workloads.items():
        own = [result for result in results if result["workload"] == workload]
        if own:
            origins[label] = origin(own)
        for server, (title, _) in SERVERS.items():
            row = [samples(own, workload, server, key) for key in columns]
            if any(row):
                rows.append([label, title][-len(head) :] + [cell(values, run_count(own)) for values in row])
                label = ""
    if not rows:
        return "Not measured."
    lines = [head + list(columns.values()), ["---"] * len(head) + ["---:"] * len(columns), *rows]
    notes = set(origins.values())
    note = notes.pop() if len(notes) == 1 else " ".join(f"*{label}:* {text}" for label, text in origins.items())
    return "\n".join([*(f"| {' | '.join(line)} |" for line in lines), "", note])


def plot(results):
    """One group of bars for each workload with request rates, each group on a scale of its own."""
    shapes, y = [], 0
    for workload, title in (pair for workloads, columns in TABLES.values() if "rate" in columns for pair in workloads.items()):
        rates = {server: median(values) for server in SERVERS if (values := samples(results, workload, server, "rate"))}
        if not rates:
            continue
        y += 30
        shapes.append(f'<text x="10" y="{y}" font-weight="bold">Requests per second: {title}</text>')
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


def method(binary, release, java_heap, seconds, warmup_seconds, data_dir):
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
        "javaHeap": java_heap,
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

    def generate(marked):
        start, name, end = marked.groups()
        return f"{start}\n{METHOD.format(**head['method']) if name == 'method' else table(results, name)}\n\n{end}"

    Path(out, "README.md").write_text(GENERATED.sub(generate, PAGE.read_text("utf-8")), "utf-8")
    Path(out, "plot.svg").write_text(plot(results), "utf-8")


def compare(source):
    results = read_lines(source)[1:]
    compared = {result["workload"] for result in results if result["server"].endswith("_before")}
    print("\n# Comparison with the other build")
    for name, (workloads, _) in TABLES.items():
        if compared & workloads.keys():
            print(f"\n## {name}\n\n{table(results, name)}")


{"method": method, "save": save, "page": page, "compare": compare}[sys.argv[1]](*sys.argv[2:])
