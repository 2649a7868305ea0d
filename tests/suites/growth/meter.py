"""Counts the work that an operation causes."""

import os
import re
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path
from statistics import median_low

from levels import highest_levels
from programs import run, sql

METRICS = {
    "steps": "vesta_database_sqlite_steps",
    "statements": "vesta_database_statements",
    "frames": "vesta_link_sent_frames",
}
# What the pollers can add to one measurement beyond their mean.
NOISE = {
    "pages": 50,
    "rows": 25,
    "statements": 15,
    "steps": 1500,
    "WAL bytes": 8_000,
    "frames": 60,
    "link bytes": 15_000,
    # Only work in memory that dwarfs the operation shows in this unit.
    "CPU ms": 400,
}
IDLE_SECONDS = 5
TAKE_STATEMENTS = r"""
SELECT shared_blks_hit + shared_blks_read, rows, calls, wal_bytes, regexp_replace(query, '\s+', ' ', 'g')
FROM pg_stat_statements WHERE query !~ 'pg_stat_statements';
SELECT pg_stat_statements_reset() \gset
"""


def cpu_milliseconds(process):
    fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = fields[11:13]
    return (int(user_ticks) + int(system_ticks)) * 1000 // os.sysconf("SC_CLK_TCK")


def bytes_by_connection(address):
    """The traffic on a router's cluster port. The kernel also counts the calls that no metric does, such as reports."""
    lines = run("ss", "--no-header", "--oneline", "--tcp", "--numeric", "--info", "src", address).splitlines()
    return {it.split()[4]: sum(map(int, re.findall(r"bytes_(?:acked|received):(\d+)", it))) for it in lines}


class Meter:
    def __init__(self, deployment, url, clock):
        self.deployment, self.url, self.clock = deployment, url, clock
        self.rounds = set()
        self.levels = []
        self.costs, self.worst_statements, self.totals, self.idle = {}, {}, Counter(), Counter()
        self.taken_at = time.monotonic()

    def increase(self, key, total):
        before = self.totals[key]
        self.totals[key] = total
        return total - before

    def running_nodes(self):
        return [it for it in self.deployment.nodes if it.process]

    def read_cpu(self):
        return sum(self.increase(it.process.pid, cpu_milliseconds(it.process)) for it in self.running_nodes())

    def read_statements(self):
        counts = Counter()
        for line in sql(self.url, TAKE_STATEMENTS).splitlines() if self.url else ():
            *values, text = line.split("|", 4)
            for unit, value in zip(("pages", "rows", "statements", "WAL bytes"), values, strict=True):
                counts[unit, text] += int(value)
        return counts

    def read_counts(self):
        """The counts since the last call, by unit and statement. Other counts have the empty statement."""
        cpu = self.read_cpu()
        counts = self.read_statements()
        counts["CPU ms", ""] = cpu
        for address in self.deployment.cluster_addresses:
            for peer, total in bytes_by_connection(address).items():
                counts["link bytes", ""] += self.increase((address, peer), total)
        units = ["frames"] * (len(self.deployment.nodes) > 1) if self.url else ["steps", "statements"]
        for node in self.running_nodes() if units else ():
            metrics = node.metrics()
            for unit in units:
                total = sum(map(int, re.findall(rf"(?m)^{METRICS[unit]}_total\S* (\d+)", metrics)))
                counts[unit, ""] += self.increase((node.process.pid, unit), total)
        # The servers' work for these readings belongs to no operation.
        self.read_cpu()
        return counts

    def take(self):
        """The counts without those of an idle server. A poller's allowance applies only to its own statement."""
        counts = self.read_counts()
        periods, self.taken_at = (time.monotonic() - self.taken_at) / IDLE_SECONDS, time.monotonic()
        return counts - Counter({key: round(it * (periods + bool(key[1]))) for key, it in self.idle.items()})

    def record(self, name, counts):
        cost = {unit: sum(it for key, it in counts.items() if key[0] == unit) for unit in NOISE}
        self.costs.setdefault(name, []).append(cost)
        pages = {text: count for (unit, text), count in counts.items() if unit == "pages"}
        self.worst_statements[name] = max(pages, key=pages.get, default="")[:200]

    def calibrate(self):
        self.idle.clear()
        self.take()
        time.sleep(IDLE_SECONDS)
        self.idle = self.take()
        self.record("idle", self.idle)
        self.levels.append(highest_levels(self.deployment))

    @contextmanager
    def __call__(self, name):
        """Measures from the end of the previous operation, so that no late work escapes."""
        yield
        self.record(name, self.take())


def growing(small, large):
    """Describes each operation whose least cost on the large site is more than twice its median on the small one.

    The least would be too low for the small site, because late work can count for the next operation.
    """
    found = {}
    for name, rounds in small.costs.items():
        before = {unit: median_low(it[unit] for it in rounds) for unit in NOISE}
        after = {unit: min(it[unit] for it in large.costs[name]) for unit in NOISE}
        noise = dict(NOISE)
        if name != "idle":
            # Nodes report in bursts, so an operation can meet all of an idle period's traffic.
            noise["link bytes"] += large.idle["link bytes", ""]
        if units := [f"{before[it]} → {after[it]} {it}" for it in NOISE if after[it] > 2 * before[it] + noise[it]]:
            found[name] = f"{', '.join(units)}. {large.worst_statements[name]}"
    return found


def rising(small, large, allowances):
    """Describes each level that is higher on the large site than its unit's allowance permits."""
    found = {}
    for role, unit in large.levels[0]:
        before = median_low(it[role, unit] for it in small.levels)
        after = min(it[role, unit] for it in large.levels)
        if after > before + allowances[unit]:
            found[f"{role} {unit}"] = f"{before} → {after}, with an allowance of {allowances[unit]}"
    return found
