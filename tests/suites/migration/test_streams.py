"""Standard input and output in place of files, and series of backups."""

import gzip
import io
import os
import pty
import signal
import subprocess
import tarfile
import zipfile

import exports
import openfire
import pytest
import test_backup
from administration import PASSWORD, add_users
from harness import run, until
from installation import Vesta, new_database
from test_backup import contents, only_file, users
from test_own_data import upload
from vesta_process import BINARY, ENVIRONMENT

s3 = test_backup.s3
CSV = b"username,password\nbob,a long password\n"
XML = b"<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'><user name='cy' password='x'/></host></server-data>"
VARIABLES = {name: value for name, value in ENVIRONMENT.items() if name != "TMPDIR"}


def spools(vesta):
    return list(vesta.directory.rglob(".vesta-spool-*"))


def pipe(vesta, *arguments, data=b"", fails_with=None, **options):
    options = {"input": data, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "cwd": vesta.directory} | options
    result = subprocess.run(vesta.command(*arguments), env=VARIABLES, check=False, **options)
    assert (result.returncode != 0) == bool(fails_with), result.stderr
    assert (fails_with or "") in result.stderr.decode()
    assert not spools(vesta)
    return result.stdout


def pack(files):
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(str(name))
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return output.getvalue()


def unpack(data):
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        return {it.name: archive.extractfile(it).read() for it in archive}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with Vesta(tmp_path_factory.mktemp("streams") / "site") as site:
        add_users(site, "ann")
        yield site


@pytest.fixture
def uploaded(site):
    if not contents(site.data / "files"):
        upload(site.log_in("ann", PASSWORD), b"an uploaded file")
    return only_file(site.data / "files")


