"""Backups in daily operation: without a record, as root, under load and on a full disk."""

import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from administration import PASSWORD, add_users, sql
from cluster import Cluster
from harness import TESTS, free_port, run
from test_backup import RECORD, command, contents
from test_own_data import upload
from vesta_process import BINARY, ENVIRONMENT

SERVER_USER = 4321
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def released(vesta):
    """The data of the last release, which has one upload and no record."""
    vesta.data.mkdir()
    run("tar", "-xf", TESTS / "data/released/9ea2409/backup.tar.gz", "--no-same-owner", "-C", vesta.data)
    vesta.config.write_text(vesta.config.read_text() + "hosts = [{ domain = 'released.vesta.example' }]")
    return vesta


def back_up(data, backup, *wrapper):
    """Returns the warnings of a backup that succeeds."""
    arguments = [*wrapper, BINARY, "backup", backup, "--data", data]
    result = subprocess.run(arguments, env=ENVIRONMENT, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (0, f"The backup is in {backup}.\n"), result.stderr
    return result.stderr


def test_without_a_record_missing_uploads_are_a_warning(released, tmp_path):
    (released.data / "files").rename(tmp_path / "elsewhere")
    warnings = back_up(released.data, tmp_path / "backup")
    assert "No server has recorded" in warnings and "incomplete" in warnings
    assert not (released.data / "last-backup").exists()
    assert "missing" in command("backup", tmp_path / "backup", "--check", succeeds=False)


def test_an_export_does_not_change_a_backup_without_a_manifest(released):
    before = contents(released.data)
    released.export()
    assert contents(released.data) == before


def test_rows_without_an_account_do_not_prevent_a_backup(released, tmp_path):
    # As in the sqlite3 shell, foreign keys are off.
    sql(released, "DELETE FROM accounts")
    back_up(released.data, tmp_path / "backup")
    command("restore", tmp_path / "backup", "--data", tmp_path / "new")


def test_only_vestas_own_files_must_be_readable(released, tmp_path):
    unprivileged = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.geteuid() == 0 else []
    (released.data / "notes.txt").touch(mode=0)
    assert "notes.txt" in back_up(released.data, tmp_path / "backup", *unprivileged)
    command("backup", tmp_path / "backup", "--check")
    (released.data / "certificates").mkdir(exist_ok=True)
    (released.data / "certificates/key.pem").touch(mode=0)
    second = released.command("backup", tmp_path / "second")
    assert "key.pem" in run(*unprivileged, *second, succeeds=False, env=ENVIRONMENT)


def test_secrets_are_neither_recorded_nor_backed_up(released, tmp_path):
    hook = f"name = 'crm', url = 'http://127.0.0.1:{free_port()}/hush', secret = 'whsec_{'hush' * 8}'"
    variables = {
        "VESTA_AUTHENTICATION_LDAP_BIND_PASSWORD": "hush",
        "VESTA_MODULES_EXTERNAL_SERVICES_SECRET": "hush",
        "VESTA_REDIS_URL": f"redis://:hush@127.0.0.1:{free_port()}",
        "VESTA_TELEMETRY_HEADERS": "{ x-api-key = 'hush' }",
        "VESTA_PLUGINS_WEBHOOKS": f"[{{ {hook} }}]",
    }
    data, backup = tmp_path / "new", tmp_path / "backup"
    command("restore", released.data, "--data", data, "--config", released.config, env=ENVIRONMENT | variables)
    command("backup", backup, "--data", data, env=ENVIRONMENT | variables)
    assert "hush" not in (data / RECORD).read_text() + (backup / "backup-configuration.toml").read_text()
    command("export", tmp_path / "export.xml", "--data", data)


@pytest.fixture
def private(tmp_path):
    """A directory that only root may use."""
    (tmp_path / "private").mkdir(mode=0o700)
    (tmp_path / "private/secret").write_text("for root only")
    return tmp_path / "private"


def give_to_server_user(*paths):
    run("chown", "-hR", f"{SERVER_USER}:{SERVER_USER}", *paths)


@needs_root
def test_root_follows_a_link_only_where_its_owner_could(released, private, tmp_path):
    data, backup, volume = released.data, tmp_path / "backup", tmp_path / "volume"
    (data / "files").rename(volume)
    (data / "files").symlink_to(volume)
    give_to_server_user(data, volume)
    back_up(data, backup)
    for link, target in ((data / "link", private / "secret"), (volume / "link", private)):
        link.symlink_to(target)
        give_to_server_user(link)
        assert "no access" in command("backup", tmp_path / "second", "--data", data, succeeds=False)
        assert "no access" in command("restore", backup, "--data", data, "--overwrite", succeeds=False)
        assert "no access" in command("restore", data, "--data", tmp_path / "new", succeeds=False)
        link.unlink()


@needs_root
def test_root_follows_a_record_only_where_its_owner_could(released, private, tmp_path):
    data = tmp_path / "new"
    command("restore", released.data, "--data", data, "--config", released.config)
    give_to_server_user(data)
    back_up(data, tmp_path / "backup")
    header = (data / RECORD).read_text().split("[configuration")[0]
    for line in (f"files.directory = '{private}'", f"storage.url_file = '{private}/secret'"):
        (data / RECORD).write_text(f"{header}[configuration]\n{line}")
        assert "no access" in command("backup", tmp_path / "second", "--data", data, succeeds=False)
        assert "no access" in command("restore", released.data, "--data", data, "--overwrite", succeeds=False)


@pytest.mark.migration
def test_a_full_disk_is_named_and_left_empty(released, tmp_path):
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        pytest.skip("needs a mount namespace")
    (disk := tmp_path / "disk").mkdir()
    script = 'mount -t tmpfs -o size=64k small "$0" && ! "$@" 2>&1 && test -z "$(ls -A "$0")"'
    backup = released.command("backup", disk / "backup")
    error = run("unshare", "--mount", "sh", "-c", script, disk, *backup, env=ENVIRONMENT)
    assert "full" in error and str(disk) in error


@pytest.mark.migration
def test_backups_are_complete_while_uploads_come_and_go(either, tmp_path):
    either.config.write_text(either.config.read_text() + "modules.upload.keep_seconds = 5")
    done = threading.Event()

    def churn():
        ann = either.log_in("ann", PASSWORD)
        while not done.is_set():
            add_users(either, "bob")
            for client in [ann, either.log_in("bob", PASSWORD)] * 3:
                upload(client, bytes(500_000))
            either.ctl("--yes", "user", "remove", "bob@localhost")

    with either, ThreadPoolExecutor() as threads:
        add_users(either, "ann")
        load = threads.submit(churn)
        try:
            for number in range(15):
                back_up(either.data, backup := tmp_path / f"backup-{number}")
                command("backup", backup, "--check")
        finally:
            done.set()
        load.result()


@pytest.mark.migration
def test_quorum_recovery_uses_the_record(tmp_path):
    with Cluster(tmp_path / "cluster") as cluster:
        cluster.ctl("--yes", "cluster", "recover", succeeds=False)
    assert "Start this router now" in cluster.ctl("--yes", "cluster", "recover")
    assert not (cluster.data / "vesta.db").exists()
