#!/usr/bin/env python3
"""Puts all sessions into one shard. Measures delivery during that shard's snapshots, and its failover.

Prints a Markdown table. VESTA_BINARY names the program; default: that of target/dist.
"""

import asyncio
import math
import multiprocessing
import os
import random
import re
import resource
import shlex
import signal
import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from multiprocessing.sharedctypes import Synchronized
from pathlib import Path
from statistics import quantiles
from tempfile import TemporaryDirectory

from deployment import HTTP, wait_until
from generate import generate
from harness import PEER, Figures, print_table
from programs import VESTA, postgres, progress, run
from rows import Rows, Site, user
from sessions import Session

ROUTERS = 3
RESERVED_FILES = 1000
LOGINS_AT_ONCE = 20
PAIRS = 100
MESSAGE_INTERVAL = 0.5
# Short visits with a long status make the Raft log grow, until a snapshot is due.
VISITORS = 200
VISITS_PER_SECOND = 50
VISITOR_STATUS = "x" * 15_000
# A router counts a snapshot when it is durable. These seconds before that include its capture and its encoding.
SNAPSHOT_WINDOW = 2.0
POLL_INTERVAL = 0.5


class UnlockedSite(Site):
    def tables(self, has_search_index: bool) -> Iterator[tuple[str, Rows]]:
        yield from (it for it in super().tables(has_search_index) if not it[0].startswith("account_locks "))


@dataclass
class Deliveries:
    """When each message was sent, and how long it took, by its recipient."""

    by_recipient: dict[int, list[tuple[float, float]]] = field(default_factory=dict)
    sent_count: int = 0

    def all(self) -> list[tuple[float, float]]:
        return [it for messages in self.by_recipient.values() for it in messages]


def hold_sessions(server: str, numbers: range, online_count: Synchronized[int]) -> None:
    """Keeps sessions online until the process is killed."""

    async def hold(number: int, admission: asyncio.Semaphore) -> None:
        async with admission:
            session = await Session.log_in(server, number)
        with online_count.get_lock():
            online_count.value += 1
        async for _ in session.incoming():
            pass
        with online_count.get_lock():
            online_count.value -= 1

    async def hold_all() -> None:
        admission = asyncio.Semaphore(LOGINS_AT_ONCE)
        await asyncio.gather(*(hold(number, admission) for number in numbers))

    asyncio.run(hold_all())


def visit_repeatedly(server: str, numbers: range) -> None:
    """Logs the same few accounts in and out until the process is killed."""

    async def visit(number: int) -> None:
        interval = len(numbers) / VISITS_PER_SECOND
        await asyncio.sleep(random.uniform(0, interval))
        while True:
            session = await Session.log_in(server, number, VISITOR_STATUS)
            await asyncio.sleep(interval)
            session.close()

    async def visit_all() -> None:
        await asyncio.gather(*map(visit, numbers))

    asyncio.run(visit_all())


def metric(address: str, name: str) -> float:
    with HTTP.open(f"http://{address}/metrics") as response:
        return sum(map(float, re.findall(rf"^{name} (\S+)$", response.read().decode(), re.MULTILINE)))


async def send_messages(sender: Session, recipient: int, deliveries: Deliveries) -> None:
    await asyncio.sleep(random.uniform(0, MESSAGE_INTERVAL))
    while True:
        sender.send(f"<message type='chat' to='{user(recipient)}'><body>{time.monotonic()}</body></message>")
        deliveries.sent_count += 1
        await asyncio.sleep(MESSAGE_INTERVAL)


async def receive_messages(session: Session, received: list[tuple[float, float]]) -> None:
    async for text in session.incoming():
        for sent_at in map(float, re.findall(r"<body>([\d.]+)</body>", text)):
            received.append((sent_at, time.monotonic() - sent_at))


async def await_snapshots(router: str, count: int) -> list[float]:
    """Returns the times at which the router has finished its next snapshots."""
    times: list[float] = []
    total = await asyncio.to_thread(metric, router, "vesta_raft_snapshot_bytes_total")
    while len(times) < count:
        await asyncio.sleep(POLL_INTERVAL)
        previous = total
        total = await asyncio.to_thread(metric, router, "vesta_raft_snapshot_bytes_total")
        if total > previous:
            times.append(time.monotonic())
            progress(f"a snapshot of {(total - previous) / 1e6:.1f} MB")
    await asyncio.sleep(SNAPSHOT_WINDOW)
    return times


