"""No operation may cost more than twice as much on a site of ten times the size."""

import asyncio
import re
import time
from contextlib import ExitStack
from unittest.mock import MagicMock

import clients
import commands
import pytest
from deployment import Deployment, wait_until
from exceptions import MAY_GROW, POLLERS, UNMEASURED
from generate import generate
from meter import Meter, growing
from pages import console_pages
from programs import ROOT, postgres, sql
from rows import DAY_MS, HOST, PASSWORD, Site, user

# Enough to fill the first page of every list.
ACCOUNTS = 2_000
# The first account of each round. A statement's first run on a connection also reads the catalog, so a count can be too high once.
ROUNDS = (400, 800, 1200)
RETENTION = "modules.archive.retention_days"


def site(accounts):
    return Site(
        accounts,
        rooms=accounts // 2,
        groups=accounts // 10,
        nodes=accounts // 10,
        files=accounts // 10,
        messages=accounts * 5,
        # A search first reads up to 800 accounts of each domain, so the small site needs that many guests too.
        accounts_per_guest=2,
    )


@pytest.fixture(autouse=True)
def loop():
    with asyncio.Runner():
        yield


def postpone_jobs(deployment):
    for name in deployment.jobs():
        deployment.call("cluster.postpone-job", name=name, minutes=600)


def prepare(stack, data, kind, accounts):
    url = None if kind == "sqlite" else stack.enter_context(postgres("autovacuum = off", fsync="off"))
    generate(site(accounts), data, url)
    deployment = stack.enter_context(Deployment(data, url, shards=6 if kind == "cluster" else 0))
    deployment.call("setting.set", key=RETENTION, value="144")
    deployment.catch_up()
    if url:
        sql(url, "VACUUM ANALYZE")
    return Meter(deployment, url)


def measure_round(meter, n):
    deployment = meter.deployment

    def call(label, /, **fields):
        with meter(label):
            return deployment.call(label.split()[0], **fields)

    deployment.wait_until_balanced()
    postpone_jobs(deployment)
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
    for name in deployment.jobs():
        with meter(f"job {name}"):
            deployment.run_job(name)
    for run in commands.AFTER_CLIENTS:
        run(call, n)
    with meter("client: login after clearing the caches"):
        online.append(clients.log_in(deployment, user(n + 160)))
    measure_restart(meter, n)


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
        clients.log_in(deployment, user(n + 190)).client.abort()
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


@pytest.mark.growth
@pytest.mark.parametrize("kind", ["sqlite", "postgres", "cluster"])
def test_cost_follows_the_operation(tmp_path, kind):
    with ExitStack() as stack:
        meters = [prepare(stack, tmp_path / f"site{it}", kind, it) for it in (ACCOUNTS, 10 * ACCOUNTS)]
        for n in ROUNDS:
            for meter in meters:
                measure_round(meter, n)
            if growing(*meters).keys() <= MAY_GROW.keys():
                break
        for meter in (it for it in meters if it.url):
            measure_expiry(meter)
            measure_beside_old_rooms(meter)
    faults = [f"{name}: {cost}" for name, cost in growing(*meters).items() if name not in MAY_GROW]
    assert not faults, "\n".join(faults)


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
