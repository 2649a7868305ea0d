#!/usr/bin/env python3
"""Measures what a cluster spends on idle domains, and on adding one.

Prints a Markdown table. VESTA_BINARY names the program; default: that of target/dist.
"""

import time
from argparse import ArgumentParser
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from deployment import Deployment
from generate import add_domains, generate
from harness import Figures, cpu_seconds, print_table
from programs import postgres, progress
from rows import PASSWORD, Site

SHARDS = 256
IDLE_SECONDS = 20
ADDITIONS = 5
# Until every node has applied a change.
SETTLE_SECONDS = 3


def total_cpu_seconds(deployment: Deployment) -> float:
    return sum(cpu_seconds(it.process.pid) for it in deployment.nodes if it.process)


def add_domain(deployment: Deployment, name: str) -> tuple[float, float]:
    """Returns the command's seconds, and the CPU seconds of all nodes until they have settled."""
    cpu_before = total_cpu_seconds(deployment)
    started = time.monotonic()
    deployment.call("domain.add", name=name)
    seconds = time.monotonic() - started
    deployment.call("user.add", account=f"first@{name}", password=PASSWORD)
    time.sleep(SETTLE_SECONDS)
    return seconds, total_cpu_seconds(deployment) - cpu_before


def measure(domains: int) -> Figures:
    progress(f"starting with {domains:,} domains")
    with TemporaryDirectory() as directory, postgres("") as url:
        generate(Site.of(100), Path(directory), url)
        add_domains(url, domains)
        with Deployment(Path(directory), url, SHARDS) as deployment:
            deployment.catch_up()
            cpu_before = total_cpu_seconds(deployment)
            time.sleep(IDLE_SECONDS)
            idle_cores = (total_cpu_seconds(deployment) - cpu_before) / IDLE_SECONDS
            additions = [add_domain(deployment, f"added{number}.invalid") for number in range(ADDITIONS)]
    return {
        "idle, % of a core": 100 * idle_cores,
        "adding a domain, s": median(seconds for seconds, _ in additions),
        "its CPU on all four nodes, s": median(cpu for _, cpu in additions) - idle_cores * SETTLE_SECONDS,
    }


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("domains", type=int, nargs="*", default=[50, 5000], help="numbers of domains (50 5000)")
    counts = parser.parse_args().domains
    columns = [measure(count) for count in counts]
    rows = [[name, *(column[name] for column in columns)] for name in columns[0]]
    print_table(["domains", *(f"{count:,}" for count in counts)], rows)


if __name__ == "__main__":
    main()
