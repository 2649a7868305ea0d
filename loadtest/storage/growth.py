#!/usr/bin/env python3
"""Compares the cost of writes, pages and searches at two archive sizes, and delivery's latency while a tenth expires.

Each size gets a PostgreSQL server of its own in the temporary directory, which needs 520 bytes per message.
VESTA_BINARY and VESTA_LOADTEST_BINARY name the programs; default: those of target/dist. VESTA_POSTGRES_PROGRAMS names
the directory of PostgreSQL's programs.
"""

import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import mean, median

import harness
from harness import Figures, Server
from programs import postgres, progress, sql
from readers import Administrator, Owner

DAY = 86_400
PARTITIONS = 10
PARTITION_DAYS = 12
SPAN_DAYS = PARTITIONS * PARTITION_DAYS
SETTINGS = """
pg_stat_statements.track_planning = on
wal_level = minimal
max_wal_senders = 0
"""
LATENCIES = ["p50_ms", "p99_ms", "max_ms", "acknowledged_p99_ms"]


def fill(url: str, rows: int, options: Namespace) -> list[int]:
    with harness.serve(url, options, search_index=True):
        progress(f"filling an archive with {rows:,} messages")
    now = int(time.time())
    bounds = [(now - days * DAY) * 1000 << 20 for days in range(SPAN_DAYS, -1, -PARTITION_DAYS)]
    sql(
        url,
        "SELECT archive_begin_rewrite(lower_id || ARRAY:cuts || upper_id, false) "
        "FROM (SELECT * FROM archive_partitions('log_entries') ORDER BY lower_id LIMIT 1) first",
        cuts=bounds[1:-1],
    )
    harness.database_command(url, "maintain")
    script = Path(__file__).with_name("fill.sql").read_text()
    sql(url, script, rows=rows, owners=options.owners, active=2 * options.pairs, first_id=bounds[0], last_id=bounds[-1])
    size = sql(url, "SELECT pg_size_pretty(pg_database_size(current_database()))")
    progress(f"filled {size} in {time.time() - now:.0f} s")
    return bounds


class Counters:
    """PostgreSQL's whole CPU time, and the time and the buffers of its statements on the archive."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.pid = harness.postmaster_pid(url)
        self.own_cpu = 0.0

    def sample(self) -> Figures:
        cpu = harness.cpu_seconds(self.pid) - self.own_cpu
        milliseconds, buffers = sql(
            self.url,
            "SELECT sum(total_plan_time + total_exec_time), sum(shared_blks_hit + shared_blks_read) "
            "FROM pg_stat_statements WHERE query ~ 'log_entries|search_entries'",
        ).split("|")
        self.own_cpu = harness.cpu_seconds(self.pid) - cpu
        return {"PostgreSQL CPU, µs": cpu * 1e6, "SQL time, µs": float(milliseconds) * 1000, "buffers": int(buffers)}


def measure_query(query: Callable[[int], int], count: int, counters: Counters) -> Figures:
    latencies, results = [], []
    before = counters.sample()
    for number in range(count):
        started = time.perf_counter()
        results.append(query(number))
        latencies.append((time.perf_counter() - started) * 1000)
    cost = harness.cost_per_event(before, counters.sample(), count)
    if not all(results):
        sys.exit("A query has found nothing. Use more messages, or fewer --owners.")
    return {"median latency, ms": median(latencies), **cost, "messages": mean(results)}


def measure_reads(server: Server, counters: Counters, options: Namespace) -> dict[str, Figures]:
    administrator = Administrator(server)
    middle = time.strftime("%FT%TZ", time.gmtime(time.time() - SPAN_DAYS / 2 * DAY))
    with ExitStack() as stack:
        owners = [stack.enter_context(closing(Owner(server, number))) for number in range(2 * options.pairs)]
        queries = {
            "newest page": lambda number: owners[number].last_page({}),
            "page in the middle": lambda number: owners[number].last_page({"end": middle}),
            "rare word, owner": lambda number: owners[number].search(f"rare{number}"),
            "common word, owner": lambda number: owners[number].search("w1"),
            "rare word, domain": lambda number: administrator.search(f"rare{number}"),
            "common word, domain": lambda _: administrator.search("w1"),
        }
        costs = {}
        for name, query in queries.items():
            costs[name] = harness.medians([measure_query(query, len(owners), counters) for _ in range(options.rounds)])
            progress(f"{name}: {costs[name]['median latency, ms']:.2f} ms")
        return costs


def measure_writes(server: Server, counters: Counters, options: Namespace) -> tuple[Figures, Figures]:
    """Returns the cost of a chat message, which is archived twice, and delivery's latencies."""
    progress("sending messages")
    rounds = [server.chat_cost(counters.url, counters.sample) for _ in range(options.rounds)]
    latencies = harness.medians([{name: report[name] for name in LATENCIES} for report, _ in rounds])
    cost = harness.medians([cost for _, cost in rounds])
    return {"median latency, ms": latencies["p50_ms"], **cost, "messages": 2}, latencies


