"""The recorded configuration, and backups and restores that meet damage or obstacles."""

import json
import os
import resource
import shutil
import signal
from pathlib import Path

import pytest
from administration import PASSWORD, add_users, sql
from harness import TESTS, answers, background, free_port, run, tool, until
from installation import Vesta, new_database, psql
from test_own_data import download, upload
from vesta_process import BINARY, ENVIRONMENT

RECORD = "recorded-configuration.toml"


def command(*arguments, succeeds=True, **options):
    """Runs vesta without --config."""
    return run(BINARY, *arguments, succeeds=succeeds, **{"env": ENVIRONMENT} | options)


def contents(directory):
    return {it.relative_to(directory): it.read_bytes() for it in directory.rglob("*") if it.is_file()}


def only_file(directory):
    (name,) = contents(directory)
    return directory / name


def users(vesta):
    return sql(vesta, "SELECT DISTINCT account FROM credentials ORDER BY 1")


@pytest.fixture
def site(tmp_path, monkeypatch):
    """A killed server with an upload in a directory that a variable names by a relative path."""
    site = Vesta(tmp_path / "site", settings="hosts = [{ domain = 'example.test' }, { domain = 'localhost' }]")
    site.uploads = site.directory / "uploads"
    with monkeypatch.context() as patch:
        patch.chdir(site.directory)
        patch.setitem(ENVIRONMENT, "VESTA_FILES_DIRECTORY", "uploads")
        with site:
            add_users(site, "ann")
            upload(site.log_in("ann", PASSWORD), b"kept")
    return site


@pytest.fixture
def backup(site, tmp_path):
    command("backup", tmp_path / "backup", "--data", site.data)
    return tmp_path / "backup"


def test_commands_use_the_recorded_configuration(site, backup, tmp_path):
    assert only_file(backup / "files").read_bytes() == b"kept"
    assert (site.data / RECORD).stat().st_mode & 0o077 == 0
    (tmp_path / "users.csv").write_text("username,password\nbob,a password\n")
    command("import", "csv", tmp_path / "users.csv", "--data", site.data)
    assert "bob@example.test" in users(site)
    assert "example.test" in command("export", tmp_path / "export.xml", "--data", site.data)
    assert str(site.uploads) in command("check", "files", "--data", site.data)
    cluster = Vesta(tmp_path / "cluster", new_database(), f"files.directory = '{tmp_path}/shared'")
    cluster.load("sqlite", site.data)
    assert contents(tmp_path / "shared") == contents(site.uploads)

    (site.data / RECORD).unlink()
    shutil.rmtree(tmp_path / "shared")
    assert cluster.load("sqlite", site.data, "--overwrite").count("skipped", "uploaded files", "missing") == 1


def test_the_record_holds_only_what_is_in_effect(vesta):
    with vesta:
        changes = f"telemetry.log = 'warn'\nfiles.directory = '{vesta.directory}/after-restart'"
        vesta.config.write_text(vesta.config.read_text() + changes)
        vesta.process.send_signal(signal.SIGHUP)
        until(lambda: "warn" in (vesta.data / RECORD).read_text())
        vesta.run("serve", succeeds=False)
        assert "after-restart" not in (vesta.data / RECORD).read_text()


def test_a_copied_directory_does_not_change_its_original(site, backup, tmp_path):
    assert str(site.uploads) not in (backup / "backup-configuration.toml").read_text()
    with Vesta(tmp_path / "production", new_database()) as production:
        pass
    for original, what in ((site, "file storage"), (production, "PostgreSQL")):
        run("cp", "-a", original.data, copy := original.directory / "copy")
        error = command("restore", backup, "--data", copy, "--overwrite", succeeds=False)
        assert f"the original's {what}" in error
    assert "copied or moved" in command("migrate", "--data", copy, succeeds=False)
    command("migrate", "--data", production.data)
    assert not (production.data / "vesta.db").exists()


