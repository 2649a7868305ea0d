"""While accounts, sessions, guests, rooms and nodes come and go, all that a cluster holds must level off."""

import os
import time
from contextlib import ExitStack
from itertools import count, islice
from statistics import median

import pytest
from clock import DAY_SECONDS, adjustable_clock
from deployment import Deployment, wait_until
from exceptions import KEPT_ROWS
from generate import generate
from levels import cluster_total, node_levels, raft_bytes, table_rows
from programs import postgres, progress
from rows import Site, user
from visitors import LOBBY, NEWS, Visitor

MINUTES = float(os.environ.get("VESTA_SOAK_MINUTES", "60"))
VISITORS_PER_DAY = 15
# A visitor answers no request for an ack while the others are busy.
# Caches fill and stored data expires within the first third. So do the Raft logs of three shards.
SETTINGS = """
clients.ack_timeout = "1 d"
clients.idle_timeout = "1 d"
clients.resume_timeout = "3 s"
storage.cache_size = "1 MiB"
modules.archive.retention_days = 1
administration.audit_retention = "1 d"
administration.login_history_retention = "1 d"
"""
SHARDS = 3
# By how much a level's median may rise from the second third of the days to the last.
NOISE = {
    "memory": 3 << 20,
    "tasks": 10,
    "descriptors": 5,
    "series": 0,
    "domains in series": 0,
    "Raft bytes": 2 << 20,
    "rows": 2 * VISITORS_PER_DAY,
}


def wait_for_total(deployment, metric, expected):
    wait_until(lambda: cluster_total(deployment, metric) == expected, pause=1)


def spend_day(deployment, clock, numbers):
    started = time.monotonic()
    visitors = [Visitor(deployment, it) for it in islice(numbers, VISITORS_PER_DAY)]
    for visitor in visitors:
        visitor.arrive()
    wait_for_total(deployment, "vesta_router_sessions_hibernating", len(visitors))
    for visitor in visitors:
        visitor.leave()
    wait_for_total(deployment, "vesta_router_sessions", 0)
    wait_for_total(deployment, "vesta_router_sessions_hibernating", 0)
    # Each day begins at the same time of day, because some work is due at the time at which it arose.
    clock.advance(DAY_SECONDS - (time.monotonic() - started))
    for name in deployment.jobs():
        deployment.run_job(name)


def read_levels(deployment, url):
    """By the name of a node or table, and the unit."""
    levels = {(table, "rows"): rows for table, rows in table_rows(url).items()}
    for node in deployment.nodes:
        levels |= {(node.data.name, unit): level for unit, level in node_levels(node).items()}
    for router in deployment.routers:
        levels[router.data.name, "Raft bytes"] = raft_bytes(router)
    return levels


def still_rising(days):
    """Describes each level that has risen from the second third of the days to the last."""
    third = len(days) // 3
    found = []
    for name, unit in days[-1]:
        levels = [it.get((name, unit), 0) for it in days]
        before = median(levels[-2 * third : -third])
        after = median(levels[-third:])
        if after > before + NOISE[unit] + third * KEPT_ROWS.get(name, 0):
            found.append(f"{name}: {before:.0f} → {after:.0f} {unit} in {third} days")
    return found


@pytest.mark.soak
def test_everything_levels_off(tmp_path):
    with ExitStack() as stack:
        with adjustable_clock(stack) as clock:
            url = stack.enter_context(postgres("", fsync="off"))
            generate(Site.of(100), tmp_path, url)
            deployment = stack.enter_context(Deployment(tmp_path, url, SHARDS, SETTINGS))
        deployment.catch_up()
        deployment.call("room.create", room=LOBBY, owner=[user(0)])
        deployment.call("pubsub.create", node=NEWS)
        numbers = count()
        days = []
        deadline = time.monotonic() + 60 * MINUTES
        while time.monotonic() < deadline or len(days) < 3:
            spend_day(deployment, clock, numbers)
            days.append(read_levels(deployment, url))
            memory = ", ".join(f"{days[-1][it.data.name, 'memory'] / 2**20:.1f}" for it in deployment.nodes)
            progress(f"day {len(days)}: {memory} MiB")
    found = still_rising(days)
    assert not found, "\n".join(found)
