"""Just after a checkpoint, when PostgreSQL logs each changed page whole, a login must write little WAL."""

import time

import pytest
from deployment import Deployment
from generate import generate
from programs import postgres, sql
from rows import Site, user
from stream import Stream

SITE = Site(20_000, rooms=1, groups=1, nodes=1, files=1, messages=0)
# So far apart that they share few pages.
ACCOUNTS = range(100, SITE.accounts - 100, 100)
WAL_BYTES_MAX = 5_000
# Routers write the history and the activity every 10 seconds.
FLUSH_SECONDS = 12


def wal_bytes_per_account(url, action):
    def position():
        return int(sql(url, "SELECT pg_current_wal_insert_lsn() - '0/0'"))

    sql(url, "CHECKPOINT")
    start = position()
    for number in ACCOUNTS:
        action(number)
    time.sleep(FLUSH_SECONDS)
    return (position() - start) // len(ACCOUNTS)


@pytest.mark.growth
def test_login_and_resumption_write_little_wal(tmp_path):
    phones = {}

    def log_in(number):
        phones[number] = Stream(deployment, user(number)).bind("phone")
        phones[number].drop()

    def resume(number):
        phones[number].resume()
        phones[number].drop()

    def log_out(number):
        phones[number].resume()
        phones[number].log_out()

    def send_message(number):
        phones[number].resume()
        phones[number].say(user(number + 50))
        phones[number].ping()
        phones[number].drop()

    with postgres("autovacuum = off", fsync="off") as url:
        generate(SITE, tmp_path, url)
        # An account's first login converts its imported vCard, once.
        sql(url, "DELETE FROM account_data WHERE key = 'vcard'")
        with Deployment(tmp_path, url) as deployment:
            deployment.catch_up()
            sql(url, "VACUUM ANALYZE")
            costs = {it.__name__: wal_bytes_per_account(url, it) for it in (log_in, resume, send_message, log_out)}
    print(costs)
    assert max(costs["log_in"], costs["resume"]) <= WAL_BYTES_MAX, costs
