#!/usr/bin/env python3
"""Compares a morning on a large site with one on a tenth of it. Every account's phone logs in to a cluster.

Prints a Markdown table, and the load generator's reports to standard error. THREADS sets each node's worker threads.
VESTA_BINARY and VESTA_LOADTEST_BINARY name the programs; default: those of target/dist.
"""

import json
import math
import os
import re
import resource
import shlex
import signal
import sqlite3
import subprocess
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from deployment import wait_until
from generate import generate
from harness import Figures, cpu_seconds, postmaster_pid, print_table
from programs import LOADTEST, ROOT, VESTA, postgres, progress, run, sql, vesta
from rows import HOST, Rows, Site, user

ROUTERS = 3
RESERVED_FILES = 1000
BYSTANDERS_PER_GENERATOR = 8
REPORTED = {
    "logins_per_second": "logins per second",
    "p50_ms": "p50 of a login, ms",
    "p99_ms": "p99 of a login, ms",
    "message_p50_ms": "bystanders: p50 of delivery, ms",
    "message_p99_ms": "bystanders: p99 of delivery, ms",
    "login_retries": "retried logins",
    "lost": "lost",
    "refused": "refused",
}


class PhoneSite(Site):
    """A site whose users each have a copy of the personal nodes that `export-phones` writes."""

    def tables(self, has_search_index: bool) -> Iterator[tuple[str, Rows]]:
        # Every account must be able to log in.
        yield from (it for it in super().tables(has_search_index) if not it[0].startswith("account_locks "))
        with TemporaryDirectory() as data:
            export = f"{data}/phone.xml"
            run(LOADTEST, "export-phones", "--users=1", "--contacts=0", f"--out={export}", f"--accounts={data}/tsv")
            vesta("import", "xep0227", export, "--data", data)
            with closing(sqlite3.connect(f"{data}/vesta.db")) as database:
                for table, keys in (("account_data", "key"), ("collection_items", "collection, key, place")):
                    rows = database.execute(f"SELECT {keys}, value FROM {table}").fetchall()
                    yield f"{table} (account, {keys}, value)", self.copies(rows)

    def copies(self, rows: list[Any]) -> Rows:
        for account in map(user, range(self.accounts)):
            for *keys, value in rows:
                yield account, *keys, value.replace(f"phone0@{HOST}".encode(), account.encode())


def catch_up(router: Path) -> None:
    """Lets the jobs index the generated data."""
    cluster = partial(vesta, "ctl", "--data", router, "--json", "--yes", "cluster")
    for name in sorted({it["name"] for it in json.loads(cluster("jobs"))["items"]}):
        cluster("run-job", name)
    wait_until(lambda: not any(it["running"] for it in json.loads(cluster("jobs"))["items"]), seconds=7200, pause=1)


