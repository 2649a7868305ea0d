#!/usr/bin/env python3
"""Measures how fast one process on PostgreSQL deletes expired files, and expired messages row by row.

Prints a Markdown table. VESTA_BINARY names the program; default: that of target/dist.
"""

import time
from argparse import ArgumentParser
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from deployment import Deployment
from generate import generate
from harness import print_table
from programs import postgres, sql
from rows import Site

EXPIRE_FILES = """
UPDATE account_data SET value = convert_to(regexp_replace(convert_from(value, 'UTF8'), ' until=''\\d+''', ' until=''1'''), 'UTF8')
WHERE key LIKE 'file:%'
"""


def deletion_rate(deployment: Deployment, job: str, count: Callable[[], int]) -> float:
    """Runs the job, and returns how many of the counted objects it has deleted per second."""
    before = count()
    started = time.monotonic()
    deployment.run_job(job)
    seconds = time.monotonic() - started
    return (before - count()) / seconds


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=10_000, help="each in a folder of its own (10000)")
    parser.add_argument("--messages", type=int, default=500_000, help="(500000)")
    arguments = parser.parse_args()
    site = replace(Site.of(arguments.files), files=arguments.files, messages=arguments.messages)
    with TemporaryDirectory() as directory, postgres("") as url:
        data = Path(directory)

        def count_files() -> int:
            return sum(it.is_file() for it in (data / "files").rglob("*"))

        def count_messages() -> int:
            return int(sql(url, "SELECT count(*) FROM log_entries"))

        generate(site, data, url)
        sql(url, EXPIRE_FILES)
        with Deployment(data, url, settings="storage.exact_retention = true\n") as deployment:
            files = deletion_rate(deployment, "file-scan", count_files)
            deployment.call("setting.set", key="modules.archive.retention_days", value="1")
            messages = deletion_rate(deployment, "retention", count_messages)
    print_table(["deleted", "per second"], [["files", files], ["messages", messages]])


if __name__ == "__main__":
    main()