def compare_latencies(deliveries: Deliveries, snapshot_times: list[float]) -> Figures:
    during: list[float] = []
    usual: list[float] = []
    for sent_at, latency in deliveries.all():
        is_during = any(end - SNAPSHOT_WINDOW <= sent_at <= end for end in snapshot_times)
        (during if is_during else usual).append(1000 * latency)
    usual_p99 = quantiles(usual, n=100)[-1]
    during_p99 = quantiles(during, n=100)[-1]
    return {
        "p99 of delivery, ms": usual_p99,
        "the same during snapshots, ms": during_p99,
        "ratio": during_p99 / usual_p99,
        "longest delivery during snapshots, ms": max(during),
    }


async def fail_over(leader_pid: int, deliveries: Deliveries) -> float:
    """Kills the leader. Returns the seconds until every recipient has a message that was sent afterwards."""
    killed_at = time.monotonic()
    os.kill(leader_pid, signal.SIGKILL)

    def first_arrival(messages: list[tuple[float, float]]) -> float:
        return min((sent_at + latency for sent_at, latency in messages if sent_at > killed_at), default=math.inf)

    async with asyncio.timeout(120):
        while (last_arrival := max(map(first_arrival, deliveries.by_recipient.values()))) == math.inf:
            await asyncio.sleep(POLL_INTERVAL)
    return last_arrival - killed_at


async def measure_chat(facts: dict[str, list[str]], options: Namespace, visitors: multiprocessing.Process) -> Figures:
    servers = facts["starttls"]
    leader = next(it for it in range(ROUTERS) if metric(facts["metrics"][it], "vesta_router_led_shards"))
    deliveries = Deliveries()
    receiving = []
    sending = []
    for pair in range(PAIRS):
        first = options.sessions + VISITORS + 2 * pair
        sender = await Session.log_in(servers[pair % len(servers)], first)
        recipient = await Session.log_in(servers[(pair + 1) % len(servers)], first + 1)
        received = deliveries.by_recipient.setdefault(first + 1, [])
        receiving += [asyncio.create_task(receive_messages(it, received)) for it in (sender, recipient)]
        sending.append(send_messages(sender, first + 1, deliveries))
    senders = [asyncio.create_task(it) for it in sending]

    visitors.start()
    times_by_router = await asyncio.gather(*(await_snapshots(it, options.snapshots) for it in facts["metrics"][:ROUTERS]))
    figures = compare_latencies(deliveries, [it for times in times_by_router for it in times])
    visitors.kill()
    progress("killing the leader")
    figures["failover, s"] = await fail_over(int(facts["pids"][leader]), deliveries)
    for task in senders:
        task.cancel()
    await asyncio.sleep(10)
    for task in receiving:
        task.cancel()
    return figures | {"lost messages": deliveries.sent_count - len(deliveries.all())}


def measure(managers: int, options: Namespace) -> Figures:
    with ExitStack() as stack:
        data = Path(stack.enter_context(TemporaryDirectory()))
        url = stack.enter_context(postgres(""))
        variables = {"VESTA_BINARY": str(VESTA), "STORAGE_URL": url, "SHARDS": "1"}
        accounts = options.sessions + VISITORS + 2 * PAIRS
        site = UnlockedSite(accounts, rooms=10, groups=0, nodes=1, files=1, messages=100, contacts=0)
        generate(site, data, url, has_search_index=False)
        stack.callback(run, PEER, "stop", data, **variables)
        words = shlex.split(run(PEER, "start", data, "--cluster", managers, **variables))
        facts = {name: value.split(",") for name, value in (it.split("=", 1) for it in words)}

        progress(f"logging in {options.sessions:,} sessions at {managers} managers")
        online_count = multiprocessing.Value("i", 0)
        for index, server in enumerate(facts["starttls"]):
            numbers = range(index, options.sessions, managers)
            holder = multiprocessing.Process(target=hold_sessions, args=(server, numbers, online_count))
            holder.start()
            stack.callback(holder.kill)
        wait_until(lambda: online_count.value == options.sessions, seconds=3600, pause=1)

        numbers = range(options.sessions, options.sessions + VISITORS)
        visitors = multiprocessing.Process(target=visit_repeatedly, args=(facts["starttls"][0], numbers), daemon=True)
        figures = asyncio.run(measure_chat(facts, options, visitors))
        return figures | {"lost sessions": options.sessions - online_count.value}


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("sessions", type=int, help="in the shard, such as 40000")
    parser.add_argument("--snapshots", type=int, default=3, help="to wait for (%(default)s)")
    options = parser.parse_args()
    # A forked child would inherit the running event loop.
    multiprocessing.set_start_method("spawn")
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files < 2 * RESERVED_FILES:
        parser.error(f"raise the hard limit on open files to at least {2 * RESERVED_FILES}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    figures = measure(max(2, math.ceil(options.sessions / (files - RESERVED_FILES))), options)
    print_table(["", f"{options.sessions:,} sessions"], figures.items())
    if figures["lost messages"] or figures["lost sessions"]:
        sys.exit("Messages or sessions were lost.")


if __name__ == "__main__":
    main()
