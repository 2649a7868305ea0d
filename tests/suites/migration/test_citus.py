"""Operates an archive on Citus. `pg_dump` must be as new as the server."""

import contextlib
import re
import subprocess

import pytest
import test_backup
import test_backup_manual
import test_erasure
import test_own_data
import test_temporary_rooms
from administration import PASSWORD, add_users, sql
from harness import TESTS, install, run, until
from installation import Vesta, psql
from test_erasure import chat
from test_openfire import check_everything
from vesta_process import ENVIRONMENT

pytestmark = pytest.mark.citus

FILL = """
    INSERT INTO accounts (account, domain, created_at) SELECT n || '@idle.test', 'idle.test', 1 FROM generate_series(1, 300) n;
    INSERT INTO logs (account) SELECT account FROM accounts WHERE domain = 'idle.test';
    INSERT INTO log_entries (owner, id, peer_hash, peer, archived, waiting, stanza)
    SELECT number, n, 0, '', TRUE, FALSE, '' FROM logs, generate_series(1, 40) n WHERE account LIKE '%@idle.test';
    INSERT INTO search_entries (owner, id, words) SELECT owner, id, 'word' FROM log_entries WHERE id <= 40;
"""
COUNT_FILLED = "SELECT count(*) FROM log_entries JOIN search_entries USING (owner, id) WHERE id <= 40"
LOCAL_BYTES = """SET citus.show_shards_for_app_name_prefixes = '*';
    SELECT sum(pg_relation_size(oid)) FROM pg_class WHERE relkind = 'r' AND relname ~ '^(log|search)_entries'"""
MOVE_SHARD = """SELECT citus_move_shard_placement(shardid, source.nodeid, target.nodeid, 'block_writes')
    FROM pg_dist_placement JOIN pg_dist_node source USING (groupid), pg_dist_node target
    WHERE target.groupid NOT IN (0, source.groupid) LIMIT 1"""


def as_role(url, role):
    return re.sub("//.*@", f"//{role}@", url)


@pytest.fixture
def superuser():
    install("PostgreSQL")
    return run(TESTS / "support/services/citus", "create").strip()


@pytest.fixture
def url(superuser):
    """The URL of an owner that is no superuser. The role `citus_app` gets the rights of postgresql.md."""
    for role in ("citus_owner", "citus_app"):
        if not psql(superuser, f"SELECT 1 FROM pg_roles WHERE rolname = '{role}'"):
            psql(superuser, f"CREATE ROLE {role} LOGIN")
    psql(
        superuser,
        """GRANT CREATE ON SCHEMA public TO citus_owner;
        ALTER DEFAULT PRIVILEGES FOR ROLE citus_owner GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO citus_app;
        ALTER DEFAULT PRIVILEGES FOR ROLE citus_owner GRANT USAGE ON SEQUENCES TO citus_app""",
    )
    return as_role(superuser, "citus_owner")


@pytest.fixture
def owner(url, tmp_path):
    return Vesta(tmp_path / "owner", url)


@pytest.fixture
def app(url, tmp_path):
    return Vesta(tmp_path / "app", as_role(url, "citus_app"), test_erasure.SETTINGS)


@pytest.fixture
def filled(owner):
    owner.run("migrate")
    sql(owner, FILL)
    return owner


@pytest.fixture
def distributed(owner):
    distribute(owner)
    return owner


def distribute(vesta, *flags, succeeds=True):
    return vesta.run("database", "distribute", "--shards=4", *flags, succeeds=succeeds)


def start(vesta, *arguments):
    return subprocess.Popen(vesta.command(*arguments), env=ENVIRONMENT, stderr=subprocess.PIPE, text=True)


