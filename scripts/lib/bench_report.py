"""Turns the results of scripts/bench.sh, one JSON document a line, into README.md, plot.svg and results.json."""

import datetime
import json
import os
import sys
from pathlib import Path

import bench_targets
from bench_targets import cpu_us, rate

SERVERS = {
    "java": ("Java, one node", "#c2702d"),
    "one_before": ("earlier build, one node", "#b9cfdf"),
    "one": ("raft-namesrv, one node", "#6aa6d8"),
    "three_before": ("earlier build, three nodes", "#8fa3b8"),
    "three": ("raft-namesrv, three nodes", "#24609c"),
    "bare": ("bare server", "#8a8a8a"),
    "three_bare": ("three bare servers", "#5a5a5a"),
}


def table(title, results):
    """The first result is Java's."""
    java = results[0]
    yield f"\n## {title}\n\n`raft-namesrv {java['command']}`\n"
    yield "| server | per second | × Java | CPU per request, µs | × Java | p50, ms | p99, ms | resident, MiB | peak, MiB |"
    yield "| --- |" + " ---: |" * 8
    for result in results:
        load, usage = result["report"]["loads"][0], result["report"]["usage"]
        yield (
            f"| {SERVERS[result['server']][0]} | {rate(result):,.0f} | {rate(result) / rate(java):.1f}"
            f" | {cpu_us(result):,.1f} | {cpu_us(result) / cpu_us(java):.3f}"
            f" | {load['p50Us'] / 1000:.2f} | {load['p99Us'] / 1000:.2f}"
            f" | {usage['residentBytes'] >> 20} | {usage['peakResidentBytes'] >> 20} |"
        )


def plot(by_title):
    """One group of bars for each measurement, each group on a scale of its own."""
    shapes, y = [], 0
    for title, results in by_title.items():
        y += 30
        shapes.append(f'<text x="10" y="{y}" font-weight="bold">{title}: requests per second</text>')
        for result in results:
            y += 20
            name, colour = SERVERS[result["server"]]
            width = round(420 * rate(result) / max(map(rate, results)))
            shapes.append(f'<text x="10" y="{y}">{name}</text>')
            shapes.append(f'<rect x="200" y="{y - 12}" width="{width}" height="15" fill="{colour}"/>')
            shapes.append(f'<text x="{206 + width}" y="{y}">{rate(result):,.0f}</text>')
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="700" height="{y + 20}" font-family="sans-serif" font-size="13">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *shapes, "</svg>\n"])


def page(results, by_title, commits, release, seconds):
    yield f"""# Benchmarks

`scripts/bench.sh` wrote this page on {datetime.date.today()}. Servers and load shared one machine with {os.cpu_count()} cores, for {seconds} s
each; RocketMQ {release} ran with the JVM's defaults, after a warm-up three times as long. Compare figures of one run only.

Unless the command says otherwise, there are 8 brokers with 1,000 topics each, and 64 connections. A registration at three nodes is one
request: the broker sends it to all three, and the CPU time is that of all three. Memory is that of the largest process. The bare server
answers every frame with the same bytes: it shows what the sockets alone cost."""
    yield from bench_targets.table(results)
    yield "\n![Requests per second; the tables below have the same figures](plot.svg)"
    for title, of_title in by_title.items():
        yield from table(title, of_title)
    for result in commits:
        yield "\n## Durable writes at three nodes\n\n`cargo bench --bench commits`\n"
        yield "| one sync, p50 µs | one commit, p50 µs | commands per second, 1,024 waiting |\n| ---: | ---: | ---: |"
        yield f"| {result['syncP50Us']} | {result['commitP50Us']} | {result['perSecond']:,} |"


def main(source, out, release, seconds):
    results = [json.loads(line) for line in Path(source).read_text("utf-8").splitlines()]
    by_title = {}
    for result in results:
        if "title" in result:
            by_title.setdefault(result["title"], []).append(result)
    commits = [result["commits"] for result in results if "commits" in result]
    Path(out, "README.md").write_text("\n".join(page(results, by_title, commits, release, seconds)) + "\n", "utf-8")
    Path(out, "plot.svg").write_text(plot(by_title), "utf-8")
    Path(out, "results.json").write_text("[\n" + ",\n".join(map(json.dumps, results)) + "\n]\n", "utf-8")


main(*sys.argv[1:])
