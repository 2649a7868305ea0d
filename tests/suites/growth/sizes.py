"""The dimensions in which a deployment grows, and a running deployment of any size."""

import resource
from dataclasses import dataclass, replace

from clock import adjustable_clock
from deployment import Deployment, wait_until
from generate import add_domains, generate
from levels import cluster_total
from meter import Meter
from programs import postgres, sql
from rows import HOST, Site, user
from stream import Stream

RETENTION = "modules.archive.retention_days"
ROOM_OF_ALL = f"everyone@rooms.{HOST}"
# The idle clients answer no request for an ack, and the sleeping phones outlast the days that pass.
SETTINGS = """
clients.ack_timeout = "1 d"
clients.idle_timeout = "1 d"
clients.resume_timeout = "3 s"
clients.push_resume_timeout = "30 d"
"""
# Full pages would make the WAL depend on the time of the last checkpoint.
POSTGRES_SETTINGS = "autovacuum = off\nfull_page_writes = off"
# The accounts of the idle clients, which no measured operation concerns. Each has at most one online session and one phone.
IDLE_ACCOUNTS = range(1450, 1950)


@dataclass(frozen=True)
class Size:
    # Enough to fill the first page of every list. Rooms, groups, nodes, files and messages are in proportion.
    accounts: int = 2_000
    # Besides the site's own two.
    domains: int = 0
    sessions: int = 0
    sleeping_phones: int = 0
    # 0 is one process.
    shards: int = 0

    def tenfold(self, dimension):
        return replace(self, **{dimension: 10 * getattr(self, dimension)})

    def site(self):
        return Site(
            self.accounts,
            rooms=self.accounts // 2,
            groups=self.accounts // 10,
            nodes=self.accounts // 10,
            files=self.accounts // 10,
            messages=self.accounts * 5,
            # A search first reads up to 800 accounts of each domain, so the small site needs that many guests too.
            accounts_per_guest=2,
        )


CLUSTER = Size(domains=20, sessions=50, sleeping_phones=50, shards=6)


def add_room_of_all_accounts(deployment, accounts):
    deployment.call("group.create", name="everyone", all_accounts=True, shared_with="nobody")
    while deployment.call("group.get", name="everyone")["member_count"] < accounts:
        deployment.run_job("groups")
    deployment.call("room.create", room=ROOM_OF_ALL, owner=[user(0)])
    deployment.call("room.group-affiliation", room=ROOM_OF_ALL, group="everyone", affiliation="member")


def put_phones_to_sleep(deployment, count):
    for number in IDLE_ACCOUNTS[:count]:
        phone = Stream(deployment, user(number)).bind("sleeping")
        phone.enable_push()
        phone.acknowledge()
        phone.drop()
    wait_until(lambda: cluster_total(deployment, "vesta_router_sessions_hibernating") == count, pause=1)


def open_sessions(stack, deployment, count):
    _, most_descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_descriptors, most_descriptors))
    streams = [Stream(deployment, user(it)).bind("online") for it in IDLE_ACCOUNTS[:count]]
    for stream in streams:
        stack.callback(stream.drop)
        stream.ping()
        stream.acknowledge()


def start(stack, data, size, on_postgres=True):
    """Returns the meter of a deployment that has caught up with its generated data."""
    with adjustable_clock(stack) as clock:
        url = stack.enter_context(postgres(POSTGRES_SETTINGS, fsync="off")) if on_postgres else None
        generate(size.site(), data, url)
        if size.domains:
            add_domains(url, size.domains)
        deployment = stack.enter_context(Deployment(data, url, size.shards, SETTINGS))
    deployment.call("setting.set", key=RETENTION, value="144")
    # Part of the generated data expires on the first day.
    clock.advance()
    deployment.catch_up()
    add_room_of_all_accounts(deployment, size.accounts)
    put_phones_to_sleep(deployment, size.sleeping_phones)
    open_sessions(stack, deployment, size.sessions)
    if url:
        sql(url, "VACUUM ANALYZE")
    return Meter(deployment, url, clock)
