#!/usr/bin/env python3
"""Compares a day on a small and on a large site, each on three routers with 1 ms of delay to PostgreSQL.

While phones chat, an administrator opens every page, renames and erases, a tenth of the messages expire, and the routers
restart in turn. The temporary directory needs 15 kB per account. VESTA_BINARY and VESTA_LOADTEST_BINARY name the
programs; default: those of target/dist.
"""

import json
import subprocess
import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from deployment import Deployment, free_address, wait_until
from generate import PARTITION_DAYS, generate
from harness import Figures, print_table
from pages import console_pages
from programs import LOADTEST, postgres, progress, run, sql
from rows import ARCHIVE_DAYS, DAY_MS, Site, user


def milliseconds(action: Callable[[], object]) -> float:
    started = time.monotonic()
    action()
    return (time.monotonic() - started) * 1000


class Day:
    def __init__(self, deployment: Deployment, site: Site, data: Path, url: str, options: Namespace) -> None:
        self.deployment, self.site, self.url, self.options = deployment, site, url, options
        self.figures: Figures = {}
        self.phones = [f"--server={deployment.clients}", "--security=clear", "--mechanism=SCRAM-SHA-256"]
        self.phones += [f"--accounts={data}/accounts.tsv", f"--users={options.phones}", f"--contacts={site.contacts}"]

    def chat_during(self, phase: str, work: Callable[[], None]) -> None:
        """Records the worst latency and all losses of as many runs as the work lasts."""
        progress(phase)
        load = [f"--rate={self.options.rate}", f"--seconds={self.options.seconds}"]
        newest = f"SELECT count(*) FROM log_entries WHERE owner <= {self.options.phones}"
        before = sql(self.url, newest)

        def work_once_phones_chat() -> None:
            wait_until(lambda: sql(self.url, newest) != before, pause=1)
            work()

        with ThreadPoolExecutor() as executor:
            working, reports = executor.submit(work_once_phones_chat), []
            while not working.done():
                reports.append(json.loads(run(LOADTEST, "day", *self.phones, *load)))
            working.result()
        self.figures[f"{phase}: p99 of delivery, ms"] = max(it["message_p99_ms"] for it in reports)
        self.figures[f"{phase}: lost or refused"] = sum(it["lost"] + it["refused"] for it in reports)

    def administer(self) -> None:
        times = {it: milliseconds(partial(self.deployment.page, it)) for it in console_pages()}
        slowest = sorted(times, key=times.__getitem__, reverse=True)[:5]
        progress("slowest pages: " + ", ".join(f"{it} {times[it]:.0f} ms" for it in slowest))
        self.figures["slowest page, ms"] = times[slowest[0]]
        call, number = self.deployment.call, self.site.accounts - 100
        self.figures["rename, ms"] = milliseconds(lambda: call("user.rename", account=user(number), new_name=f"new{number}"))
        self.figures["erasure, ms"] = milliseconds(lambda: call("user.erase", account=user(number + 50)))

    def expire(self) -> None:
        days = ARCHIVE_DAYS - PARTITION_DAYS
        self.deployment.call("setting.set", key="modules.archive.retention_days", value=str(days))
        expired = f"SELECT 1 FROM log_entries WHERE id < {self.site.now - days * DAY_MS << 20} AND NOT waiting LIMIT 1"
        wait_until(lambda: not sql(self.url, expired), seconds=1800, pause=2)

    def restart_routers(self) -> None:
        for router in self.deployment.routers:
            router.stop()
            self.deployment.start([router])
            self.deployment.wait_until_balanced()


def measure(site: Site, shards: int, options: Namespace) -> Figures:
    with ExitStack() as stack:
        data = Path(stack.enter_context(TemporaryDirectory()))
        url = stack.enter_context(postgres(f"shared_buffers = {options.shared_buffers}\nmax_wal_size = 4GB"))
        generate(site, data, url)
        ports = [free_address().split(":")[1], str(urlsplit(url).port)]
        delay = stack.enter_context(subprocess.Popen([sys.executable, Path(__file__).with_name("delay.py"), *ports]))
        stack.callback(delay.kill)
        progress("starting")
        deployment = stack.enter_context(Deployment(data, url.replace(ports[1], ports[0]), shards))
        progress("indexing")
        deployment.catch_up()
        sql(url, "VACUUM ANALYZE;\nCHECKPOINT")
        day = Day(deployment, site, data, url, options)
        run(LOADTEST, "populate", *day.phones)
        day.chat_during("chat alone", lambda: None)
        day.chat_during("administration", day.administer)
        day.chat_during("expiry", day.expire)
        day.chat_during("restarts", day.restart_routers)
        return day.figures


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("small", type=int, nargs="?", default=2_000, help="accounts (%(default)s)")
    parser.add_argument("large", type=int, nargs="?", default=1_000_000, help="accounts (%(default)s)")
    parser.add_argument("--shards", type=int, nargs=2, default=[16, 1024], help="of both sites (%(default)s)")
    parser.add_argument("--phones", type=int, default=600, help="online at both sizes (%(default)s)")
    parser.add_argument("--rate", type=int, default=50, help="conversation turns per second (%(default)s)")
    parser.add_argument("--seconds", type=int, default=60, help="length of one run of chat (%(default)s)")
    parser.add_argument("--shared-buffers", default="4GB", help="PostgreSQL's cache (%(default)s)")
    options = parser.parse_args()
    sizes = (options.small, options.large)
    if min(sizes) < options.phones + 200:
        parser.error("a site needs 200 accounts more than --phones")
    small, large = (measure(Site.of(size), shards, options) for size, shards in zip(sizes, options.shards, strict=True))
    rows = ([it, small[it], large[it], large[it] / small[it] if small[it] else ""] for it in small)
    print_table(["", *(f"{it:,} accounts" for it in sizes), "ratio"], rows)
    if any(value for site in (small, large) for name, value in site.items() if "lost" in name):
        sys.exit("Messages were lost or refused.")


if __name__ == "__main__":
    main()
