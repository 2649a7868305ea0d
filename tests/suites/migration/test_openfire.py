import json
import subprocess
import time
import tomllib

import openfire
import pytest
from harness import run
from installation import Vesta, new_database, psql, running_mariadb
from openfire import PASSWORDS
from vesta_process import BINARY, ENVIRONMENT

from xmpp import PUBSUB, Refused, find_all, text

DEN = "den@private.localhost"


def in_postgres(tables):
    psql(url := new_database(), "\n".join(openfire.sql(tables)).replace("MEDIUMTEXT", "TEXT"))
    return url


def check_everything(vesta):
    clients = {name: vesta.log_in(name, password) for name, password in PASSWORDS.items() if name != "dan"}
    with pytest.raises(Refused, match="not-authorized"):
        vesta.log_in("dan", PASSWORDS["dan"])
    ann, cleo = clients["ann"], clients["cléo"]
    assert ann.roster() == {
        "ben@localhost": ("B\ufffd", "both", None, ["R&D"]),
        "cléo@localhost": ("Cléo", "both", None, ["Our team"]),
        "far@example.net": (None, "none", "subscribe", []),
    }
    assert [text(ann.vcard(), name) for name in ("FN", "NICKNAME", "USERID")] == [
        "Ann O'Hara",
        "annie",
        "ann@example.org",
    ]
    assert text(clients["eve"].vcard("ann@localhost"), "BINVAL") == "AAAA", "a stranger sees the photo"
    assert ann.blocked() == ["spam.example"]
    assert text(ann.private("<prefs xmlns='urn:x:prefs'/>"), "prefs") == "dark"
    assert [it.get("jid") for it in find_all(ann.private("<storage xmlns='storage:bookmarks'/>"), "conference")] == [
        DEN
    ]
    assert [it.get("id") for it in find_all(ann.items("urn:xmpp:bookmarks:1"), "item")] == [DEN]
    assert cleo.items("urn:x:prefs", "ann@localhost").get("type") == "error"
    assert [it.text for it in find_all(cleo.items("news", "pubsub.localhost"), "entry")] == ["first", openfire.LONG]
    subscriptions = cleo.iq(f"<pubsub xmlns='{PUBSUB}'><subscriptions/></pubsub>", "pubsub.localhost")
    assert [it.get("node") for it in find_all(subscriptions, "subscription")] == ["news"]

    assert [text(it, "body") for it in ann.archive()] == ["hello", "from afar", "whispered"]
    assert [text(it, "body") for it in clients["ben"].archive()] == ["hello", "whispered"]
    messages = ann.offline(2)
    assert [text(it, "body") for it in messages] == ["it's one", "two\nlines \\u0041 🎉"]
    assert find_all(messages[0], "delay")[0].get("stamp").startswith("2023-11-14T22:13:20")
    assert text(ann.expect(lambda it: it.get("type") == "subscribe")[0], "status") == "Hi"

    *history, subject = cleo.join(f"{DEN}/Cléo", "open up")
    assert [(it.get("from"), text(it, "body")) for it in history] == [
        (f"{DEN}/Benny", "before the log"),
        (f"{DEN}/Ann", "no stanza"),
        (f"{DEN}/Benny", "logged"),
    ]
    assert text(subject, "subject") == "Plain <text>"
    assert not [it for message in cleo.archive(DEN) for it in message.iter() if "jid" in it.attrib], (
        "the room is anonymous"
    )
    assert ann.affiliations(DEN) == {
        "ann": ("owner", None),
        "ben": ("member", "Benny"),
        "cléo": ("member", None),
        "dan": ("outcast", None),
    }
    expected = {
        "roomname": ["Den"],
        "membersonly": ["1"],
        "publicroom": ["0"],
        "maxusers": ["12"],
        "allowpm": ["none"],
        "presencebroadcast": ["moderator"],
    }
    assert expected.items() <= ann.room_configuration(DEN).items()
    listed = ann.iq("<query xmlns='http://jabber.org/protocol/disco#items'/>", "conference.localhost")
    assert [it.get("name") for it in find_all(listed, "item")] == ["The Hall"]
    assert [it["room"] for it in json.loads(vesta.ctl("--json", "room", "list", "localhost"))["items"]] == [
        DEN,
        "hall@conference.localhost",
    ]
    assert "ben@localhost\tadministrator" in vesta.ctl("role", "list")


