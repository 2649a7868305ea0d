"""Reads how much a deployment holds: memory, tasks, descriptors, metric series, rows and Raft files."""

import re
from contextlib import suppress
from pathlib import Path

from programs import sql

GAUGES = {"tasks": "tokio_tasks", "descriptors": "process_open_fds"}
TENANT = r"tenant\d+\.invalid"
# A partitioned table counts as one.
COUNT_ROWS = r"""
SELECT format('SELECT %L, count(*) FROM %s', relname, oid::regclass) FROM pg_class
WHERE relnamespace = current_schema()::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition \gexec
SELECT 'tables and partitions', count(*) FROM pg_class WHERE relkind = 'r';
"""


def total(metrics, name):
    """The sum of a metric's series."""
    return round(sum(float(it) for it in re.findall(rf"(?m)^{name}(?:{{.*}})? (\S+)$", metrics)))


def cluster_total(deployment, name):
    return sum(total(it.metrics(), name) for it in deployment.nodes)


def memory(node):
    """Leaves out the program's code, which the kernel loads and drops as it likes."""
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return sum(int(it) for it in re.findall(r"(?:RssAnon|VmSwap):\s+(\d+) kB", status)) << 10


def node_levels(node):
    metrics = node.metrics()
    levels = {unit: total(metrics, name) for unit, name in GAUGES.items()}
    series = re.findall(r"(?m)^\w.*", metrics)
    levels["series"] = sum(not re.search(TENANT, it) for it in series)
    levels["domains in series"] = len(set(re.findall(TENANT, metrics)))
    levels["memory"] = memory(node)
    return levels


def highest_levels(deployment):
    """By role and unit."""
    highest = {}
    for node in deployment.nodes:
        for unit, level in node_levels(node).items():
            highest[node.role, unit] = max(level, highest.get((node.role, unit), 0))
    return highest


def raft_bytes(router):
    """A journal counts with the 64 MiB that it is created with, and is replaced when it is full."""
    size = 0
    for file in (router.data / "raft").rglob("*"):
        # A compaction may remove the file.
        with suppress(FileNotFoundError):
            size += file.stat().st_size
    return size


def table_rows(url):
    lines = (it.split("|") for it in sql(url, COUNT_ROWS).splitlines())
    return {table: int(rows) for table, rows in lines}