@pytest.mark.migration
def test_a_lost_upload_fails_the_backup_unless_that_is_accepted(site, vesta, tmp_path):
    only_file(site.uploads).unlink()
    assert "incomplete" in command("backup", tmp_path / "first", "--data", site.data, succeeds=False)
    assert not (site.data / "last-backup").exists()
    assert "missing" in command("backup", tmp_path / "first", "--check", succeeds=False)
    assert "lacks 1" in command("backup", tmp_path / "second", "--data", site.data, "--allow-missing-files")
    vesta.run("restore", tmp_path / "first", "--allow-missing-files")
    assert users(vesta) == ["ann@localhost"]


@pytest.mark.migration
def test_any_directory_can_hold_a_backup(site, tmp_path):
    (site.data / "notes.txt").write_text("mine")
    (tmp_path / "empty").mkdir()
    listings = []
    for name in ("check", "empty/.", "a b?c#%41'", site.data / "inside", site.uploads / "inside", "last"):
        command("backup", name, "--data", site.data, cwd=tmp_path)
        command("backup", name, "--check", cwd=tmp_path)
        assert (tmp_path / name).stat().st_mode & 0o077 == 0
        listings.append(set(contents(tmp_path / name)))
    assert Path("notes.txt") in listings[0] and all(it == listings[0] for it in listings)


def test_damage_is_found_before_anything_is_restored(backup, vesta):
    manifest = backup / "manifest.json"
    for path in (backup / "vesta.db", only_file(backup / "files"), next(backup.glob("certificates/*")), manifest):
        intact = path.read_bytes()
        for fault, content in {"missing": None, "truncated": intact[:-1], "altered": b"?" + intact[1:]}.items():
            path.unlink() if content is None else path.write_bytes(content)
            expected = path.name if path == manifest else f"{path.name}: {fault}"
            assert expected in command("backup", backup, "--check", succeeds=False)
            assert expected in vesta.run("restore", backup, succeeds=False)
        path.write_bytes(intact)
    listing = json.loads(manifest.read_text())
    listing["files"]["../outside"] = listing["files"]["vesta.db"]
    manifest.write_text(json.dumps(listing))
    assert "outside the backup" in vesta.run("restore", backup, succeeds=False)
    assert not vesta.data.exists()


def limit_file_size():
    """Makes large writes fail, as a full disk does."""
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, 100_000))


@pytest.mark.migration
def test_a_refused_or_failed_restore_loses_nothing(backup, either, tmp_path):
    before = contents(backup)
    with either:
        add_users(either, "old")
        assert "is running" in either.run("restore", backup, "--overwrite", succeeds=False)
        if either.database:
            elsewhere = ["--data", tmp_path / "other", "--config", either.config]
            assert "is running" in command("restore", backup, "--overwrite", *elsewhere, succeeds=False)
    assert "--overwrite" in either.run("restore", backup, succeeds=False)
    assert "part of the backup" in command("restore", backup, "--data", backup, "--overwrite", succeeds=False)
    either.run("restore", backup, "--overwrite", "--dry-run")
    overwrite = ["restore", backup, "--data", either.data, "--overwrite"]
    assert "cannot write" in command(*overwrite, succeeds=False, preexec_fn=limit_file_size)
    if either.database:
        sql(either, "ALTER TABLE audit_log ADD CONSTRAINT obstacle CHECK (FALSE) NOT VALID")
        assert "obstacle" in command(*overwrite, succeeds=False)
        sql(either, "ALTER TABLE audit_log DROP CONSTRAINT obstacle")
        assert users(either) == ["old@localhost"]
    command(*overwrite)
    assert users(either) == ["ann@localhost"]
    assert contents(backup / "certificates").items() <= contents(either.data / "certificates").items()
    if not either.database:
        (either.data,) = either.data.glob("before-restore-*")
        assert users(either) == ["old@localhost"]
    command("export", tmp_path / "export.xml", "--data", backup)
    assert contents(backup) == before


@pytest.mark.migration
def test_a_corrupt_database_is_replaced(site, backup):
    (site.data / "vesta.db").write_bytes(b"garbage" * 1_000)
    command("restore", backup, "--data", site.data, "--overwrite")
    assert users(site) == ["ann@localhost"]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.migration
