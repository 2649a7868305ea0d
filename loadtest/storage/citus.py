#!/usr/bin/env python3
"""Measures the CPU time per chat message of a Citus coordinator and each worker, beside plain PostgreSQL.

All servers must run on this machine, and the URL must name a superuser. Each run creates and drops a database of its
own on the coordinator and on as many of its workers as it needs. A message is archived for sender and recipient.
VESTA_BINARY and VESTA_LOADTEST_BINARY name the programs; default: those of target/dist.
"""

import os
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from urllib.parse import urlsplit

import harness
from harness import Figures, sql

DATABASE = f"vesta_benchmark_{os.getpid()}"


def worker_urls(coordinator: str) -> list[str]:
    parts = urlsplit(coordinator)
    credentials, at, _ = parts.netloc.rpartition("@")
    addresses = sql(
        coordinator,
        "SELECT nodename || ':' || nodeport FROM pg_dist_node "
        "WHERE groupid <> 0 AND isactive AND noderole = 'primary' ORDER BY nodeid",
    )
    return [parts._replace(netloc=credentials + at + address).geturl() for address in addresses.split()]


@contextmanager
def scratch_database(server: str) -> Iterator[str]:
    sql(server, f"CREATE DATABASE {DATABASE} ENCODING 'UTF8' TEMPLATE template0")
    try:
        yield urlsplit(server)._replace(path=f"/{DATABASE}").geturl()
    finally:
        sql(server, f"DROP DATABASE {DATABASE} WITH (FORCE)")


def distribute(coordinator: str, workers: list[str], shards: int | None) -> None:
    for node in [coordinator, *workers]:
        sql(node, "CREATE EXTENSION citus")
        function = "citus_set_coordinator_host" if node == coordinator else "citus_add_node"
        address = urlsplit(node)
        sql(coordinator, f"SELECT {function}(:'host', :port)", host=address.hostname, port=address.port or 5432)
    harness.database_command(coordinator, "distribute", "--block-writes", *([f"--shards={shards}"] if shards else []))


def measure(workers: list[str], options: Namespace) -> dict[str, object]:
    """Returns the table's row for these workers, or for plain PostgreSQL without any."""
    harness.progress(f"measuring with {len(workers)} workers")
    pids = {node: harness.postmaster_pid(node) for node in [options.url, *workers]}

    def cpu_microseconds() -> Figures:
        return {name: harness.cpu_seconds(pid) * 1e6 for name, pid in pids.items()}

    with ExitStack() as stack:
        databases = [stack.enter_context(scratch_database(worker)) for worker in workers]
        url = stack.enter_context(scratch_database(options.url))
        if workers:
            distribute(url, databases, options.shards)
        server = stack.enter_context(harness.serve(url, options, options.search_index))
        pids["vesta"] = int(server.facts["pids"])
        rounds = [server.chat_cost(url, cpu_microseconds) for _ in range(options.rounds)]
    figures = harness.medians([cpu | {"p99": report["p99_ms"]} for report, cpu in rounds])
    return {
        "workers": len(workers) or "plain PostgreSQL",
        "coordinator, µs": round(figures[options.url]),
        "each worker, µs": ", ".join(f"{figures[worker]:.0f}" for worker in workers),
        "all database nodes, µs": round(sum(figures[node] for node in [options.url, *workers])),
        "Vesta, µs": round(figures["vesta"]),
        "delivery p99, ms": figures["p99"],
    }


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("url", help="the coordinator's URL")
    parser.add_argument("workers", type=int, nargs="*", default=[1, 2, 4], help="numbers of workers (1 2 4)")
    parser.add_argument("--shards", type=int, help="Citus shards (the default of `vesta database distribute`)")
    parser.add_argument("--search-index", action="store_true", help="also write the full-text index")
    harness.add_load_options(parser, rate=2000)
    options = parser.parse_args()
    if not sql(options.url, "SELECT to_regclass('pg_dist_node')"):
        sys.exit("This database lacks the extension citus. Give the URL of a Citus coordinator.")
    workers = worker_urls(options.url)
    if len(workers) < max(options.workers):
        sys.exit(f"The coordinator has {len(workers)} workers. Add some with citus_add_node, or ask for fewer.")
    rows = [measure(workers[:count], options) for count in [0, *options.workers]]
    print(f"CPU time per message at {options.rate} messages per second, with fsync {sql(options.url, 'SHOW fsync')}:\n")
    harness.print_table(list(rows[0]), [row.values() for row in rows])


if __name__ == "__main__":
    main()
