"""CSV files, backups, the move to PostgreSQL, and one account's data."""

import io
import re
import urllib.request
import zipfile

import pytest
from installation import Vesta, new_database
from openfire import PASSWORDS
from test_openfire import DEN, check_everything

from xmpp import Refused, find_all, text

HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def upload(client, content):
    slot = client.iq(
        f"<request xmlns='urn:xmpp:http:upload:0' filename='naïve.txt' size='{len(content)}'/>", "upload.localhost"
    )
    put, get = (find_all(slot, name)[0].get("url") for name in ("put", "get"))
    HTTP.open(urllib.request.Request(put, content, method="PUT")).close()
    return get


def download(vesta, url):
    with HTTP.open(re.sub(r":\d+/", f":{vesta.web}/", url, count=1)) as response:
        return response.read()


@pytest.mark.parametrize("is_online", [False, True])
def test_users_from_csv(tmp_path, is_online):
    vesta, path = Vesta(tmp_path / "vesta", settings="authentication.password_length_min = 4"), tmp_path / "users.csv"

    def load(rows, *options):
        path.write_bytes(f"Staff\r\n\r\nE-Mail;User Name;Password;Name\r\n{rows}".encode("utf-16"))
        if not is_online:
            return vesta.run("import", "csv", path, *options)
        with vesta:
            return vesta.ctl("user", "import", "localhost", path, *options)

    assert "accounts" in load(";dry;secret;", "--dry-run")
    assert re.search(r"fewer than 4 characters\s+line 5", load("zoe@example.org;Zoë;first one;<Zoë>\r\n;bob;pw;\r\n"))
    assert "already there" in load(";zoë;second one;\r\n")
    with vesta:
        assert [line.split("\t")[0] for line in vesta.ctl("user", "list", "localhost").splitlines()] == [
            "zoë@localhost"
        ]
        vesta.log_in("zoë", "first one")
    load("new@example.org;zoë;third one;\r\n", "--overwrite")
    with vesta:
        card = vesta.log_in("zoë", "third one").vcard()
        assert (text(card, "FN"), text(card, "USERID")) == ("<Zoë>", "new@example.org")
        assert "third one" not in vesta.dump()


@pytest.mark.migration
def test_a_backup_of_a_running_process_is_restored_and_moved_to_postgres(vesta, home, tmp_path):
    vesta.load("openfire", home)
    restored = Vesta(tmp_path / "restored")
    cluster = Vesta(tmp_path / "cluster", new_database(), f"files.directory = '{tmp_path}/shared'")
    with vesta:
        ben = vesta.log_in("ben", PASSWORDS["ben"])
        url = upload(ben, b"kept")
        ben.exchange("<message to='eve@localhost' type='chat'><body>back\\slash\tfindable</body></message>")
        vesta.run("backup", restored.data)
        assert "exists already" in vesta.run("backup", restored.data, succeeds=False)
        vesta.run("backup", tmp_path / "missing/parent")
        assert (tmp_path / "missing/parent/vesta.db").is_file()
    assert cluster.load("sqlite", restored.data, "--dry-run").count("imported", "credentials") == 11
    assert "ann@localhost" not in cluster.dump()
    assert cluster.load("sqlite", restored.data).count("imported", "uploaded files") == 1
    assert "has accounts already" in cluster.run("import", "sqlite", restored.data, succeeds=False)
    cluster.load("sqlite", restored.data, "--overwrite")
    assert cluster.export().read_text() == restored.export().read_text() == vesta.export().read_text()
    for server in (restored, cluster):
        with server:
            assert download(server, url) == b"kept"
            assert "slash" in server.ctl("archive", "search", "localhost", "a test", "--text", "findable")
            server.ctl("user", "add", "new@localhost", text="new\n")
            server.log_in("new", "new")


def test_an_imported_server_works_after_the_move_to_postgres(vesta, home, tmp_path):
    vesta.load("openfire", home)
    cluster = Vesta(tmp_path / "cluster", new_database())
    vesta.load("sqlite", vesta.data, "--to", cluster.database)
    with cluster:
        check_everything(cluster)


def test_one_account_is_exported_and_then_erased_everywhere(either, home):
    either.load("openfire", home)
    with either:
        ben, ann = (either.log_in(name, PASSWORDS[name]) for name in ("ben", "ann"))
        either.ctl("user", "set-profile", "ben@localhost", "--name", "Canary")
        upload(ben, b"a file")
        ben.join("hall@conference.localhost/Ben")
        for stanza in ("<body>canary</body>", "<body>another canary</body>"):
            ben.exchange(f"<message to='hall@conference.localhost' type='groupchat'>{stanza}</message>")
        ben.expect(lambda it: text(it, "body") == "another canary")
        ben.exchange("<message to='ann@localhost' type='chat'><body>canary</body></message>")
        ann.join(f"{DEN}/Ann", "open up")

        token = either.ctl("token", "create", "test", "administrator").split()[-1]
        request = urllib.request.Request(
            f"{either.console}/api/v1/users/ben@localhost/export", headers={"Authorization": f"Bearer {token}"}
        )
        for content in (HTTP.open(request).read(), either.export("--account", "ben@localhost").read_bytes()):
            archive = zipfile.ZipFile(io.BytesIO(content))
            account, elsewhere, file = (archive.read(name).decode() for name in archive.namelist())
            assert (archive.namelist()[2].split("/")[2], file) == ("naïve.txt", "a file")
            assert "<body>canary" in account and "Canary" in account and "stored-key" not in account
            assert re.findall("<body>(.*?)<", elsewhere) == ["before the log", "logged", "canary", "another canary"]
            assert "nick='Benny'" in elsewhere

        assert "1 files, 1 roster entries, and 8 messages" in either.ctl("user", "erase", "ben@localhost")
        with pytest.raises(Refused):
            either.log_in("ben", PASSWORDS["ben"])
        assert "ben@localhost" not in ann.roster()
        assert [text(it, "body") for it in either.log_in("cléo", PASSWORDS["cléo"]).join(f"{DEN}/C", "open up")] == [
            "no stanza",
            None,
        ]
        assert [text(it, "body") for it in ann.archive()] == ["from afar", "whispered"]
        assert not [path for path in (either.data / "files").rglob("*") if path.is_file()]
        traces = [
            line
            for line in either.dump().splitlines()
            if re.search("(?i)canary|ben@", line) and "user.erase" not in line
        ]
        assert [line for line in traces if not re.fullmatch(r"(pending_removals \(')?ben@localhost(',\))?", line)] == []
