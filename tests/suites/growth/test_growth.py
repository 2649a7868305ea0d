"""No operation may cost more than twice as much on a deployment of ten times the size, in any dimension."""

import asyncio
import re
import sqlite3
import time
from contextlib import ExitStack, closing
from unittest.mock import MagicMock

import clients
import commands
import pytest
from deployment import Deployment, wait_until
from exceptions import BUDGETS, MAY_GROW, POLLERS, UNMEASURED
from generate import generate
from meter import growing, rising
from pages import console_pages
from programs import ROOT, sql
from rows import DAY_MS, HOST, PASSWORD, Site, user
from sizes import CLUSTER, RETENTION, ROOM_OF_ALL, Size, start

# The first account of each round. A statement's first run on a connection also reads the catalog, so a count can be too high once.
ROUNDS = (400, 800, 1200)
# Metrics name at most this many domains.
LABELLED_DOMAINS_MAX = 100
SETTING_ROWS_MAX = 50_000
# By how much each level may differ between two deployments of one size.
LEVEL_NOISE = {
    "memory": 16 << 20,
    "tasks": 30,
    "descriptors": 15,
    "series": 20,
    "domains in series": LABELLED_DOMAINS_MAX,
}


@pytest.fixture(autouse=True)
def loop():
    with asyncio.Runner():
        yield


def postpone_jobs(deployment):
    for name in deployment.jobs():
        deployment.call("cluster.postpone-job", name=name, minutes=600)


def measure_round(meter, n):
    deployment = meter.deployment
    if n in meter.rounds:
        return
    meter.rounds.add(n)

    def call(label, /, **fields):
        command = label.split()[0]
        # A release, which shows that this test can fail, lacks the newest commands.
        if command not in deployment.routes:
            return None
        with meter(label):
            return deployment.call(command, **fields)

    deployment.wait_until_balanced()
    postpone_jobs(deployment)
    deployment.log_in_to_console()
    online = [clients.log_in(deployment, user(n + 150))]
    meter.calibrate()
    for path in console_pages():
        with meter(f"page {path}"):
            deployment.page(path)
    for run in commands.BEFORE_CLIENTS:
        run(call, n)
    with meter("poll for invalidated caches"):
        time.sleep(1.5)
    online += clients.run(deployment, meter, n + 100)
    measure_day(meter)
    for run in commands.AFTER_CLIENTS:
        run(call, n)
    with meter("client: login after clearing the caches"):
        online.append(clients.log_in(deployment, user(n + 160)))
    measure_restart(meter, n)


def measure_day(meter):
    """Lets a day pass, so that every job finds a day's work."""
    with meter("a day passes"):
        meter.clock.advance()
        time.sleep(3)
    for name in meter.deployment.jobs():
        with meter(f"job {name}"):
            meter.deployment.run_job(name)


def measure_restart(meter, n):
    deployment, router = meter.deployment, meter.deployment.routers[-1]
    router.stop(gracefully=False)
    if len(deployment.routers) > 1:
        with meter("takeover"):
            wait_until(
                lambda: all(
                    it["leader"] not in (None, router.data.name) for it in deployment.call("cluster.shards")["items"]
                ),
                pause=1,
            )
            for number in range(n + 170, n + 180):
                clients.log_in(deployment, user(number)).client.abort()
    deployment.start([router])
    time.sleep(2)
    # The first pass skips the shards that have no leader yet, so without a second one its cost would depend on a race.
    deployment.run_job("retention")
    # A process that is starting does not poll yet, so nothing is subtracted.
    meter.record("start", meter.read_counts())
    meter.take()
    with meter("client: first login after a start"):
        client = clients.log_in(deployment, user(n + 190))
    with meter("client: first entry into a room of all accounts"):
        assert client.join(f"{ROOM_OF_ALL}/{n}")[-1].get("type") == "groupchat"
        client.client.abort()
    with meter("client: first login of a large group's member"):
        clients.log_in(deployment, user(n + 203)).client.abort()


def measure_beside_old_rooms(meter):
    """Lists every room as having anonymous messages of an earlier release, which only older accounts may pay for."""
    sql(meter.url, "INSERT INTO message_holders SELECT number, 0, 0, number FROM logs WHERE account LIKE '%@rooms.%'")
    for n in ROUNDS:
        meter.deployment.call("user.add", account=f"late{n}@{HOST}", password=PASSWORD)
        meter.take()
        with meter("user.rename beside old rooms"):
            meter.deployment.call("user.rename", account=f"late{n}@{HOST}", new_name=f"later{n}")
        with meter("user.erase beside old rooms"):
            meter.deployment.call("user.erase", account=f"later{n}@{HOST}")


