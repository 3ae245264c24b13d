"""The project's targets, and the table that compares one run of scripts/bench.sh with them."""

from dataclasses import dataclass
from typing import Callable


def rate(result):
    return result["report"]["loads"][0]["perSecond"]


def cpu_us(result):
    report = result["report"]
    return report["usage"]["cpuSeconds"] * 1e6 / report["loads"][0]["succeeded"]


def p50_us(result):
    return result["report"]["loads"][0]["p50Us"]


def mib(key):
    return lambda result: result["report"]["usage"][key] / 2**20


@dataclass
class Source:
    """Where a figure comes from. `read` gives it for a result that has it."""

    command: str
    read: Callable


def bench(arguments, figure):
    command = f"bench {arguments}"
    return Source(f"raft-namesrv {command}", lambda result: figure(result) if result.get("command") == command else None)


def event(key):
    return Source("scripts/bench.sh events", lambda result: result.get("figures", {}).get(key))


def commits(key):
    return Source("cargo bench --bench commits", lambda result: result.get("commits", {}).get(key))


@dataclass
class Target:
    """`server` must reach `bound`, or that many times the figure of `of`: another server, or "sync"."""

    what: str
    server: str
    source: Source
    relation: str
    bound: float
    of: str = ""
    limit: str = ""


DEEP, WIDE, MANY = "lookups --depth 16", "lookups --brokers 300 --topics 10000", "lookups --topics 60000"
SAME, CHANGED = "registrations", "registrations --change"
TARGETS = [
    Target("look-up, CPU µs", "one", bench("lookups", cpu_us), "≤", 1 / 3, "java", "system calls"),
    Target("look-ups per second", "one", bench("lookups", rate), "≥", 0.9, "bare", "system calls"),
    Target("16 at a time, CPU µs", "one", bench(DEEP, cpu_us), "≤", 1 / 5, "java", "the copy into the socket"),
    Target("16 at a time, per second", "one", bench(DEEP, rate), "≥", 0.9, "bare", "the route cache, the header of the reply"),
    Target("routes of 300 brokers per second", "one", bench(WIDE, rate), "≥", 10, "java", "50 KB through the socket"),
    Target("unchanged registration, CPU µs", "one", bench(SAME, cpu_us), "≤", 1 / 20, "java", "receiving and hashing 180 KB"),
    Target("unchanged, per second", "three", bench(SAME, rate), "≥", 8000, "", "the load's one thread; the confirmation"),
    Target("unchanged, CPU µs", "three", bench(SAME, cpu_us), "≤", 1 / 8, "java", "three copies; the confirmation"),
    Target("one topic changed, per second", "three", bench(CHANGED, rate), "≥", 2, "java", "four processes on the same cores"),
    Target("changed, CPU µs", "three", bench(CHANGED, cpu_us), "≤", 1 / 3, "java", "three copies; an entry for few commands"),
    Target("changed, p50 µs", "three", bench(CHANGED, p50_us), "≤", 3, "sync", "eight brokers wait for the processor"),
    Target("8 × 60,000, resident MiB", "three", bench(MANY, mib("residentBytes")), "≤", 150, "", "tables, route cache, recent log"),
    Target("8 × 60,000, peak MiB", "three", bench(MANY, mib("peakResidentBytes")), "≤", 200, "", "one body of 11 MB, parsed"),
    Target("the same, all at once", "three", event("burstPeakMiB"), "≤", 200, "", "`parsedRegistrationsBytesMax`"),
    Target("300 × 10,000, resident MiB", "three", bench(WIDE, mib("residentBytes")), "≤", 250, "", "the recent log, the reverse index"),
    Target("registering them, CPU s of the busiest node", "three", event("registerCpuSeconds"), "≤", 8, "", "applying 3 million queues; parsing 540 MB"),
    Target("150 of them vanish, gone after ms", "three", event("vanishMs"), "≤", 200, "", "one pass over all topics"),
    Target("look-ups meanwhile, p99 ms", "three", event("vanishP99Ms"), "≤", 10, "", "three nodes apply it on the same cores"),
    Target("restart with that state, ms", "three", event("restartMs"), "≤", 2000, "", "the log behind the last snapshot"),
    Target("snapshots of it, peak ÷ resident", "three", event("snapshotGrowth"), "≤", 2, "", "the new snapshot's database"),
    Target("look-ups meanwhile, p99 ms", "three", event("snapshotP99Ms"), "≤", 10, "", "a snapshot takes one core"),
    Target("list of 100,000 topics, ms", "three", event("listMs"), "≤", 500, "", "two passes over all topics"),
    Target("look-ups meanwhile, p99 ms", "three", event("listP99Ms"), "≤", 10, "", "the list takes one core"),
    Target("one commit, p50 µs", "three", commits("commitP50Us"), "≤", 3, "sync", "six wake-ups of threads in a row"),
    Target("small commands per second", "three", commits("perSecond"), "≥", 100_000, "", "processor time"),
]


def number(value):
    return "–" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def row(target, results):
    """None if this run lacks a figure for it."""

    def figure(server, source=target.source):
        values = (source.read(result) for result in results if result.get("server", "three") == server)
        return next((value for value in values if value is not None), None)

    base = {"": 1, "sync": figure("three", commits("syncP50Us"))}.get(target.of, figure(target.of))
    now = figure(target.server)
    if now is None or base is None:
        return None
    bound = target.bound * base
    factor = f"1/{1 / target.bound:.0f}" if target.bound < 0.5 else f"{target.bound:g}"
    why = f" ({factor} × {target.of.replace('java', 'Java')})" if target.of else ""
    is_met = now <= bound if target.relation == "≤" else now >= bound
    cells = [target.what, target.server, f"{target.relation} {number(bound)}{why}", number(figure("java"))]
    cells += [number(figure(f"{target.server}_before")), number(now), "yes" if is_met else "**no**"]
    return f"| {' | '.join(cells)} | `{target.source.command}` | {target.limit} |"


def table(results):
    yield "\n## Targets\n\n*Before* is the earlier build that `--before` named. [More on the limits](targets.md).\n"
    yield "| what | nodes | to reach | Java | before | now | met | command | what limits it |"
    yield "| --- | --- | --- | ---: | ---: | ---: | --- | --- | --- |"
    yield from filter(None, (row(target, results) for target in TARGETS))