def test_a_streamed_backup_is_checked_restored_and_imported(site, uploaded, vesta, tmp_path):
    backup = pipe(site, "backup", "-")
    nested = gzip.compress(pack({f"./monday/{name}": it for name, it in unpack(backup).items()}))
    for data in (backup, nested):
        assert b"Uploaded files: 1" in pipe(site, "backup", "-", "--check", data=data)
    pipe(site, "backup", "-", "--check", data=backup.replace(b"an uploaded", b"an altered "), fails_with="checksum")
    for data in (backup[:-1024], backup[: len(backup) // 2], nested[:-4]):
        pipe(vesta, "restore", "-", data=data, fails_with="truncated")
    assert not vesta.data.exists()
    pipe(vesta, "restore", "-", data=nested)
    assert only_file(vesta.data / "files").read_bytes() == uploaded.read_bytes()
    cluster = Vesta(tmp_path / "cluster", new_database())
    pipe(cluster, "import", "sqlite", "-", data=backup)
    assert users(cluster) == users(vesta) == users(site)


def test_exports_hold_only_data(site, vesta):
    # The server records an earlier login in the background, which can fall between two exports.
    until(lambda: pipe(site, "export", "-") == site.export().read_bytes())
    assert "account.xml" in zipfile.ZipFile(io.BytesIO(pipe(site, "export", "-", "--account", "ann@localhost"))).namelist()
    assert pipe(site, "export", "-", "--account", "nobody@localhost", fails_with="nobody") == b""
    pipe(vesta, "import", "xep0227", "-", data=pipe(site, "export", "-", "--for", "prosody"))
    assert users(vesta) == users(site)


@pytest.mark.parametrize(("kind", "content", "name"), [("csv", CSV, "bob"), ("xep0227", XML, "cy")])
def test_an_archive_carries_the_rename_map(site, kind, content, name):
    data = pack({"in/data.xml": content, "in/._data.xml": b"\0", "map.csv": f"{name},{kind}".encode()})
    report = pipe(site, "import", kind, "-", "--rename-map", "./map.csv", "--report", "-", data=data)
    assert report.decode("utf-8-sig").startswith("outcome,") and b"Imported:" not in report
    assert f"{kind}@localhost" in users(site)


def test_openfire_reads_the_same_from_a_stream(vesta, home, tmp_path):
    def counts(*arguments, data=b""):
        return pipe(vesta, "import", "openfire", *arguments, "--dry-run", data=data).split(b"Changed:")[0]

    assert counts("-", data=pack({f"opt/openfire/{name}": it for name, it in contents(home).items()})) == counts(home)
    dump, security = exports.mysqldump(openfire.tables()).encode(), home / "conf/security.xml"
    (tmp_path / "dump.sql").write_bytes(dump)
    expected = counts(tmp_path / "dump.sql", "--security-xml", security)
    assert counts("-", data=pack({"dump.sql": dump, "etc/security.xml": security.read_bytes()})) == expected
    assert counts("-", "--security-xml", security, data=dump) == expected
    assert counts(tmp_path / "dump.sql", "--security-xml", "-", data=security.read_bytes()) == expected
    written = pipe(vesta, "import", "openfire", home, "--dry-run", "--write-config", "-")
    vesta.load("openfire", home, "--dry-run", "--write-config", tmp_path / "written.toml")
    assert written == (tmp_path / "written.toml").read_bytes()


@pytest.mark.parametrize(
    ("arguments", "data", "cause"),
    [
        ("csv -", b"", "-i without -t"),
        ("csv -", CSV[:-3], "truncated"),
        ("csv -", gzip.compress(CSV)[:-9], "truncated"),
        ("csv - --rename-map -", CSV, "only one input"),
        ("csv - --report - --json", CSV, "only one of"),
        ("xep0227 -", XML.split(b"</host>")[0], "ends inside an element"),
        ("xep0227 -", pack({"a.xml": XML, "b.xml": XML})[:1024], "truncated"),
        ("xep0227 -", pack({"../a.xml": XML}), "outside the archive"),
        ("sqlite -", CSV, "not a tar archive"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_a_bad_stream_imports_nothing(site, arguments, data, cause):
    before = users(site)
    pipe(site, "import", *arguments.split(), data=data, fails_with=cause)
    assert users(site) == before


@pytest.mark.parametrize("command", ["backup", "export"])
def test_a_terminal_or_a_closed_pipe_is_an_error(site, command):
    (site.data / "last-backup").unlink(missing_ok=True)
    (controller, terminal), (reader, writer) = pty.openpty(), os.pipe()
    os.close(reader)
    pipe(site, command, "-", stdout=terminal, fails_with="is a terminal")
    pipe(site, command, "-", stdout=writer, fails_with="Broken pipe")
    for descriptor in (controller, terminal, writer):
        os.close(descriptor)
    assert not (site.data / "last-backup").exists()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_signal_leaves_no_spool(site, number):
    with subprocess.Popen(site.command("import", "csv", "-"), stdin=subprocess.PIPE, env=VARIABLES, bufsize=0) as process:
        process.stdin.write(CSV * 100)
        until(lambda: list(site.data.glob(".vesta-spool-*/stream/input")))
        backup = subprocess.run(site.command("backup", "-"), env=VARIABLES, capture_output=True, check=True).stdout
        assert "spool" not in str(list(unpack(backup))) and len(spools(site)) == 1
        process.send_signal(number)
        assert process.wait() != 0
    assert bool(spools(site)) == (number == signal.SIGKILL)
    pipe(site, "import", "csv", "-", "--dry-run", data=CSV)


@pytest.mark.migration
def test_a_pipe_that_nobody_reads_ends_the_command(site):
    reader, writer = os.pipe()
    with open(reader), open(writer, "w") as output:
        pipe(site, "backup", "-", stdout=output, fails_with="nothing has read")


def test_ctl_reads_standard_input(site):
    site.ctl("user", "import", "localhost", "-", text="username,password\ndee,a long password\n")
    assert "dee@localhost" in users(site)
    assert "truncated" in site.ctl("user", "import", "localhost", "-", text=CSV[:-3].decode(), succeeds=False)


def listed(vesta, series):
    return [line.split("\t")[0] for line in pipe(vesta, "backup", series, "--list").decode().splitlines()]


def test_a_series_is_pruned_only_after_a_complete_backup(site, uploaded, vesta):
    series = site.directory / "series"
    series.mkdir()
    for name in ("vesta-20200101T000000Z.tar.gz", "vesta-29990101T000000Z.tar.gz", "vesta-mine.tar.gz"):
        (series / name).touch()
    before = contents(series)
    hidden = uploaded.rename(site.directory / "hidden")
    pipe(site, "backup", series, "--keep", "1", fails_with="incomplete")
    assert contents(series) == before
    pipe(site, "backup", series, "--keep", "2", "--allow-missing-files")
    assert len(listed(site, series)) == 2 and "20200101" not in str(listed(site, series))
    hidden.rename(uploaded)
    pipe(site, "backup", series, "--keep", "1")
    (newest,) = listed(site, series)
    assert (series / "vesta-mine.tar.gz").exists()
    assert "vesta.db" in unpack(pipe(site, "backup", newest, "--fetch"))
    pipe(vesta, "restore", newest)
    pipe(vesta, "restore", newest, "--overwrite")
    assert b": 1." in pipe(vesta, "restore", "--delete-replaced")
    assert not list(vesta.data.glob("before-restore-*"))
    assert users(vesta) == users(site)


@pytest.mark.migration
def test_a_series_in_a_bucket(s3, tmp_path):
    old, new = (Vesta(tmp_path / name, settings=f"{s3}s3_bucket = '{name}'") for name in ("old", "new"))
    with old:
        add_users(old, "ann")
        upload(old.log_in("ann", PASSWORD), os.urandom(12_000_000))
    pipe(old, "backup", "s3://old/daily", "--keep", "1", fails_with="of their own")
    pipe(old, "backup", "s3://moved", "--keep", "1")
    until(lambda: b"Deleted" in pipe(old, "backup", "s3://moved/daily/", "--keep", "1"))
    (outer,), (newest,) = listed(old, "s3://moved"), listed(old, "s3://moved/daily")
    assert "vesta.db" in unpack(pipe(old, "backup", outer, "--fetch"))
    pipe(new, "restore", f"{newest}.x", fails_with="has no")
    assert b"uploaded files (1)" in pipe(new, "restore", newest)
    assert users(new) == users(old)


@pytest.mark.migration
def test_a_series_in_a_bucket_with_uploads_in_a_directory(s3, tmp_path):
    old, new = (Vesta(tmp_path / name, settings=s3) for name in ("old", "new"))
    with old:
        add_users(old, "ann")
        upload(old.log_in("ann", PASSWORD), b"an uploaded file")
    pipe(old, "backup", "s3://moved", "--keep", "1")
    pipe(new, "restore", *listed(new, "s3://moved"))
    assert only_file(new.data / "files").read_bytes() == b"an uploaded file"


def test_a_cluster_without_a_file_storage_discards_uploads_only_on_request(site, uploaded, tmp_path):
    backup = pipe(site, "backup", "-")
    cluster = Vesta(tmp_path / "cluster", new_database(), settings="cluster.join = ['127.0.0.1:1']")
    for options in (["--dry-run"], ["--allow-missing-files"]):
        pipe(cluster, "restore", "-", *options, data=backup, fails_with="--discard-uploads")
    assert b"without the uploaded files (1)" in pipe(cluster, "restore", "-", "--discard-uploads", data=backup)
    assert not (cluster.data / "files").exists()
    assert users(cluster) == users(site)
    assert b"Uploaded files: 0" in pipe(cluster, "backup", "-", "--check", data=pipe(cluster, "backup", "-"))


def test_the_chat_pages_archive_is_read_from_standard_input(tmp_path):
    assert "checksum differs" in run(BINARY, "chat-page", "install", "--archive", "-", input="other", cwd=tmp_path, succeeds=False)
