"""Starts, loads and measures the servers of the storage benchmarks."""

import json
import os
import re
import shlex
import sys
import time
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from secrets import token_hex
from statistics import median
from tempfile import TemporaryDirectory

from programs import LOADTEST, ROOT, VESTA, progress, run, sql

Figures = dict[str, float]
PEER = ROOT / "loadtest/peers/vesta"
SECRETS_KEY = token_hex()


def print_table(header: list[str], rows: Iterable[Iterable[object]]) -> None:
    """Prints a Markdown table."""
    for row in [header, ["---"] * len(header), *rows]:
        print("|", " | ".join(f"{cell:.2f}" if isinstance(cell, float) else str(cell) for cell in row), "|")
    print(flush=True)


def postmaster_pid(url: str) -> int:
    pid = int(sql(url, "SELECT pg_read_file('postmaster.pid')").split()[0])
    name = Path(f"/proc/{pid}/comm")
    if not name.exists() or name.read_text().strip() not in ("postgres", "postmaster"):
        sys.exit("Every PostgreSQL server must run on this machine, outside a container: /proc gives its CPU time.")
    return pid


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process, and of its running and ended children."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    ended_children = (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
    # The id of the process's CPU clock, as clock_getcpuclockid computes it. It includes threads that have ended.
    running = time.clock_gettime(~pid << 3 | 2)
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        # The child may have ended.
        with suppress(OSError):
            running += cpu_seconds(int(child))
    return running + ended_children


def database_command(url: str, *arguments: object) -> str:
    with TemporaryDirectory() as data:
        return run(VESTA, "database", *arguments, "--data", data, VESTA_STORAGE_URL=url)


def add_load_options(parser: ArgumentParser, rate: int) -> None:
    parser.add_argument("--rate", type=int, default=rate, help="messages or turns per second (%(default)s)")
    parser.add_argument("--pairs", type=int, default=200, help="pairs of chatting accounts (%(default)s)")
    parser.add_argument("--seconds", type=int, default=20, help="length of one run of chat (%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of which the median is reported (%(default)s)")


class Server:
    """A running `vesta serve`, with the accounts load0, load1 and so on."""

    def __init__(self, directory: Path, facts: str, options: Namespace) -> None:
        self.facts = dict(word.split("=", 1) for word in shlex.split(facts))
        self.data = directory / "data"
        self.accounts = directory / "accounts.tsv"
        self.options = options
        self.load("accounts", f"--count={2 * options.pairs}", f"--out={self.accounts}")

    def restart(self) -> None:
        facts = run(PEER, "restart", self.data.parent, VESTA_BINARY=str(VESTA))
        self.facts |= dict(word.split("=", 1) for word in shlex.split(facts))

    def load(self, *arguments: object) -> str:
        return run(LOADTEST, *arguments, "--server", self.facts["starttls"], "--security=clear")

    def ctl(self, *arguments: object) -> str:
        return run(VESTA, "ctl", "--data", self.data, "--json", "--yes", *arguments)

    def chat(self) -> Figures:
        """Sends messages at a fixed rate, and returns the load generator's report."""
        options = [f"--{name}={getattr(self.options, name)}" for name in ("rate", "pairs", "seconds")]
        report = json.loads(self.load("chat", "--acknowledge", f"--accounts={self.accounts}", *options))
        failures = {name: report[name] for name in ("lost", "refused", "unsent", "unacknowledged") if report[name]}
        if failures:
            sys.exit(f"The run is invalid: {failures}. Lower --rate if the machine is overloaded.")
        return report

    def wait_for_chat(self, chat: Future[Figures], url: str) -> None:
        """Waits until the future `chat` has logged in its clients and warmed up."""
        newest = "SELECT max(id) FROM log_entries WHERE owner = :owner"
        owner = sql(url, "SELECT number FROM logs WHERE account = 'load0@localhost'")
        before = sql(url, newest, owner=owner)
        while not chat.done() and sql(url, newest, owner=owner) == before:
            time.sleep(0.2)
        time.sleep(self.options.seconds / 5)

    def chat_cost(self, url: str, sample: Callable[[], Figures]) -> tuple[Figures, Figures]:
        """Returns the report of a chat, and the growth per message of the counters in `sample()`, without logins."""
        with ThreadPoolExecutor() as executor:
            chat = executor.submit(self.chat)
            self.wait_for_chat(chat, url)
            before, started = sample(), time.monotonic()
            time.sleep(self.options.seconds * 0.7)
            after, ended = sample(), time.monotonic()
            report = chat.result()
        if report["p50_ms"] > 500:
            sys.exit("The server falls behind, so the cost per message is unknown. Lower --rate.")
        return report, cost_per_event(before, after, (ended - started) * self.options.rate)


def cost_per_event(before: Figures, after: Figures, events: float) -> Figures:
    return {name: (after[name] - before[name]) / events for name in before}


def medians(rounds: list[Figures]) -> Figures:
    return {name: median(figures[name] for figures in rounds) for name in rounds[0]}


@contextmanager
def serve(url: str, options: Namespace, search_index: bool, flags: Iterable[str] = ()) -> Iterator[Server]:
    variables = {"VESTA_BINARY": str(VESTA), "STORAGE_URL": url, "SEARCH_INDEX": "1" if search_index else ""}
    with TemporaryDirectory() as directory:
        # A later server on the same database must decrypt the secrets that this one stores.
        Path(directory, "data").mkdir()
        Path(directory, "data/secrets.key").write_text(SECRETS_KEY)
        try:
            yield Server(Path(directory), run(PEER, "start", directory, "--archive", *flags, **variables), options)
        finally:
            run(PEER, "stop", directory)
            for log in Path(directory).glob("*.log"):
                for warning, count in Counter(re.findall("(?:WARN|ERROR) .*", log.read_text())).most_common(5):
                    progress(f"Vesta has logged {count} × {warning}")
