"""Backups, restores, imports and exports behind PgBouncer."""

import os
from urllib.parse import urlsplit

import pytest
from administration import add_users
from harness import background, free_port, install, is_listening, until
from installation import Vesta, new_database, psql
from test_backup import command, users

pytestmark = pytest.mark.migration

SELECT_SESSION_STATE = """
    SELECT statement FROM pg_prepared_statements UNION ALL SELECT name FROM pg_settings WHERE source = 'session'
    AND name NOT IN ('application_name', 'client_encoding', 'DateStyle', 'TimeZone') AND name NOT LIKE 'transaction%';
"""


@pytest.fixture(params=[("session", 20), ("transaction", 1), ("transaction", 2)], ids=str)
def pooled(request, tmp_path):
    """A server whose database is behind PgBouncer. It must leave no state on the pooler's connections."""
    install("PgBouncer")
    mode, size = request.param
    database, port = urlsplit(new_database()), free_port()
    (tmp_path / "pgbouncer.ini").write_text(
        f"[databases]\n* = host={database.hostname} port={database.port} user={database.username}\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
        f"pool_mode = {mode}\ndefault_pool_size = {size}\nserver_round_robin = {int(mode == 'transaction')}\n"
    )
    vesta = Vesta(tmp_path / "pooled", f"postgres://{database.username}@127.0.0.1:{port}{database.path}")
    vesta.config.write_text(vesta.config.read_text().replace("storage = {", f'storage = {{ pool_mode = "{mode}",'))
    user = ["--user", "nobody"] if os.geteuid() == 0 else []
    with background(["pgbouncer", "--quiet", *user, tmp_path / "pgbouncer.ini"]):
        until(lambda: is_listening(port))
        yield vesta
        assert psql(vesta.database, SELECT_SESSION_STATE * size) == ""


def test_restore_is_refused_until_the_server_has_stopped(pooled, tmp_path):
    restore = ["restore", tmp_path / "backup", "--overwrite"]
    with pooled:
        add_users(pooled, "ann")
        pooled.run("backup", tmp_path / "backup")
        add_users(pooled, "later")
        assert "is running" in command(*restore, "--data", tmp_path / "new", "--config", pooled.config, succeeds=False)
    pooled.run(*restore)
    assert users(pooled) == ["ann@localhost"]


def test_copy_export_and_import(pooled, vesta, tmp_path):
    with vesta:
        add_users(vesta, "ann")
    pooled.run("import", "sqlite", vesta.data)
    with pooled:
        load = ["import", "xep0227", pooled.export(), "--overwrite"]
        assert "is using" in command(*load, "--data", tmp_path / "new", "--config", pooled.config, succeeds=False)
    pooled.run(*load)
    assert users(pooled) == ["ann@localhost"]
