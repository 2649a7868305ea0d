import contextlib
import re
from pathlib import Path

import pytest
from harness import run
from installation import Vesta, new_database
from openfire import PASSWORDS
from test_openfire import check_everything

from xmpp import PUBSUB, Client, Refused, find_all, text

PEERS = Path(__file__).parents[3] / "loadtest/peers"
START = "<server-data xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude'><host jid='localhost'>"
END = "</host></server-data>"
STORES = '{ "accounts", "roster", "vcard", "private", "archive-archive", "pep-pubsub" }'


@contextlib.contextmanager
def running(peer, directory, *options):
    directory.mkdir(exist_ok=True)
    facts = run(PEERS / peer, "start", directory, *options)
    try:
        yield int(re.search(r"starttls=\S+:(\d+)", facts)[1])
    finally:
        run(PEERS / peer, "stop", directory)


def fill(port):
    """What Romeo and Juliet do on their old server."""
    romeo, juliet = (Client(port, f"{name}@localhost", "pässword") for name in ("romeo", "juliet"))
    juliet.iq(
        "<query xmlns='jabber:iq:roster'><item jid='nurse@example.net' name='Nurse &amp; co'><group>Home</group></item></query>",
        kind="set",
    )
    juliet.iq("<vCard xmlns='vcard-temp'><FN>Juliet Capulet</FN></vCard>", kind="set")
    juliet.iq("<query xmlns='jabber:iq:private'><notes xmlns='urn:x:notes'>poison</notes></query>", kind="set")
    juliet.iq(
        f"<pubsub xmlns='{PUBSUB}'><publish node='urn:x:mood'><item id='now'><mood xmlns='urn:x:mood'>sad</mood></item></publish></pubsub>",
        kind="set",
    )
    juliet.iq("<block xmlns='urn:xmpp:blocking'><item jid='paris@example.net'/></block>", kind="set")
    romeo.exchange("<presence to='juliet@localhost' type='subscribe'/>")
    for body in ("one", "two &lt; three"):
        romeo.exchange(f"<message to='juliet@localhost' type='chat'><body>{body}</body></message>")


def check_filled(port):
    juliet = Client(port, "juliet@localhost", "pässword")
    assert juliet.roster() == {"nurse@example.net": ("Nurse & co", "none", None, ["Home"])}
    assert text(juliet.private("<notes xmlns='urn:x:notes'/>"), "notes") == "poison"
    assert text(juliet.vcard(), "FN") == "Juliet Capulet"
    return juliet


def test_export_import_export_gives_the_same_file(vesta, home, tmp_path):
    vesta.load("openfire", home)
    with vesta:
        for name in ("romeo", "juliet"):
            vesta.ctl("user", "add", f"{name}@localhost", text="pässword\n")
        fill(vesta.port)
        first = vesta.export()
    copy = Vesta(tmp_path / "copy", new_database())
    assert not [line for line in copy.load("xep0227", first).lines if line["outcome"] == "skipped"]
    assert copy.export().read_text().splitlines() == first.read_text().splitlines()
    with copy:
        check_everything(copy)
        juliet = check_filled(copy.port)
        assert (
            [text(it, "body") for it in juliet.offline(2)]
            == [text(it, "body") for it in juliet.archive()]
            == ["one", "two < three"]
        )


def migrate_prosody(directory, source, target):
    """Runs Prosody's migrator between its own storage and XEP-0227 files, both of which are in its data directory."""
    config = directory / "migrator.cfg.lua"
    config.write_text(
        f"""input {{ hosts = {{ localhost = {STORES} }}; type = "{source}"; path = "{directory}/data" }}
        output {{ type = "{target}"; path = "{directory}/data" }}"""
    )
    # Debian's script has its data directory built in.
    script = re.sub(
        r"CFG_DATADIR=.*", f"CFG_DATADIR='{directory}/data';", Path("/usr/bin/prosody-migrator").read_text(), count=1
    )
    (directory / "migrator").write_text(script)
    (directory / "migrator").chmod(0o755)
    run(directory / "migrator", f"--config={config}", "--root", "--keep-going", "input", "output")


