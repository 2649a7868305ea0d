"""XEP-0227 as Openfire's plug-in, Tigase, ejabberd and Prosody write it."""

import base64
import hashlib
import hmac
import xml.etree.ElementTree as ET

import pytest
from installation import Vesta
from test_xep0227 import END, START

from xmpp import PUBSUB, Refused, find_all, form, text

PIE = "xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude'"
PASSWORD = "a long password"
NOON = "2016-01-21T12:00:00Z"


def write(directory, files):
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return directory


def user(name, content="", password=PASSWORD, attributes=""):
    return f"<user {PIE} name='{name}' password='{password}' {attributes}>{content}</user>"


def load(vesta, *users):
    return vesta.load("xep0227", write(vesta.directory / "in", {"in.xml": START + "".join(users) + END}))


def exported(vesta):
    return {it.get("name"): it for it in find_all(ET.parse(vesta.export()), "user")}


def include(href, content=""):
    return f"<xi:include href='{href}'>{content}</xi:include>"


def card(name):
    return f"<vCard xmlns='vcard-temp'><FN>{name}</FN></vCard>"


def message(body, content=""):
    return f"<message xmlns='jabber:client' from='x@example.net'><body>{body}</body>{content}</message>"


def delay(stamp):
    return f"<delay xmlns='urn:xmpp:delay' from='localhost' stamp='{stamp}'/>"


def archive(body):
    forwarded = f"<forwarded xmlns='urn:xmpp:forward:0'>{delay(NOON)}{message(body)}</forwarded>"
    return f"<archive xmlns='urn:xmpp:pie:0#mam'><result xmlns='urn:xmpp:mam:2' id='x'>{forwarded}</result></archive>"


def encode(data):
    return base64.b64encode(data).decode()


def test_placeholders_and_closed_accounts_open_nothing_even_after_an_export(vesta, tmp_path):
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), b"salt", 4096)
    stored = encode(hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest())
    server, salt = encode(hmac.digest(salted, b"Server Key", "sha256")), encode(b"salt")
    keys = f"""<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-256'><iter-count>4096</iter-count>
        <salt>{salt}</salt><stored-key>{stored}</stored-key><server-key>{server}</server-key></scram-credentials>"""
    plain = f"<plain-credentials xmlns='tigase:xep-0227:sasl:0#plain'><password>{encode(PASSWORD.encode())}</password></plain-credentials>"
    ban = "<query xmlns='jabber:iq:private'><banned xmlns='jabber:ejabberd:banned'>{}</banned></query>"
    status = "xmlns:t='tigase:xep-0227:user:0' t:status='{}'"
    placeholders = {
        "ann": "ann",
        "zoë": "ZOË",
        r"a\20b": "a b",
        "keys": "scram:x",
        "ldap": "{SSHA}abcd",
        "md5": "$1$" + "0f" * 16,
    }
    closed = {
        "spam": {"attributes": status.format("spam")},
        "prosody": {"attributes": "xmlns:p='http://prosody.im/protocol/extended-xep0227' p:disabled='true'"},
        "old-ban": {"password": "BANNED_ACCOUNT--20200101T00:00:00--1--spam"},
        "new-ban": {"content": ban.format("<bandate>2024</bandate>")},
        "damaged": {"content": "<account xmlns='urn:vesta:pie:0' locked='true'>&undefined;</account>"},
    }
    usable = {
        "vip": {"attributes": status.format("vip"), "password": "", "content": plain},
        "unbanned": {"content": ban.format("")},
        "sha256": {"password": f"scram:sha256,{stored},{server},{salt},4096"},
        "stale": {"password": "an earlier one", "content": keys},
    }
    report = load(
        vesta,
        *(user(name, password=password) for name, password in placeholders.items()),
        *(user(name, **parts) for name, parts in (closed | usable).items()),
    )
    assert report.count("changed", "accounts", "is the user name") == report.count("changed", "accounts", "hash") == 3
    copy = Vesta(tmp_path / "copy")
    copy.load("xep0227", vesta.export())
    users = exported(copy)
    assert {name for name, it in users.items() if it.find("{*}scram-credentials") is not None} == set(usable)
    assert {name for name, it in users.items() if it.find("{*}account").get("locked")} == set(closed)
    with copy:
        for name in usable:
            copy.log_in(name, PASSWORD, mechanism="PLAIN")
        for name, password in (("ann", "ann"), ("spam", PASSWORD)):
            with pytest.raises(Refused):
                copy.log_in(name, password, mechanism="PLAIN")


def test_an_export_keeps_locked_passwords_and_providers(either, tmp_path):
    link = "<value xmlns='urn:vesta:pie:0' key='identity:ldap'>{}</value>"
    load(either, user("ann", attributes="disabled='true'"), user("ben", link))
    copy = Vesta(tmp_path / "copy")
    report = copy.load("xep0227", either.export())
    ann, ben = exported(copy).values()
    assert len(ann.findall("{*}account/{*}scram-credentials")) == 3
    assert not find_all(ben, "scram-credentials")
    assert report.count("changed", "accounts") == report.count("changed", "accounts", "provider ldap owns it") == 1
    with copy:
        copy.ctl("user", "unlock", "ann@localhost")
        copy.log_in("ann", PASSWORD, mechanism="PLAIN")