def test_an_embedded_database(either, home):
    report = either.load("openfire", home)
    assert (report.count("imported", "accounts"), report.subjects("skipped", "accounts")) == (5, ["no spaces"])
    assert (report.subjects("skipped", "contacts"), report.subjects("skipped", "vCards")) == (["ann a@b@c"], ["ben"])
    with either:
        check_everything(either)


@pytest.mark.parametrize("form", ["live", "--column-inserts", "--no-owner"])
@pytest.mark.migration
def test_postgres_and_its_dumps(vesta, home, form):
    source = in_postgres(openfire.tables())
    if form != "live":
        run("pg_dump", form, "--file", home / "dump.sql", source)
        source = home / "dump.sql"
    vesta.load("openfire", source, "--security-xml", home / "conf/security.xml")
    with vesta:
        check_everything(vesta)


@pytest.mark.migration
def test_mysql(vesta, home):
    with running_mariadb(home) as client:
        start = "CREATE DATABASE openfire CHARACTER SET utf8mb4; USE openfire; SET sql_mode = 'NO_BACKSLASH_ESCAPES';"
        script = "\n".join([start, *openfire.sql(openfire.tables())])
        run("mariadb", *client, "--default-character-set=utf8mb4", input=script)
        url = f"mysql://root@127.0.0.1:{client[-1].removeprefix('--port=')}/openfire"
        vesta.load("openfire", url, "--security-xml", home / "conf/security.xml")
    with vesta:
        check_everything(vesta)


def test_a_dry_run_reports_the_same_and_writes_nothing(vesta, home):
    dry = vesta.load("openfire", home, "--dry-run")
    assert not vesta.data.exists()
    assert dry.lines == vesta.load("openfire", home).lines
    before = vesta.dump()
    assert vesta.load("openfire", home, "--dry-run", "--overwrite").count("changed", "accounts", "replaced") == 5
    assert vesta.dump() == before


@pytest.mark.migration
def test_existing_accounts_stay_unless_told_otherwise(either, home):
    with either:
        either.ctl("user", "add", "ann@localhost", text="her own\n")
        assert "a server is using this database" in either.run(
            "import", "openfire", home, "--overwrite", succeeds=False
        )
        assert either.load("openfire", home).count("skipped", "accounts", "already there") == 1
        ann = either.log_in("ann", "her own")
        assert (ann.blocked(), ann.archive()) == ([], [])
    before = either.export().read_text()
    assert either.load("openfire", home).count("imported", "accounts") == 0
    assert either.export().read_text() == before
    either.load("openfire", home, "--overwrite")
    with either:
        check_everything(either)