@contextlib.contextmanager
def transaction(url, statement):
    """Keeps a transaction open after the statement."""
    with subprocess.Popen(["psql", "-qAtX", url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        print(f"BEGIN; {statement}; SELECT 'done';", file=session.stdin, flush=True)
        assert session.stdout.readline() == "done\n"
        yield


def check_distributed(vesta):
    assert sql(vesta, COUNT_FILLED) == ["12000"]
    until(lambda: sql(vesta, LOCAL_BYTES) == ["0"])
    status = vesta.run("database", "status")
    assert "archive: distributed in 4 shards" in status and status.count(", 2 shards, ") == 2


def check_messaging(vesta, sender, recipient):
    add_users(vesta, sender, recipient)
    chat(vesta.log_in(sender, PASSWORD), f"{recipient}@localhost", "hello")
    client = vesta.log_in(recipient, PASSWORD)
    assert len(client.offline(1)) == len(client.archive()) == 1


@pytest.mark.parametrize("flags", [[], ["--block-writes"]])
def test_a_running_server_without_create_is_distributed_and_goes_back(filled, app, flags):
    with app:
        check_messaging(app, "ann", "bob")
        assert ("Writes wait" if flags else "Writes continue") in distribute(filled, *flags)
        check_distributed(app)
        check_messaging(app, "cid", "dee")
        assert "route: directly to all workers" in app.run("database", "status")
    assert filled.run("database", "distribute") == "The archive is distributed in 4 shards.\n"
    assert "already has 4" in filled.run("database", "distribute", "--shards=8", succeeds=False)

    section = (TESTS.parent / "docs/operators/storage/citus.md").read_text().split("\n## Go back")[1]
    sql(filled, section.split("```sql")[1].split("```")[0])
    assert "archive: not distributed" in app.run("database", "status")
    assert sql(app, COUNT_FILLED) == ["12000"]
    with app:
        check_messaging(app, "eve", "fay")


@pytest.mark.parametrize("flags", [[], ["--block-writes"]])
def test_a_killed_distribution_is_continued(filled, superuser, flags):
    # A replication slot is not complete before all writing transactions have ended.
    with transaction(superuser, "CREATE TEMPORARY TABLE pending ()"), start(filled, "database", "distribute", "--shards=4") as first:
        until(lambda: sql(filled, "SELECT 1 FROM pg_replication_slots"))
        first.kill()
        until(lambda: not psql(superuser, "SELECT 1 FROM pg_stat_activity WHERE application_name = 'vesta'"))
    assert "archive" in filled.run("database", "status", succeeds=False)
    distribute(filled, *flags)
    check_distributed(filled)
    until(lambda: not sql(filled, "SELECT 1 FROM pg_replication_slots"))


def test_a_distribution_is_continued_after_its_first_table(filled):
    sql(filled, "SELECT create_distributed_table('log_entries', 'owner', shard_count => 4)")
    distribute(filled)
    check_distributed(filled)


def test_a_long_reader_delays_only_the_distribution(filled, app):
    with app:
        with transaction(filled.database, "LOCK log_entries IN ACCESS SHARE MODE"):
            command = start(filled, "database", "distribute", "--shards=4")
            assert any("waits for another database session" in line for line in command.stderr)
            check_messaging(app, "ann", "bob")
        assert command.wait() == 0
    check_distributed(filled)


def test_refusals_name_the_remedy_and_change_nothing(filled, app, superuser, tmp_path):
    assert "as the role citus_owner" in distribute(app, succeeds=False)
    worker = sql(filled, "SELECT nodename || ':' || nodeport FROM pg_dist_node WHERE groupid > 0")[0]
    on_worker = Vesta(tmp_path / "worker", re.sub("@.*/", f"@{worker}/", filled.database))
    assert "Name the coordinator" in distribute(on_worker, succeeds=False)
    with app:
        # Routers of earlier releases do not write this row.
        until(lambda: sql(app, "DELETE FROM deployment_counters WHERE name = 'distribution-supported' RETURNING 1"))
        assert "earlier release" in distribute(filled, succeeds=False)
    psql(superuser, "SELECT citus_remove_node(nodename, nodeport) FROM pg_dist_node WHERE groupid > 0")
    assert "citus_add_node" in distribute(filled, succeeds=False)
    assert "archive: not distributed" in filled.run("database", "status")


def test_a_released_database_is_migrated_and_distributed(owner):
    sql(owner, (TESTS / "data/released/9ea2409/postgres.sql").read_text())
    before = sql(owner, "SELECT * FROM log_entries ORDER BY owner, id")
    assert "in 16 shards" in owner.run("database", "distribute")
    assert sql(owner, "SELECT * FROM log_entries ORDER BY owner, id") == before != []


def test_a_distributed_release_keeps_its_inboxes_through_an_upgrade_a_backup_and_the_way_back(owner, vesta, tmp_path):
    sql(owner, (TESTS / "data/released/0e77ce3/postgres.sql").read_text())
    sql(owner, "SELECT create_distributed_table('log_entries', 'owner', shard_count => 4)")
    sql(owner, "SELECT create_distributed_table('search_entries', 'owner', colocate_with => 'log_entries')")
    inboxes = "SELECT account || key || length(value) FROM account_data WHERE key LIKE 'inbox%' ORDER BY account, key"
    before = sql(owner, inboxes)
    owner.run("migrate")
    assert "route: through the coordinator" in owner.run("database", "status")
    settings = 'hosts = [{ domain = "released.vesta.example" }]\nmodules.inbox.enabled = true'
    with Vesta(tmp_path / "server", owner.database, settings) as server:
        until(lambda: "route: directly" in server.run("database", "status"))
        assert "juliet@" in str(server.ctl("inbox", "list", "romeo@released.vesta.example"))
    assert sql(owner, "SELECT 1 FROM inbox_values") and sql(owner, inboxes) != before
    owner.run("backup", vesta.data, "--allow-missing-files")
    sql(owner, "SELECT archive_undistribute()")
    assert sql(vesta, inboxes) == sql(owner, inboxes) == before


def test_a_migration_indexes_every_shard(distributed):
    count = "SELECT count(*) FROM pg_index WHERE indisvalid"
    indexes = f"SELECT sum(result::int) FROM run_command_on_workers('{count}')"
    before = sql(distributed, indexes)
    sql(distributed, FILL + "DROP INDEX search_entries_by_time; DELETE FROM _sqlx_migrations WHERE version = 17")
    assert sql(distributed, indexes) != before
    distributed.run("migrate")
    assert sql(distributed, indexes) == before


@pytest.mark.usefixtures("distributed")
def test_erasure_leaves_no_trace(app):
    with app:
        # `pg_dump` needs the owner's rights.
        app.database = as_role(app.database, "citus_owner")
        test_erasure.test_no_trace_of_an_erased_account_stays(app)


def test_import_and_export(distributed, home):
    test_own_data.test_one_account_is_exported_and_then_erased_everywhere(distributed, home)


@pytest.mark.usefixtures("distributed")
def test_rename_and_removal(app):
    with app:
        check_messaging(app, "cid", "bob")
        app.ctl("user", "rename", "cid@localhost", "anna")
        until(lambda: sql(app, "SELECT 1 FROM log_entries WHERE peer LIKE 'anna@%'"))
        assert len(app.log_in("anna", PASSWORD).archive()) == 1
        app.ctl("user", "erase", "bob@localhost", "--yes")
        until(lambda: not sql(app, "SELECT 1 FROM log_entries UNION ALL SELECT 1 FROM search_entries"))


def test_copy_from_sqlite(distributed, vesta, home):
    vesta.load("openfire", home)
    distributed.run("import", "sqlite", vesta.data)
    with distributed:
        check_everything(distributed)


@pytest.mark.parametrize("is_source", [True, False])
def test_backup_and_restore(distributed, is_source, home, tmp_path):
    def on_citus(directory, settings):
        return Vesta(directory, distributed.database, settings)

    kinds = (on_citus, Vesta) if is_source else (Vesta, on_citus)
    test_backup_manual.test_every_kind_of_data_is_restored(*kinds, home, tmp_path)


def test_a_released_backup_is_restored(distributed, tmp_path):
    test_backup.test_a_backup_without_a_manifest_is_checked_and_restored(distributed, tmp_path)


def test_a_backup_has_only_the_messages_of_its_accounts(distributed, vesta):
    sql(distributed, FILL + "DELETE FROM logs WHERE number = 300")
    distributed.run("backup", vesta.data)
    assert sql(vesta, COUNT_FILLED) == ["11960"]


def test_a_backup_fails_if_a_shard_moves(distributed, superuser, tmp_path):
    sql(distributed, FILL)
    with transaction(superuser, "LOCK logs"):
        backup = start(distributed, "backup", tmp_path / "backup")
        until(lambda: psql(superuser, "SELECT 1 FROM pg_locks WHERE NOT granted"))
        psql(superuser, MOVE_SHARD)
    assert "moved a shard" in backup.communicate()[1] and backup.returncode == 1


def test_a_new_account_gets_no_messages_of_one_that_the_coordinator_has_lost(distributed, app):
    with app:
        check_messaging(app, "ann", "bob")
    sql(
        distributed,
        """DELETE FROM logs; DELETE FROM accounts; ALTER TABLE logs ALTER number RESTART;
        DELETE FROM deployment_secrets WHERE name = 'progress'""",
    )
    with app:
        add_users(app, "eve")
        assert len(app.log_in("eve", PASSWORD).archive()) == 0


def test_a_temporary_rooms_archive_is_kept(distributed):
    test_temporary_rooms.test_only_administrators_find_the_messages_until_they_are_deleted(distributed)