def measure_expiry(meter):
    """On SQLite, expiry deletes row by row, and ten times as many rows are due."""
    postpone_jobs(meter.deployment)
    meter.deployment.call("setting.set", key=RETENTION, value="107")
    meter.take()
    with meter("drop a partition"):
        time.sleep(2)
        for name in ("retention", "partitions", "retention"):
            meter.deployment.run_job(name)
    cutoff = int(time.time() * 1000) - 109 * DAY_MS << 20
    assert not sql(meter.url, f"SELECT 1 FROM log_entries WHERE id < {cutoff} AND NOT waiting LIMIT 1")


def faults(small, large, dimension, added):
    """What grows without a listed reason, when the large deployment has `added` more in this dimension."""
    may_grow = MAY_GROW[dimension]
    allowances = {unit: noise + added * BUDGETS[dimension].get(unit, 0) for unit, noise in LEVEL_NOISE.items()}
    found = growing(small, large) | rising(small, large, allowances)
    return [f"{name}: {cost}" for name, cost in found.items() if name not in may_grow]


def measure_until_nothing_grows(small, large, dimension, added):
    for n in ROUNDS:
        measure_round(small, n)
        measure_round(large, n)
        if not faults(small, large, dimension, added):
            return


@pytest.mark.growth
@pytest.mark.parametrize("kind", ["sqlite", "postgres", "cluster"])
def test_cost_does_not_follow_stored_data(tmp_path, kind):
    size = Size(shards=CLUSTER.shards if kind == "cluster" else 0)
    added = 9 * size.accounts
    with ExitStack() as stack:
        small = start(stack, tmp_path / "small", size, on_postgres=kind != "sqlite")
        large = start(stack, tmp_path / "large", size.tenfold("accounts"), on_postgres=kind != "sqlite")
        measure_until_nothing_grows(small, large, "accounts", added)
        for meter in (it for it in (small, large) if it.url):
            measure_expiry(meter)
            measure_beside_old_rooms(meter)
    found = faults(small, large, "accounts", added)
    assert not found, "\n".join(found)


@pytest.fixture(scope="module")
def small_cluster(tmp_path_factory):
    with ExitStack() as stack:
        yield start(stack, tmp_path_factory.mktemp("small"), CLUSTER)


@pytest.mark.growth
@pytest.mark.parametrize("dimension", ["domains", "sessions", "sleeping_phones", "shards"])
def test_cost_does_not_follow(tmp_path, small_cluster, dimension):
    added = 9 * getattr(CLUSTER, dimension)
    with ExitStack() as stack:
        large = start(stack, tmp_path / "large", CLUSTER.tenfold(dimension))
        measure_until_nothing_grows(small_cluster, large, dimension, added)
    found = faults(small_cluster, large, dimension, added)
    assert not found, "\n".join(found)


def test_every_command_is_measured_or_listed(tmp_path):
    call = MagicMock()
    for run in commands.BEFORE_CLIENTS + commands.AFTER_CLIENTS:
        run(call, 0)
    measured = {it.args[0].split()[0] for it in call.call_args_list}
    generate(Site.of(100), tmp_path / "site", None)
    with Deployment(tmp_path / "site", None) as deployment:
        assert deployment.routes.keys() - UNMEASURED.keys() == measured
        assert UNMEASURED.keys() <= deployment.routes.keys()


def test_every_periodic_reader_is_a_job_or_listed():
    """Jobs are measured without being listed."""

    def is_poller(text):
        has_timer = re.search(r"(sleep|interval)\([\w:]*INTERVAL", text) and "Schedule" not in text
        return has_timer and re.search(r"\bstore\s*\.|impl SqlStore", text)

    sources = (it for it in ROOT.glob("src/*/src/**/*.rs") if "tests" not in str(it.relative_to(ROOT)))
    found = {it for it in sources if is_poller(it.read_text().partition("#[cfg(test)]")[0])}
    assert found == {ROOT / f"src/{folder}/{name}.rs" for folder, names in POLLERS.items() for name in names.split()}


def test_stored_settings_are_limited(tmp_path):
    generate(Site.of(100), tmp_path, None)
    with closing(sqlite3.connect(tmp_path / "vesta.db")) as database, database:
        properties = ((HOST, f"property:{number}") for number in range(SETTING_ROWS_MAX))
        database.executemany("INSERT INTO runtime_settings (scope, key, value, changed_at) VALUES (?, ?, '', 0)", properties)
    with Deployment(tmp_path, None) as deployment, pytest.raises(RuntimeError, match="at most 50,?000 domains"):
        deployment.call("domain.add", name="tenant.invalid")