def test_root_gives_the_files_to_the_owner_of_the_data_directory(backup, tmp_path):
    vesta = Vesta(tmp_path / "vesta", settings=f"files.directory = '{tmp_path}/vesta/uploads'")
    vesta.data.mkdir()
    os.chown(vesta.data, 4321, 4322)
    vesta.run("restore", backup)
    created = [it.stat() for it in vesta.directory.rglob("*") if it != vesta.config]
    assert {(it.st_uid, it.st_gid) for it in created} == {(4321, 4322)}


@pytest.mark.migration
def test_a_backup_without_a_manifest_is_checked_and_restored(either, tmp_path):
    old = Vesta(tmp_path / "old")
    old.data.mkdir()
    run("tar", "-xf", TESTS / "data/released/9ea2409/backup.tar.gz", "-C", old.data)
    either.run("restore", old.data)
    assert users(either) == users(old) != []
    assert contents(either.data / "files") == contents(old.data / "files")
    only_file(old.data / "files").write_text("cut")
    assert "truncated" in command("backup", old.data, "--check", succeeds=False)
    database = old.data / "vesta.db"
    intact = database.read_bytes()
    database.write_bytes(intact[:40_960] + bytes(4_096) + intact[45_056:])
    assert "vesta.db: " in command("backup", old.data, "--check", succeeds=False)
    database.write_bytes(intact)
    sql(old, "UPDATE _sqlx_migrations SET version = 9999 WHERE version = 1")
    assert "newer release" in either.run("restore", old.data, "--overwrite", "--allow-missing-files", succeeds=False)


@pytest.mark.migration
def test_a_backup_does_not_migrate_postgres(vesta, tmp_path):
    old = Vesta(tmp_path / "old", new_database())
    psql(old.database, (TESTS / "data/released/9ea2409/postgres.sql").read_text())
    versions = "SELECT version FROM _sqlx_migrations ORDER BY 1"
    before = sql(old, versions)
    old.run("backup", vesta.data, "--without-uploads")
    assert sql(old, versions) == sql(vesta, versions) == before
    vesta.run("migrate")
    assert users(vesta) == users(old)


@pytest.fixture
def s3(tmp_path):
    """The settings for a MinIO with the buckets `old`, `new` and `moved`."""
    for bucket in ("old", "new", "moved"):
        (tmp_path / "minio" / bucket).mkdir(parents=True)
    (tmp_path / "secret").write_text("long-secret")
    address = f"127.0.0.1:{free_port()}"
    arguments = ["server", "--address", address, "--console-address", f"127.0.0.1:{free_port()}", tmp_path / "minio"]
    variables = {"MINIO_ROOT_USER": "vesta", "MINIO_ROOT_PASSWORD": "long-secret", "MINIO_UPDATE": "off"}
    with background([tool("minio"), *arguments], env=ENVIRONMENT | variables):
        until(lambda: answers(f"http://{address}/minio/health/cluster"))
        yield f"""[files]
            s3_endpoint = 'http://{address}'
            s3_access_key_id = 'vesta'
            s3_secret_file = '{tmp_path}/secret'
            """


@pytest.mark.migration
def test_uploads_in_s3(s3, tmp_path):
    old, new = (Vesta(tmp_path / name, settings=f"{s3}s3_bucket = '{name}'") for name in ("old", "new"))
    moved = Vesta(tmp_path / "moved", new_database(), f"{s3}s3_bucket = 'moved'")
    content = os.urandom(12_000_000)
    with old:
        add_users(old, "ann")
        url = upload(old.log_in("ann", PASSWORD), content)
        command("backup", tmp_path / "full", "--data", old.data)
        command("backup", tmp_path / "small", "--data", old.data, "--without-uploads")
    assert "nothing was restored" in new.run("restore", tmp_path / "small", succeeds=False)
    old.run("restore", tmp_path / "small", "--overwrite")
    new.run("restore", tmp_path / "full")
    moved.load("sqlite", old.data)
    for vesta in (new, moved):
        with vesta:
            assert download(vesta, url) == content
    (tmp_path / "secret").write_text("wrong")
    assert "cannot read the S3 bucket" in command("backup", tmp_path / "denied", "--data", old.data, succeeds=False)
    (old.data / RECORD).unlink()
    assert "are not part of it" in old.run("backup", tmp_path / "unrecorded")