@pytest.mark.migration
def test_a_killed_import_continues_without_duplicates(tmp_path):
    tables, count = openfire.tables(), 60_000
    tables["ofMessageArchive"][1].extend(
        (10 + n, "ann@localhost", "pc", "ben@localhost", None, openfire.T + n // 3, None, f"m{n}", None)
        for n in range(count)
    )
    home, vesta = openfire.write_embedded(tmp_path / "openfire", tables), Vesta(tmp_path / "vesta", new_database())
    vesta.run("migrate")
    with subprocess.Popen(vesta.command("import", "openfire", home), env=ENVIRONMENT) as process:
        while psql(vesta.database, "SELECT COUNT(*) FROM log_entries") == "0" and process.poll() is None:
            time.sleep(0.01)
        process.kill()
    assert 0 < int(psql(vesta.database, "SELECT COUNT(*) FROM log_entries")) < 2 * count
    assert vesta.load("openfire", home).count("imported", "accounts") == 5
    assert (
        psql(vesta.database, "SELECT COUNT(*), COUNT(DISTINCT (owner, stanza)) FROM log_entries")
        == f"{2 * count + 10}|{2 * count + 10}"
    )


def test_without_security_xml_the_scram_keys_are_used(vesta, home):
    (home / "conf/security.xml").unlink()
    report = vesta.load("openfire", home)
    assert (report.subjects("changed", "accounts"), report.subjects("skipped", "accounts")) == (
        ["ann@localhost"],
        ["eve", "no spaces"],
    )


def test_a_running_openfire_is_refused(vesta, home):
    (home / "embedded-db/openfire.log").write_text("INSERT INTO OFID VALUES(1,1)")
    assert "stop it cleanly" in vesta.run("import", "openfire", home, succeeds=False)


def test_the_configuration_is_valid_and_shows_no_secret(vesta, tmp_path):
    settings = {
        "provider.auth.className": "org.jivesoftware.openfire.ldap.LdapAuthProvider",
        "provider.user.className": "org.jivesoftware.openfire.ldap.LdapUserProvider",
        "ldap.host": "localhost", "ldap.port": "636", "ldap.sslEnabled": "true", "ldap.baseDN": 'dc="example",dc="org"', "ldap.adminDN": "cn=reader",
        "ldap.searchFilter": "(objectClass=user)", "xmpp.server.permission": "whitelist", "xmpp.component.socket.active": "true",
    }  # fmt: skip
    tables = openfire.tables(
        [*((*it, 0) for it in settings.items()), ("ldap.adminPassword", openfire.encrypt("hush", "Blowfish-CBC"), 1)]
    )
    tables["ofRemoteServerConf"] = (
        "xmppDomain permission",
        [("friend.example", "allowed"), ("foe.example", "blocked")],
    )
    tables["ofExtComponentConf"] = ("subdomain secret permission", [("irc", "hush", "allowed")])
    tables["ofRoster"][1].append((9, "from.ldap", "ann@localhost", 1, -1, -1, None, None))
    home, saved = openfire.write_embedded(tmp_path / "openfire", tables), tmp_path / "new.toml"
    assert "hush" not in vesta.run("import", "openfire", home, "--dry-run")
    assert vesta.load("openfire", home, "--write-config", saved).count("imported", "accounts") == 6
    run(BINARY, "config", "check", "--config", saved, env=ENVIRONMENT)
    config = tomllib.loads(saved.read_text())
    expected = {
        "urls": ["ldaps://localhost:636"],
        "base_dn": "dc=example,dc=org",
        "bind_password": "hush",
        "user_filter": "(objectClass=user)",
    }
    assert expected.items() <= config["authentication"]["ldap"].items()
    assert config["modules"]["muc"] == {"subdomain": "conference", "additional_services": ["private"]}
    assert (config["federation"]["allow"], config["components"]["external"]) == (
        ["friend.example"],
        [{"domain": "irc.localhost", "secret": "hush"}],
    )


def test_an_account_with_only_sha1_keys_logs_in_and_gains_the_others(vesta, home):
    vesta.load("openfire", home)
    password = PASSWORDS["ben"]
    with vesta:
        for name, condition in [("ben", "invalid-mechanism"), ("nobody", "not-authorized")]:
            with pytest.raises(Refused, match=condition):
                vesta.log_in(name, password, mechanism="SCRAM-SHA-256")
        with pytest.raises(Refused, match="not-authorized"):
            vesta.log_in("ben", "wrong", mechanism="PLAIN")
        assert "SCRAM-SHA-512" in vesta.offered("ann") and "SCRAM-SHA-512" in vesta.offered("nobody")
        assert vesta.offered("ben") == ["SCRAM-SHA-1-PLUS", "SCRAM-SHA-1", "PLAIN"]
        assert vesta.logs_in_to_console("ben@localhost", password)
        for mechanism in ("SCRAM-SHA-1", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "SCRAM-SHA-1"):
            vesta.log_in("ben", password, mechanism=mechanism)


def test_the_sharing_of_a_group_can_be_changed(vesta, home):
    vesta.load("openfire", home)
    with vesta:
        ann = vesta.log_in("ann", PASSWORDS["ann"])
        assert "dan@localhost" not in ann.roster()
        vesta.ctl("group", "configure", "localhost", "Secret", "--label", "Known")
        ann.expect(lambda it: it.get("type") == "set" and text(it, "group") == "Known")
        vesta.ctl("group", "configure", "localhost", "Team", "--hidden")
        ann.expect(lambda it: any(item.get("subscription") == "remove" for item in find_all(it, "item")))
        assert sorted(ann.roster()) == ["ben@localhost", "dan@localhost", "far@example.net"]
