"""Counts the work that an operation causes."""

import re
import time
from collections import Counter
from contextlib import contextmanager

from programs import sql

METRICS = {
    "steps": "vesta_database_sqlite_steps",
    "statements": "vesta_database_statements",
    "frames": "vesta_link_sent_frames",
}
# What the pollers can add to one measurement beyond their mean.
NOISE = {"pages": 50, "rows": 25, "statements": 15, "steps": 1500, "frames": 60}
# The periodic check for gaps between partitions reads only the catalog.
TAKE_STATEMENTS = r"""
SELECT shared_blks_hit + shared_blks_read, rows, calls, regexp_replace(left(query, 200), '\s+', ' ', 'g')
FROM pg_stat_statements WHERE query !~ 'pg_stat_statements|archive_gaps' ORDER BY 1 DESC;
SELECT pg_stat_statements_reset() \gset
"""


class Meter:
    def __init__(self, deployment, url):
        self.deployment, self.url = deployment, url
        self.costs, self.worst_statements, self.totals, self.idle_rates = {}, {}, Counter(), Counter()
        self.taken_at = time.monotonic()

    def take(self):
        """The work since the last call, without that of an idle server; and the statement with the most pages."""
        cost, worst = Counter(), ""
        if self.url:
            for line in sql(self.url, TAKE_STATEMENTS).splitlines():
                pages, rows, calls, text = line.split("|", 3)
                cost.update(pages=int(pages), rows=int(rows), statements=int(calls))
                worst = worst or f"{calls} × {text}"
        units = ["frames"] * (len(self.deployment.nodes) > 1) if self.url else ["steps", "statements"]
        for node in (it for it in self.deployment.nodes if it.process and units):
            metrics = node.metrics()
            for unit in units:
                total = sum(map(int, re.findall(rf"(?m)^{METRICS[unit]}_total\S* (\d+)", metrics)))
                cost[unit] += total - self.totals[node.process.pid, unit]
                self.totals[node.process.pid, unit] = total
        seconds, self.taken_at = time.monotonic() - self.taken_at, time.monotonic()
        return {unit: max(0, round(count - self.idle_rates[unit] * seconds)) for unit, count in cost.items()}, worst

    def calibrate(self):
        self.idle_rates.clear()
        self.take()
        with self("idle"):
            time.sleep(5)
        self.idle_rates.update({unit: count / 5 for unit, count in self.costs["idle"].items()})

    @contextmanager
    def __call__(self, name):
        """Measures from the end of the previous operation, so that no late work escapes. Keeps the least of all rounds."""
        yield
        cost, self.worst_statements[name] = self.take()
        self.costs[name] = {unit: min(cost.get(unit, 0), self.costs.get(name, cost).get(unit, 0)) for unit in NOISE}


def growing(small, large):
    """Describes each operation whose cost more than doubles."""
    found = {}
    for name, before in small.costs.items():
        after = large.costs[name]
        if units := [f"{before[it]} → {after[it]} {it}" for it in NOISE if after[it] > 2 * before[it] + NOISE[it]]:
            found[name] = f"{', '.join(units)}. {large.worst_statements[name]}"
    return found