def test_a_generated_hexadecimal_password_works(vesta):
    assert load(vesta, user("bot", password="0f" * 16)).subjects("changed", "accounts") == ["bot@localhost"]
    with vesta:
        vesta.log_in("bot", "0f" * 16, mechanism="PLAIN")


def test_a_disabled_host_locks_its_accounts(vesta):
    load(vesta, user("ann"), "<vhost hostname='localhost' enabled='false'/>")
    assert exported(vesta)["ann"].find("{*}account").get("locked")


def test_a_renamed_account_does_not_open_with_its_old_name(vesta, tmp_path):
    files = {"in.xml": START + user("ann", password="ann") + END, "map.csv": "ann,anna\n"}
    vesta.load("xep0227", write(tmp_path, files), "--rename-map", tmp_path / "map.csv")
    assert not find_all(exported(vesta)["anna"], "scram-credentials")


def test_includes_at_every_level_but_not_in_users_data(vesta, tmp_path):
    private = f"<query xmlns='jabber:iq:private'><n xmlns='urn:x'>{include('../a card.xml')}</n></query>"
    hrefs = ("localhost/ann/archive.xml", r"localhost\ann\pep.xml", "../a%20card.xml", "ann.xml")
    fallback = include("gone.xml", f"<xi:fallback>{archive('two')}</xi:fallback>")
    ben = user("ben", include("../a card.xml"), attributes="xml:base='localhost/'")
    files = {
        "server-data.xml": f"<server-data {PIE}>{include('localhost.xml')}</server-data>",
        "localhost.xml": f"<host {PIE} jid='localhost'>{include('localhost/ann.xml')}{ben}</host>",
        "localhost/ann.xml": user("ann", "".join(map(include, hrefs)) + fallback + private),
        "localhost/ann/archive.xml": archive("one"),
        "localhost/ann/pep.xml": f"<pubsub xmlns='{PUBSUB}#owner'/><pubsub xmlns='{PUBSUB}'><items node='n'/><archive node='n'/></pubsub>",
        "a card.xml": card("Shared"),
        "stray.xml": user("stray"),
    }
    report = vesta.load("xep0227", write(tmp_path / "in", files))
    assert {it["kind"]: it["count"] for it in report.lines if it["outcome"] == "skipped"} == {"includes": 1, "files": 1}
    users = exported(vesta)
    assert [text(it, "FN") for it in users.values()] == ["Shared", "Shared"]
    assert [it.text for it in find_all(users["ann"], "body")] == ["one", "two"]
    assert len(find_all(users["ann"], "include")) == len(find_all(users["ann"], "configure")) == 1


def test_includes_stay_in_the_export_and_must_exist(vesta, tmp_path):
    chain = {f"in/{n}.xml": f"<xi:include {PIE} href='{n + 1}.xml'/>" for n in range(10)}
    write(tmp_path, {"outside.xml": card("Outside"), "in/empty.xml": "", **chain})
    (tmp_path / "in/link.xml").symlink_to(tmp_path / "outside.xml")
    forbidden = ("%2e%2e/outside.xml", "link.xml", (tmp_path / "outside.xml").as_uri(), "0.xml")
    causes = dict.fromkeys(forbidden, "only files in this") | {"gone.xml": "is missing", "empty.xml": "no XML"}
    for href, cause in causes.items():
        write(tmp_path, {"in/main.xml": START + user("ann", include(href)) + END})
        assert cause in vesta.run("import", "xep0227", tmp_path / "in/main.xml", "--dry-run", succeeds=False)


def test_timestamps_in_every_format(vesta):
    exact = [
        "Thu Jan 21 13:00:00 CET 2016",
        "Thu Jan 21 09:00:00 GMT-03:00 2016",
        "Thu, 21 Jan 2016 07:00:00 -0500",
        "21 Jan 2016 12:00:00 GMT",
        "20160121T12:00:00",
        "2016-01-21T13:00:00.000+0100",
        "2016-01-21T13:00+01:00[Europe/Paris]",
        "2016-01-21 14:00:00+02",
        "1453377600",
        "001453377600000",
        "1453377600000000",
    ]
    assumed = [
        "Thu Jan 21 17:30:00 IST 2016",
        "Thu Jan 21 14:00:00 EET 2016",
        "Thu Jan 21 12:00:00 XYZ 2016",
        "2016-01-21 12:00:00.0",
        "Jan 21, 2016, 12:00:00 PM",
    ]
    unusable = ["yesterday", "1469-07-21T00:32:29Z", "2999-01-01T00:00:00Z"]
    delays = ["<x xmlns='jabber:x:delay' stamp='20160121T12:00:00'/>", *map(delay, exact + assumed + unusable)]
    messages = "".join(message(number, it) for number, it in enumerate(delays))
    report = load(vesta, user("ann", f"<offline-messages>{messages}</offline-messages>"))
    assert [it.get("stamp") for it in find_all(exported(vesta)["ann"], "delay")] == [NOON] * len(delays)
    assert report.count("changed", "offline messages", "time zone") == len(assumed)
    assert report.count("changed", "offline messages", "unreadable") == len(unusable)


