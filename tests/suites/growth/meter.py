"""Counts the work that an operation causes."""

import re
import time
from collections import Counter
from contextlib import contextmanager
from statistics import median_low

from programs import sql

METRICS = {
    "steps": "vesta_database_sqlite_steps",
    "statements": "vesta_database_statements",
    "frames": "vesta_link_sent_frames",
}
# What the pollers can add to one measurement beyond their mean.
NOISE = {"pages": 50, "rows": 25, "statements": 15, "steps": 1500, "frames": 60}
IDLE_SECONDS = 5
TAKE_STATEMENTS = r"""
SELECT shared_blks_hit + shared_blks_read, rows, calls, regexp_replace(query, '\s+', ' ', 'g')
FROM pg_stat_statements WHERE query !~ 'pg_stat_statements';
SELECT pg_stat_statements_reset() \gset
"""


class Meter:
    def __init__(self, deployment, url):
        self.deployment, self.url = deployment, url
        self.costs, self.worst_statements, self.totals, self.idle = {}, {}, Counter(), Counter()
        self.taken_at = time.monotonic()

    def read_counts(self):
        """The counts since the last call, by unit and statement. Metrics have the empty statement."""
        counts = Counter()
        for line in sql(self.url, TAKE_STATEMENTS).splitlines() if self.url else ():
            pages, rows, calls, text = line.split("|", 3)
            counts.update({("pages", text): int(pages), ("rows", text): int(rows), ("statements", text): int(calls)})
        units = ["frames"] * (len(self.deployment.nodes) > 1) if self.url else ["steps", "statements"]
        for node in (it for it in self.deployment.nodes if it.process and units):
            metrics = node.metrics()
            for unit in units:
                total = sum(map(int, re.findall(rf"(?m)^{METRICS[unit]}_total\S* (\d+)", metrics)))
                counts[unit, ""] += total - self.totals[node.process.pid, unit]
                self.totals[node.process.pid, unit] = total
        return counts

    def take(self):
        """The counts without those of an idle server. A poller's allowance applies only to its own statement."""
        counts = self.read_counts()
        periods, self.taken_at = (time.monotonic() - self.taken_at) / IDLE_SECONDS, time.monotonic()
        return counts - Counter({key: round(it * (periods + bool(key[1]))) for key, it in self.idle.items()})

    def record(self, name, counts):
        cost = {unit: sum(it for key, it in counts.items() if key[0] == unit) for unit in NOISE}
        self.costs.setdefault(name, []).append(cost)
        self.worst_statements[name] = max(counts, key=counts.get, default=("", ""))[1][:200]

    def calibrate(self):
        self.idle.clear()
        self.take()
        time.sleep(IDLE_SECONDS)
        self.idle = self.take()
        self.record("idle", self.idle)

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
        if units := [f"{before[it]} → {after[it]} {it}" for it in NOISE if after[it] > 2 * before[it] + NOISE[it]]:
            found[name] = f"{', '.join(units)}. {large.worst_statements[name]}"
    return found
