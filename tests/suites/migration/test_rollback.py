"""A database that goes back in time: nothing that clients hold is used again, and running servers recover by themselves."""

import contextlib
import json
import re
import shutil
import signal
import sqlite3
import subprocess
import tempfile
import time
from pathlib import Path

import pytest
from harness import HTTP, free_port, run
from installation import new_database, postgres, psql
from vesta_process import Process

from xmpp import MUC, PUBSUB, Client, Refused, find_all, text

PASSWORD = "correct horse battery"
ROOM = "hall@rooms.localhost"
slow = pytest.mark.migration


def eventually(check):
    """Retries until `check` returns a true value. Nodes restart meanwhile, so requests may fail."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(AssertionError, OSError):
            if result := check():
                return result
        time.sleep(0.1)
    result = check()
    assert result
    return result


def restore(database, dump):
    """Some versions of pg_restore try to drop each partition's primary key, report that as an error, and go on."""
    command = ["pg_restore", "--clean", "--if-exists", "--dbname", database, dump]
    log = subprocess.run(command, capture_output=True, text=True, check=False).stderr
    assert log.count("pg_restore: error:") == log.count("cannot drop inherited constraint"), log


def recreate(database):
    server, name = database.rsplit("/", 1)
    psql(f"{server}/postgres", f"DROP DATABASE {name} WITH (FORCE); CREATE DATABASE {name}")


def roster_since(client, version):
    return client.iq(f"<query xmlns='jabber:iq:roster' ver='{version}'/>").find("{*}query")


def use_ids(vesta, contact):
    """Does the same work each time, except for the contact's name. Returns the ids that the server has chosen."""
    ann = vesta.log_in("ann", PASSWORD)
    ann.iq(f"<query xmlns='jabber:iq:roster'><item jid='{contact}@localhost'/></query>", kind="set")
    publish = "<publish node='notes'><item><note xmlns='urn:example'/></item></publish>"
    item = ann.iq(f"<pubsub xmlns='{PUBSUB}'>{publish}</pubsub>", kind="set")
    node = ann.iq(f"<pubsub xmlns='{PUBSUB}'><create/></pubsub>", kind="set")
    ann.exchange(f"<message to='ann@localhost' type='chat'><body>{contact}</body></message>")
    vesta.ctl("user", "add", f"{contact}@localhost", text=PASSWORD)
    return {
        "roster": roster_since(ann, "").get("ver"),
        "item": find_all(item, "item")[0].get("id"),
        "node": find_all(node, "create")[0].get("node"),
        "archive": text(ann.iq("<query xmlns='urn:xmpp:mam:2'/>", kind="set"), "last"),
        "audit": json.loads(vesta.ctl("audit", "list", "--json"))["items"][0]["id"],
    }


def test_no_id_is_used_again_after_a_restore(either, tmp_path):
    backup = tmp_path / "backup"
    with either:
        either.ctl("user", "add", "ann@localhost", text=PASSWORD)
        kept = use_ids(either, "bob")
    if either.database:
        run("pg_dump", "--format=custom", "--file", backup, either.database)
    else:
        shutil.copytree(either.data, backup, ignore=shutil.ignore_patterns("*.sock"))
    lost = []
    for contact in ("cy", "di"):
        if either.database:
            restore(either.database, backup)
        else:
            shutil.rmtree(either.data)
            shutil.copytree(backup, either.data)
        with either:
            ann = either.log_in("ann", PASSWORD)
            assert roster_since(ann, kept["roster"]) is None, "an unchanged roster stays cached"
            ids = use_ids(either, contact)
            for earlier in lost:
                assert not ids.items() & earlier.items()
                assert roster_since(ann, earlier["roster"]) is not None
                page = f"<set xmlns='http://jabber.org/protocol/rsm'><after>{earlier['archive']}</after></set>"
                assert find_all(ann.iq(f"<query xmlns='urn:xmpp:mam:2'>{page}</query>", kind="set"), "item-not-found")
            lost.append(ids)