def memory_kib(pids: Iterable[int]) -> int:
    """Resident anonymous memory, with that of child processes. Unlike PSS, it is cheap enough to poll."""
    total = 0
    for pid in pids:
        # A child may have ended.
        with suppress(OSError):
            total += sum(map(int, re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())))
            total += memory_kib(map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
    return total


def morning(arguments: list[str], tiers: dict[str, list[int]], phones: int) -> Figures:
    """The generator reports only the sum of the tiers. This splits it by the last sample while all were connected."""

    def sample() -> Figures:
        return {name: sum(map(cpu_seconds, pids)) for name, pids in tiers.items()}

    idle = {name: memory_kib(pids) for name, pids in tiers.items()}
    before = sample()
    command = [str(LOADTEST), "morning", *arguments, f"--bystanders={BYSTANDERS_PER_GENERATOR}", "--no-logout"]
    command += [f"--pid={pid}" for pids in tiers.values() for pid in pids]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as generator:
        latest = previous = before, idle
        while True:
            try:
                line, _ = generator.communicate(timeout=0.5)
                break
            except subprocess.TimeoutExpired:
                previous, latest = latest, (sample(), {name: memory_kib(pids) for name, pids in tiers.items()})
    if generator.returncode != 0:
        sys.exit("The morning has failed.")
    print(line, end="", file=sys.stderr)
    # The latest sample may include the disconnections.
    report, (after, memory) = json.loads(line), previous
    total, used = report["server_cpu_seconds_per_100_000"] / 100, {it: after[it] - before[it] for it in tiers}
    figures = {"CPU per login, ms": total}
    figures |= {f"{it}: CPU per login, ms": total * used[it] / sum(used.values()) for it in tiers}
    figures |= {f"{it}: memory per phone, KiB": (memory[it] - idle[it]) / phones for it in tiers}
    figures |= {f"{it}: memory before, MiB": idle[it] / 1024 for it in tiers}
    return figures | {title: report[field] for field, title in REPORTED.items()}


def measure(phones: int, managers: int, options: Namespace) -> Figures:
    with ExitStack() as stack:
        data = Path(stack.enter_context(TemporaryDirectory()))
        url = stack.enter_context(postgres(f"shared_buffers = {options.shared_buffers}\nmax_wal_size = 4GB"))

        def peer(action: str, *words: object) -> dict[str, list[str]]:
            facts = run(ROOT / "loadtest/peers/vesta", action, data, *words, VESTA_BINARY=str(VESTA), STORAGE_URL=url)
            return {name: value.split(",") for name, value in (it.split("=", 1) for it in shlex.split(facts))}

        # Shared groups would add contacts.
        generate(replace(PhoneSite.of(phones), contacts=options.contacts, groups=0), data, url, has_search_index=False)
        stack.callback(peer, "stop")
        arguments = [f"--server={it}" for it in peer("start", "--archive", "--cluster", managers)["starttls"]]
        arguments += ["--security=clear", "--mechanism=SCRAM-SHA-256", f"--accounts={data}/accounts.tsv"]
        arguments += [f"--users={phones}", f"--contacts={options.contacts}"]
        arguments += [f"--processes={managers}", f"--at-once={options.at_once}"]
        progress("creating rooms")
        run(LOADTEST, "populate", "--rooms-only", *arguments)
        progress("indexing")
        catch_up(data / "router-0")
        sql(url, "VACUUM ANALYZE;\nCHECKPOINT")
        progress("restarting with empty caches")
        pids = [int(it) for it in peer("restart")["pids"]]
        progress(f"logging in {phones:,} phones at {managers} managers")
        tiers = {"managers": pids[ROUTERS:], "routers": pids[:ROUTERS], "PostgreSQL": [postmaster_pid(url)]}
        figures = morning(arguments, tiers, phones)
        # Draining would only take time.
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        return figures


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("phones", type=int, help="of the large site; at least 1,000")
    parser.add_argument("--contacts", type=int, default=50, help="per phone (%(default)s)")
    parser.add_argument("--at-once", type=int, default=20, help="concurrent logins per manager (%(default)s)")
    parser.add_argument("--shared-buffers", default="2GB", help="PostgreSQL's cache (%(default)s)")
    options = parser.parse_args()
    sizes = (options.phones // 10, options.phones)
    if sizes[0] < max(100, options.contacts + 1):
        parser.error("a tenth of the phones must be at least 100, and more than --contacts")
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files < 2 * RESERVED_FILES:
        parser.error(f"raise the hard limit on open files to at least {2 * RESERVED_FILES}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    managers = max(4, math.ceil(options.phones / (files - RESERVED_FILES)))
    small, large = (measure(size, managers, options) for size in sizes)
    rows = ([it, small[it], large[it], large[it] / small[it] if small[it] else ""] for it in small)
    print_table(["", *(f"{it:,} phones" for it in sizes), "ratio"], rows)
    if any(it["lost"] or it["refused"] for it in (small, large)):
        sys.exit("Stanzas were lost or refused.")


if __name__ == "__main__":
    main()