def drop_expired_partition(url: str) -> float:
    started = time.monotonic()
    sql(url, "UPDATE archive_maintenance SET leased_until = now()")
    harness.database_command(url, "maintain")
    return time.monotonic() - started


def measure_expiry(server: Server, url: str, bound: int) -> tuple[Figures, float]:
    """Expires the messages before `bound` under load. Returns the worst run's latencies, and the expiry's seconds."""
    progress("waiting for the router to adopt a retention")
    # This lease keeps the router from dropping the partition before the load runs.
    sql(url, "UPDATE archive_maintenance SET leased_until = now() + interval '1 hour', runner = 0")
    server.ctl("setting", "set", "modules.archive.retention_days", SPAN_DAYS - PARTITION_DAYS)
    wait_for_row(url, "SELECT 1 FROM archive_cutoffs WHERE domain = 'localhost'")
    # The changed setting has emptied the router's caches, which is not a cost of the expiry.
    server.chat()
    select_expired = f"SELECT 1 FROM log_entries WHERE id < {bound} AND NOT waiting LIMIT 1"
    if not sql(url, select_expired):
        sys.exit("The messages have expired before the measurement.")
    with ThreadPoolExecutor() as executor:
        chat = executor.submit(server.chat)
        server.wait_for_chat(chat, url)
        expiry = executor.submit(drop_expired_partition, url)
        reports = [chat.result()]
        while not expiry.done():
            reports.append(server.chat())
        seconds = expiry.result()
    if sql(url, select_expired):
        sys.exit("The expired messages are still stored.")
    return {name: max(report[name] for report in reports) for name in LATENCIES}, seconds


def wait_for_row(url: str, query: str) -> None:
    for _ in range(300):
        if sql(url, query):
            return
        time.sleep(1)
    sys.exit(f"No row after five minutes: {query}")


def compare(before: Figures, after: Figures) -> list[str]:
    return [f"{before[name]:.2f} → {after[name]:.2f} (×{after[name] / before[name]:.2f})" for name in before]


def measure(rows: int, options: Namespace) -> dict[str, Figures]:
    """Prints the effect of the expiry, and returns the cost of each operation."""
    with postgres(f"{SETTINGS}shared_buffers = {options.shared_buffers}") as url:
        bounds = fill(url, rows, options)
        with harness.serve(url, options, search_index=True) as server:
            wait_for_row(url, "SELECT 1 WHERE NOT EXISTS (SELECT FROM user_index WHERE change_id <> 0)")
            counters = Counters(url)
            costs = measure_reads(server, counters, options)
            costs["write"], usual = measure_writes(server, counters, options)
            expiring, seconds = measure_expiry(server, url, bounds[1])
    print(f"Delivery at {options.rate}/s, before and while a tenth of {rows:,} messages expires in {seconds:.1f} s:\n")
    harness.print_table(LATENCIES, [compare(usual, expiring)])
    return costs


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("small", type=int, nargs="?", default=2_000_000, help="archived messages (%(default)s)")
    parser.add_argument("large", type=int, nargs="?", default=20_000_000, help="archived messages (%(default)s)")
    parser.add_argument("--owners", type=int, default=10_000, help="accounts at both sizes (%(default)s)")
    parser.add_argument("--shared-buffers", default="2GB", help="PostgreSQL's cache (%(default)s)")
    harness.add_load_options(parser, rate=500)
    options = parser.parse_args()
    if not 2 * options.pairs <= options.owners <= min(options.small, options.large) / 10:
        parser.error("--owners must be at least twice --pairs, and at most a tenth of the messages")
    small, large = measure(options.small, options), measure(options.large, options)
    print(f"One operation with {options.small:,} and with {options.large:,} archived messages:\n")
    harness.print_table(["operation", *small["write"]], [[name, *compare(small[name], large[name])] for name in small])


if __name__ == "__main__":
    main()