def test_from_prosody_and_back(vesta, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    with running("prosody", old, "--archive") as port:
        for name in ("romeo", "juliet"):
            run("prosodyctl", "--config", old / "prosody.cfg.lua", "register", name, "localhost", "pässword")
        fill(port)
    migrate_prosody(old, "internal", "xep0227")
    assert vesta.load("xep0227", old / "data").count("imported", "accounts") == 2
    new.mkdir()
    with vesta:
        juliet = check_filled(vesta.port)
        juliet.exchange("<presence/>")
        assert juliet.expect(lambda it: it.get("type") == "subscribe")[0].get("from") == "romeo@localhost"
        assert [text(it, "body") for it in juliet.archive()] == ["one", "two < three"]
        assert text(juliet.items("urn:x:mood"), "mood") == "sad"
    vesta.export("--for", "prosody").rename(new / "data")
    migrate_prosody(new, "xep0227", "internal")
    with running("prosody", new, "--archive") as port:
        juliet = check_filled(port)
        assert [text(it, "body") for it in juliet.archive()] == ["one", "two < three"]
        assert text(juliet.items("urn:x:mood"), "mood") == "sad"


def in_ejabberd(directory, *calls):
    """Starts a stopped ejabberd for some calls."""
    libraries = re.search(r"(?m)^(.*)/ejabberd-[^/]*/ebin$", run("dpkg", "-L", "ejabberd"))[1]
    variables = [
        f"ERL_LIBS={libraries}",
        f"HOME={directory}",
        "EJABBERD_CONFIG_PATH=ejabberd.yml",
        "EJABBERD_LOG_PATH=log",
    ]
    run(
        "env",
        *variables,
        "erl",
        "-noinput",
        "-mnesia",
        "dir",
        '"data/ejabberd"',
        "-s",
        "ejabberd",
        "-eval",
        ", ".join([*calls, "init:stop()."]),
        cwd=directory,
    )


@pytest.mark.migration
def test_from_ejabberd_and_back(vesta, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    for directory in (old, new):
        with running("ejabberd", directory):
            pass
    in_ejabberd(
        old,
        *(
            f'ok = ejabberd_auth:try_register(<<"{name}">>, <<"localhost">>, <<"p\\x{{e4}}ssword"/utf8>>)'
            for name in ("romeo", "juliet")
        ),
    )
    with running("ejabberd", old) as port:
        fill(port)
    (old / "export").mkdir()
    in_ejabberd(old, 'ejabberd_piefxis:export_server(<<"export">>)')
    report = vesta.load("xep0227", old / "export")
    assert (report.count("imported", "accounts"), report.count("skipped", "accounts")) == (2, 0)
    in_ejabberd(new, f'ejabberd_piefxis:import_file(<<"{vesta.export("--for", "ejabberd")}">>)')
    with vesta, running("ejabberd", new) as port:
        for juliet in map(check_filled, (vesta.port, port)):
            assert juliet.blocked() == ["paris@example.net"]
            assert [text(it, "body") for it in juliet.offline(2)] == ["one", "two < three"]
            assert juliet.expect(lambda it: it.get("type") == "subscribe")[0].get("from") == "romeo@localhost"


def test_a_locked_account_has_no_credentials_for_other_servers(vesta, home):
    vesta.load("openfire", home)
    dan = (vesta.export("--for", "prosody") / "dan@localhost.xml").read_text()
    assert re.search(r"<user name='dan'>\s*<account [^>]*locked='true'", dan)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("<?xml version='1.0'?>\n<!DOCTYPE x [<!ENTITY a 'b'>]>" + START + END, "line 2, byte 52: a document type"),
        (START + "<user name='a'><vCard xmlns='vcard-temp'>" + "<a>" * 1_000_000, "nested more than"),
        (START + "<user name='a'>" + "<a>" * 1_000_000, "nested more than"),
        (START + "<xi:include href='../secret.xml'/>" + END, "only files in this directory"),
        (START + "<xi:include href='/etc/hostname'/>" + END, "only files in this directory"),
        (START + "\n<user name='a'></host>", "line 2"),
        ("username,password\n", "not XEP-0227"),
    ],
    ids=range(7),
)
def test_hostile_or_broken_files_are_refused(vesta, tmp_path, content, cause):
    (tmp_path / "in.xml").write_text(content)
    assert cause in vesta.run("import", "xep0227", tmp_path / "in.xml", succeeds=False)


def test_bad_parts_are_reported_and_a_truncated_file_is_completed_later(either, tmp_path):
    message = "<message xmlns='jabber:client' from='x@example.net'><body>{}</body></message>"
    offline = "".join(message.format(body) for body in ("a", "<x:y/>", "&undefined;", "b"))
    too_long = "".join(f"{n * 7919 % 65521:x}" for n in range(3000))
    users = f"""<user name='a b' password='x'/><user name='ann' password='{PASSWORDS["ann"]}'><unknown/><value xmlns='urn:vesta:pie:0' key='{too_long}'/>
        <query xmlns='jabber:iq:roster'><item jid='@'/><item jid='ben@localhost'/></query><offline-messages>{offline}</offline-messages></user>"""
    path = tmp_path / "in.xml"
    path.write_text("\ufeff" + START + users.removesuffix("</offline-messages></user>"))
    assert "ends inside an element" in either.run("import", "xep0227", path, succeeds=False)
    path.write_text("\ufeff<!-- complete -->" + START + users + END)
    report = either.load("xep0227", path)
    assert [report.count("skipped", kind) for kind in ("accounts", "contacts", "offline messages", "elements")] == [
        1,
        1,
        2,
        1,
    ]
    with either:
        ann = either.log_in("ann", PASSWORDS["ann"])
        assert list(ann.roster()) == ["ben@localhost"]
        assert "offline_messages\t2" in either.ctl("user", "show", "ann@localhost")
        assert [find_all(it, "body")[0].text for it in ann.offline(2)] == ["a", "b"]
        with pytest.raises(Refused):
            either.log_in("ann", "x")