class Node(Process):
    def __init__(self, directory, role, settings):
        common = f'name = "{directory.name}"\nthreads = 2\nconsole.http = "127.0.0.1:0"\nweb.http = []'
        super().__init__(directory, f"{common}\n{settings}", role)

    def get(self, path):
        with HTTP.open(f"http://{self.administration}/{path}", timeout=10) as response:
            return response.read().decode()

    def rollbacks(self):
        return int(re.search(r"^vesta_database_rollbacks_total (\d+)", self.get("metrics"), re.MULTILINE)[1])


class Site:
    """Routers with a connection manager, or a single process if there are no routers."""

    def __init__(self, directory, router_count, database):
        directory.mkdir()
        self.database, self.port, self.dump = database, free_port(), directory / "dump"
        settings = f"""
            storage.url = "{database}"
            clients = {{ starttls = ["127.0.0.1:{self.port}"], direct_tls = [] }}
            """
        if router_count == 0:
            self.nodes = self.routers = [Node(directory / "single", "serve", settings)]
            return
        addresses = [f"127.0.0.1:{free_port()}" for _ in range(router_count)]
        settings += f"[cluster]\njoin = {json.dumps(addresses)}\nshards = 4\ninsecure_plain_text = true\n"
        self.routers = [
            Node(directory / f"sr-{number}", "session-router", f'{settings}listen = "{at}"\naddress = "{at}"')
            for number, at in enumerate(addresses)
        ]
        self.nodes = [*self.routers, Node(directory / "cm", "connection-manager", settings)]

    def ctl(self, *arguments, text=""):
        return self.routers[0].ctl(*arguments, text=text)

    def wait_until_ready(self):
        eventually(lambda: all(node.is_ready() for node in self.nodes))
        eventually(lambda: json.loads(self.ctl("cluster", "status", "--json"))["settled"])

    def add(self, name):
        self.ctl("user", "add", f"{name}@localhost", text=PASSWORD)
        return self.log_in(name)

    def log_in(self, name):
        return Client(self.port, f"{name}@localhost", PASSWORD)

    def back_up(self):
        run("pg_dump", "--format=custom", "--file", self.dump, self.database)

    def wait_for_checks(self):
        """Waits until a router has remembered a write after this call, which its second write proves."""
        seen, sql = set(), "SELECT value FROM deployment_secrets WHERE name IN ('progress', 'progress:sr-0')"
        eventually(lambda: seen.add(psql(self.database, sql)) or len(seen) > 2)

    def add_ghost(self):
        """An account that the backup lacks, with a detached session, and a connected one in a room of its own."""
        phone = self.add("ghost")
        phone.exchange("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        phone.client.abort()
        ghost = self.log_in("ghost")
        assert self.ctl("session", "list").count("ghost@") == 2
        ghost.join(f"{ROOM}/ghost")
        self.wait_for_checks()
        return ghost

    def expect_recovery(self, ghost, count=1):
        eventually(lambda: all(router.rollbacks() == count for router in self.routers))
        self.wait_until_ready()
        ghost.expect(lambda _: not ghost.client.is_connected())
        with pytest.raises(Refused):
            self.log_in("ghost")
        eventually(lambda: "ghost" not in self.ctl("session", "list"))
        assert "database-rolled-back" in self.ctl("cluster", "problems")
        self.expect_service()

    def expect_service(self):
        sender, recipient = self.add("sender"), self.add("recipient")
        sender.exchange("<message to='recipient@localhost' type='chat'><body>later</body></message>")
        assert text(recipient.offline(1)[0], "body") == "later" and len(recipient.archive()) == 1
        sender.join(f"{ROOM}/ghost")
        codes = [it.get("code") for stanza in sender.received for it in stanza.iter(f"{{{MUC}#user}}status")]
        assert "201" in codes, "the room is new"


@pytest.fixture
def start(tmp_path):
    sites = []

    def start(router_count, database=None, **variables):
        sites.append(site := Site(tmp_path / f"site-{len(sites)}", router_count, database or new_database()))
        for node in site.nodes:
            node.start(**variables)
        site.wait_until_ready()
        return site

    yield start
    for node in (node for site in sites for node in site.nodes):
        node.kill()


@pytest.mark.parametrize("routers, times", [(1, 1), pytest.param(0, 2, marks=slow), pytest.param(3, 2, marks=slow)])
@pytest.mark.migration
def test_restore_under_running_nodes(start, routers, times):
    site = start(routers)
    site.add("ann")
    site.back_up()
    for count in range(1, times + 1):
        ghost = site.add_ghost()
        restore(site.database, site.dump)
        site.expect_recovery(ghost, count)
        site.log_in("ann")


@pytest.mark.parametrize("routers", [1, pytest.param(0, marks=slow), pytest.param(5, marks=slow)])
@pytest.mark.migration
def test_messages_for_detached_sessions_become_offline_messages(start, routers):
    site, names = start(routers), ["ann", "cy", "di", "ed"]
    bob = site.add("bob")
    for name in names:
        phone = site.add(name)
        if name in ("di", "ed"):
            phone.iq("<prefs xmlns='urn:xmpp:mam:2' default='never'/>", kind="set")
        phone.exchange("<enable xmlns='urn:xmpp:sm:3' resume='true'/><presence/>")
        phone.client.abort()
        bob.exchange(f"<message to='{name}@localhost' type='chat'><body>queued</body></message>")
    site.wait_for_checks()
    site.back_up()
    ghost = site.add_ghost()
    recreate(site.database)
    for router in site.routers:
        router.wait_for_log("suspending all sessions")
    ghost.client.transport.write(b"<message to='ann@localhost' type='chat'><body>from a ghost</body></message>")
    restore(site.database, site.dump)
    site.expect_recovery(ghost)
    for name in names:
        assert [text(it, "body") for it in site.log_in(name).offline(1)] == ["queued"], name


@slow
def test_restore_of_sqlite_under_a_running_process(start):
    site = start(0, "sqlite")
    with contextlib.closing(sqlite3.connect(site.nodes[0].data / "vesta.db")) as live:
        live.backup(backup := sqlite3.connect(":memory:"))
        ghost, sql = site.add("ghost"), "SELECT value FROM deployment_secrets WHERE name = 'progress'"
        eventually(lambda: live.execute(sql).fetchall() != backup.execute(sql).fetchall())
        backup.backup(live)
    site.expect_recovery(ghost)


@slow
@pytest.mark.parametrize("is_frozen", [False, True])
def test_router_that_returns_late_causes_no_second_reset(start, is_frozen):
    site = start(3)
    site.back_up()
    ghost, (*early, late) = site.add_ghost(), site.routers
    late.process.send_signal(signal.SIGSTOP if is_frozen else signal.SIGKILL)
    for router in early:
        router.kill()
    recreate(site.database)
    restore(site.database, site.dump)
    for router in early:
        router.start()
    eventually(lambda: all(router.rollbacks() == 1 and router.get("readyz") for router in early))
    ann = site.add("ann")
    if is_frozen:
        late.process.send_signal(signal.SIGCONT)
    else:
        late.start()
    site.expect_recovery(ghost)
    assert ann.roster() == {}


@slow
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("remedy", ["restore", "migrate"])
def test_empty_database_is_left_alone_until_the_operator_fills_it(start, remedy, restarts):
    site = start(1)
    site.back_up()
    ghost, [router] = site.add_ghost(), site.routers
    recreate(site.database)
    if restarts:
        router.kill()
        router.start()
        router.wait_for_log("the database is not ready; retrying reason=the database is empty or being restored")
    else:
        eventually(lambda: "empty or being restored" in site.ctl("cluster", "status"))
    if remedy == "restore":
        run("pg_restore", "--exit-on-error", "--dbname", site.database, site.dump)
    else:
        router.run("migrate")
    site.expect_recovery(ghost)


@slow
@pytest.mark.parametrize("router_count", [0, 1])
def test_backup_of_an_earlier_release_is_migrated(start, router_count):
    site = start(router_count, VESTA_CLUSTER_AUTO_RECOVER="true")  # The dump comes from another cluster.
    ghost = site.add_ghost()
    recreate(site.database)
    psql(site.database, (Path(__file__).parents[2] / "data/released/00025e8/postgres.sql").read_text())
    site.expect_recovery(ghost)


@slow
def test_wrong_url_leaves_a_stopped_clusters_database_alone(start):
    site, other = start(1), start(1)
    site.wait_for_checks()
    [router], [owner] = site.routers, other.routers
    owner.kill()
    router.kill()
    router.start(VESTA_STORAGE_URL=other.database)
    router.wait_for_log("belongs to another cluster")
    time.sleep(25)  # Longer than the silence after which `cluster.auto_recover` would act.
    assert psql(other.database, "SELECT COUNT(*) FROM deployment_secrets WHERE name = 'rollback'") == "0"
    owner.start()
    other.wait_until_ready()
    other.expect_service()


@slow
def test_foreign_database_is_taken_over_only_after_its_cluster_is_gone(start):
    site, other = start(1), start(1)
    ghost, [router] = site.add_ghost(), site.routers
    router.kill()
    router.start(VESTA_STORAGE_URL=other.database, VESTA_CLUSTER_AUTO_RECOVER="true")
    router.wait_for_log("belongs to another cluster")
    seen, sql = set(), "SELECT value FROM deployment_secrets WHERE name = 'cluster-heartbeat'"
    eventually(lambda: seen.add(psql(other.database, sql)) or len(seen) > 6)
    assert router.rollbacks() == other.routers[0].rollbacks() == 0
    other.routers[0].kill()
    site.expect_recovery(ghost)


@slow
def test_restored_database_starts_with_routers_on_empty_disks(start):
    site = start(3)
    site.add("ann")
    site.back_up()
    for node in site.nodes:
        node.kill()
        shutil.rmtree(node.data, ignore_errors=True)
    restore(site.database, site.dump)
    for node in site.nodes:
        node.start(VESTA_CLUSTER_AUTO_RECOVER="true")
    site.wait_until_ready()
    site.log_in("ann")
    site.expect_service()


@slow
def test_crashes_and_a_database_outage_are_no_rollback(start):
    site = start(3)
    ann, (server, name) = site.add("ann"), site.database.rsplit("/", 1)
    disconnect = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}'"
    for crashing in ([site.routers[0]], site.routers):
        psql(f"{server}/postgres", disconnect)
        for router in crashing:
            router.kill()
            router.start()
        site.wait_until_ready()
        site.wait_for_checks()
    assert ann.roster() == {}
    assert not any(router.rollbacks() or "suspending all" in router.log.read_text() for router in site.routers)


@slow
def test_failover_to_a_lagging_standby(start, request):
    primary, standby = tempfile.mkdtemp(), tempfile.mkdtemp()
    request.addfinalizer(lambda: [postgres(it, "stop") for it in (primary, standby)])
    site = start(3, postgres(primary, "start"))
    standby_url = postgres(standby, "follow", site.database)
    psql(site.database, "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
    psql(standby_url, "ALTER SYSTEM RESET primary_conninfo; SELECT pg_reload_conf()")
    eventually(lambda: psql(site.database, "SELECT COUNT(*) FROM pg_stat_replication") == "0")
    ghost = site.add_ghost()
    postgres(primary, "stop")
    postgres(standby, "promote")
    for router in site.routers:
        router.config.write_text(router.config.read_text().replace(site.database, standby_url))
        router.process.send_signal(signal.SIGHUP)
    site.expect_recovery(ghost)