def test_encodings_and_character_references(vesta, tmp_path):
    cases = [
        ("utf-16", "UTF-16", "Zoë 🎉" * 30_000),
        ("utf-16-be", "UTF-16", "Zoë"),
        ("utf-8-sig", "UTF-8", "€🎉" * 60_000),
        ("utf-8", "UTF-16", "Zoë"),
        ("latin-1", "ISO8859_1", "Zoë"),
        ("shift_jis", "Shift_JIS", "山田"),
        ("cp1252", "UTF-8", "Zoë €"),
    ]
    files = {
        f"{codec}.xml": f"<?xml version='1.0' encoding='{label}'?>{START}{user(codec, card(name))}{END}".encode(codec)
        for codec, label, name in cases
    }
    files["java.xml"] = START + user("java", card("&#55356;&#57225;&#1;\x02&#60;<![CDATA[&#1;]]>")) + END
    report = vesta.load("xep0227", write(tmp_path / "in", files))
    expected = {codec: name for codec, _, name in cases} | {"java": "🎉\ufffd\ufffd<&#1;"}
    assert {name: text(it, "FN") for name, it in exported(vesta).items()} == expected
    assert (report.count("changed", "files"), report.subjects("changed", "texts")) == (1, ["java@localhost"])


def test_unknown_parts_are_listed_and_repeated_ones_are_merged(vesta):
    roster = "<query xmlns='jabber:iq:roster'><item jid='a@b' pinned='secret'><channel/></item></query>"
    private = "".join(f"<query xmlns='jabber:iq:private'><n xmlns='urn:{n}'/></query>" for n in "ab")
    private = private.replace("</query>", "<undeclared:n/></query>", 1)
    report = load(vesta, user("ann", roster + private, attributes="quota='secret'"))
    assert report.subjects("skipped", "attributes") == [
        "ann@localhost pinned of <item>",
        "ann@localhost quota of <user>",
    ]
    assert report.subjects("skipped", "elements") == [
        "ann@localhost <channel xmlns='jabber:iq:roster'>",
        "ann@localhost <query xmlns='jabber:iq:private'>",
    ]
    assert len(find_all(exported(vesta)["ann"], "n")) == 2


def test_pep_nodes_do_not_become_more_open(vesta):
    values = {"default": "", "invalid": "<value>friends</value>", "open": "<value>open</value>"}
    nodes = "".join(
        f"<configure node='{node}'><x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'>{value}</field></x></configure>"
        for node, value in values.items()
    )
    item = "<item id='a'><vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>Ann</text></fn></vcard></item>"
    items = f"<pubsub xmlns='{PUBSUB}'><items node='urn:xmpp:vcard4'>{item}</items></pubsub>"
    report = load(vesta, user("ann", f"<pubsub xmlns='{PUBSUB}#owner'>{nodes}</pubsub>{items}"))
    ann = exported(vesta)["ann"]
    models = {it.get("node"): form(it)["access_model"][0] for it in find_all(ann, "configure")}
    assert models == {"default": "presence", "invalid": "whitelist", "open": "open", "urn:xmpp:vcard4": "whitelist"}
    assert (report.count("changed", "PEP nodes", "private"), text(ann, "FN")) == (2, None)


def test_the_own_format_of_openfires_plug_in(vesta, tmp_path):
    content = f"""<Openfire><User><Username>ben</Username><Password>ben</Password></User>
        <User><Username>ann</Username><Password>{PASSWORD}</Password><Name>Ann</Name><CreationDate>1453377600000</CreationDate>
        <Roster><Item jid='ben@localhost' askstatus='-1' recvstatus='-1' substatus='3'><Group>Work</Group></Item>
        <Item jid='eve@localhost' askstatus='-1' recvstatus='1' substatus='0'/></Roster></User></Openfire>"""
    report = vesta.load("xep0227", write(tmp_path / "in", {"users.xml": content}), "--domain", "localhost")
    assert report.count("changed", "files", "no lockouts") == 1
    ann, ben = exported(vesta).values()
    assert [len(find_all(it, "scram-credentials")) for it in (ann, ben)] == [3, 0]
    assert [(it.get("subscription"), text(it, "group")) for it in find_all(ann, "item")] == [("both", "Work")]
    assert (text(ann, "FN"), ann.find("{*}presence").get("from")) == ("Ann", "eve@localhost")
    assert ann.find("{*}account").get("created") == "1453377600000"
