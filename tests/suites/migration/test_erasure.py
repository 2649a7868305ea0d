"""Plants one name and one word through every feature, erases the account, and searches the database and the files."""

import hashlib
import json
import re

import pytest
from administration import PASSWORD, Api, add_users, execute, sql, submit
from harness import free_port, until
from installation import Vesta, new_database
from test_own_data import upload

from xmpp import MUC, PUBSUB, Client, find_all, text

NAME, WORD = "zqxjname", "wvkfword"
ACCOUNT = f"{NAME}@localhost"
ROOM, SERVICE = "den@rooms.localhost", "pubsub.localhost"
# The upload folder and the counters of failed logins are named by this hash.
HASH = hashlib.sha256(ACCOUNT.encode()).hexdigest()[:32]
# FTS5 stores a word without the prefix that it shares with the one before.
TRACE = re.compile(f"(?i){NAME[1:]}|{WORD[1:]}|{HASH}")
SETTINGS = """
    modules.search.enabled = true
    modules.spam_reports.notify = ["ann@localhost"]
    modules.invitations.accounts = "users"
    plugins.private_ranges = ["127.0.0.0/8"]
    plugins.rules = [{ name = "watch", action = "report", pattern = "watched", notify = ["ann@localhost"] }]
"""


@pytest.fixture(params=["sqlite", "postgres"])
def server(request, tmp_path):
    with Vesta(tmp_path / "vesta", new_database() if request.param == "postgres" else None, SETTINGS) as vesta:
        yield vesta


def traces(vesta):
    """The rows and files that have the name or the word."""
    found = [line for line in vesta.dump().splitlines() if TRACE.search(line)]
    for path in vesta.data.rglob("*"):
        content = path.read_bytes().decode("latin-1") if path.is_file() else ""
        found += [f"{path}: {content[max(it.start() - 60, 0) : it.end() + 60]!r}" for it in TRACE.finditer(content)]
        found += [str(path)] if TRACE.search(str(path.relative_to(vesta.data))) else []
    return found


def change(client, payload, to=None):
    answer = client.iq(payload, to, "set")
    assert answer.get("type") == "result", [it.tag for it in answer.iter()]


def publish(client, node, at=None, item=WORD, payload=f"<note xmlns='urn:example'>{WORD}</note>", options=""):
    request = f"<publish node='{node}'><item id='{item}'>{payload}</item></publish>{options}"
    change(client, f"<pubsub xmlns='{PUBSUB}'>{request}</pubsub>", at)


def affiliate(client, node, jid, affiliation, at=None):
    request = f"<affiliations node='{node}'><affiliation jid='{jid}' affiliation='{affiliation}'/></affiliations>"
    change(client, f"<pubsub xmlns='{PUBSUB}#owner'>{request}</pubsub>", at)


def chat(client, to, body, kind="chat"):
    client.exchange(f"<message to='{to}' type='{kind}'><body>{body}</body></message>")


def hear(client, body):
    return client.expect(lambda it: body in (text(it, "body") or ""))[0]


def report(client, jid, words):
    reason = f"<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>{words}</text></report>"
    change(client, f"<block xmlns='urn:xmpp:blocking'><item jid='{jid}'>{reason}</item></block>")
    change(client, f"<unblock xmlns='urn:xmpp:blocking'><item jid='{jid}'/></unblock>")


def plant_own_data(vesta, user):
    change(user, f"<vCard xmlns='vcard-temp'><FN>{WORD}</FN><NICKNAME>{NAME}</NICKNAME></vCard>")
    change(user, f"<query xmlns='jabber:iq:private'><note xmlns='urn:example'>{WORD}</note></query>")
    change(user, f"<enable xmlns='urn:xmpp:push:0' jid='push.example' node='{WORD}'/>")
    publish(user, f"urn:example:{WORD}")
    upload(user, WORD.encode())
    execute(user, "localhost", "urn:xmpp:invite#invite")
    vesta.ctl("user", "set-properties", ACCOUNT, "--properties", f"city={WORD}")
    vesta.ctl("user", "set-profile", ACCOUNT, "--name", WORD, "--email", f"{NAME}@mail.example")
    vesta.ctl("user", "update", ACCOUNT, "--name", WORD)


def plant_messages(user, ann):
    chat(user, "absent@localhost", f"watched {WORD}")
    hear(ann, "The rule watch")
    chat(user, "ann@localhost", f"direct {WORD}")
    hear(ann, "direct")
    chat(ann, ACCOUNT, f"answer to {NAME}")
    report(user, "spammer@spam.example", WORD)
    hear(ann, "spammer@spam.example")
    report(ann, "spammer@spam.example", "stays")
    report(ann, ACCOUNT, f"wrote {WORD}")
    prefs = f"<always><jid>{ACCOUNT}</jid><jid>bob@localhost</jid></always>"
    change(ann, f"<prefs xmlns='urn:xmpp:mam:2' default='always'>{prefs}</prefs>")


def plant_contacts(vesta, user, ann):
    user.exchange(f"<presence to='absent@localhost' type='subscribe'><status>{WORD}</status></presence>")
    user.exchange("<presence to='ann@localhost' type='subscribe'/>")
    ann.expect(lambda it: it.get("type") == "subscribe")
    ann.exchange(f"<presence to='{ACCOUNT}' type='subscribed'/>")
    for jid in (ACCOUNT, f"{ACCOUNT}/phone"):
        change(ann, f"<query xmlns='jabber:iq:roster'><item jid='{jid}' name='{NAME}'/></query>")
    vesta.ctl("group", "create", "localhost", "staff")
    vesta.ctl("group", "add", "localhost", "staff", NAME, "ann")
    vesta.ctl(
        "group", "set-properties", "localhost", "staff", *(f"--properties=admin={it}@localhost" for it in (NAME, "ann"))
    )


def plant_rooms(user, ann, bob):
    user.join(f"{ROOM}/{NAME}")
    config = submit(**{"muc#roomconfig_persistentroom": 1, "muc#roomconfig_whois": "anyone"})
    change(user, f"<query xmlns='{MUC}#owner'>{config}</query>", ROOM)
    change(user, f"<query xmlns='{MUC}#admin'><item affiliation='owner' jid='ann@localhost'/></query>", ROOM)
    nickname = submit(**{"FORM_TYPE": f"{MUC}#register", "muc#register_roomnick": NAME})
    change(user, f"<query xmlns='jabber:iq:register'>{nickname}</query>", ROOM)
    execute(user, ROOM, "urn:xmpp:hats:commands:create", **{"hats#uri": "urn:example:hat", "hats#title": "Host"})
    execute(user, ROOM, "urn:xmpp:hats:commands:assign", **{"hats#jid": ACCOUNT, "hat": "urn:example:hat"})
    ann.join(f"{ROOM}/Ann")
    bob.join(f"{ROOM}/Bob")
    chat(ann, ROOM, "stays", "groupchat")
    chat(ann, ROOM, "moderated", "groupchat")
    moderated = find_all(hear(user, "moderated"), "stanza-id")[0].get("id")
    retraction = f"<retract xmlns='urn:xmpp:message-retract:1'/><reason>{WORD}</reason>"
    change(user, f"<moderate xmlns='urn:xmpp:message-moderate:1' id='{moderated}'>{retraction}</moderate>", ROOM)
    user.exchange(f"<message to='{ROOM}' type='groupchat'><subject>{WORD}</subject></message>")
    invitation = f"<x xmlns='{MUC}#user'><invite to='absent@localhost'><reason>{WORD}</reason></invite></x>"
    user.exchange(f"<message to='{ROOM}'>{invitation}</message>")
    chat(user, ROOM, f"public {WORD}", "groupchat")
    chat(user, f"{ROOM}/Ann", f"whisper {WORD}")
    hear(ann, "whisper")
    chat(bob, f"{ROOM}/Ann", "private stays")
    hear(ann, "private stays")


def plant_nodes(user, ann):
    for owner, node in ((user, WORD), (user, "shared"), (ann, "news")):
        change(owner, f"<pubsub xmlns='{PUBSUB}'><create node='{node}'/></pubsub>", SERVICE)
    affiliate(user, "shared", "ann@localhost", "owner", SERVICE)
    affiliate(ann, "news", ACCOUNT, "publisher", SERVICE)
    change(user, f"<pubsub xmlns='{PUBSUB}'><subscribe node='news' jid='{ACCOUNT}'/></pubsub>", SERVICE)
    for node in (WORD, "shared", "news"):
        publish(user, node, SERVICE)
    empty = "<note xmlns='urn:example'/>"
    publish(ann, "news", SERVICE, "stays", empty)
    publish(ann, "urn:example:wall", None, "first", empty)
    affiliate(ann, "urn:example:wall", ACCOUNT, "publisher")
    publish(user, "urn:example:wall", "ann@localhost")
    publish(ann, "urn:xmpp:mds:displayed:0", None, ACCOUNT, "<displayed xmlns='urn:xmpp:mds:displayed:0'/>")


def plant_administration(vesta):
    Api.of_account(vesta, ACCOUNT, f"{NAME}'s script").ok("PUT /users/bob@localhost/lock")
    assert not vesta.logs_in_to_console(ACCOUNT, "wrong")
    state = json.dumps({"rooms": {ROOM: [ACCOUNT, "ann@localhost"]}, "report": {"problems": [f"{ACCOUNT}: failed"]}})
    sql(vesta, f"INSERT INTO directory_state VALUES ('localhost', '{state}')")
    # The periodic job has counted the client on an earlier day.
    until(lambda: sql(vesta, f"SELECT client FROM account_activity WHERE account = '{ACCOUNT}'") == [WORD])
    sql(vesta, f"INSERT INTO statistics VALUES ('localhost', 'client', 20000, '{WORD}', 1)")


def wait_for_index(vesta):
    until(lambda: sql(vesta, "SELECT 1 FROM backfills WHERE name = 'message-holders' AND position IS NULL"))


def test_no_trace_of_an_erased_account_stays(server):
    wait_for_index(server)
    # Nothing listens there, so the events stay in the queue.
    server.ctl("webhook", "add", "crm", f"http://127.0.0.1:{free_port()}/", "--include-body")
    server.ctl("invite", "create", ACCOUNT)
    add_users(server, NAME, "ann", "bob", "absent")
    server.ctl("role", "grant", ACCOUNT, "administrator")
    user = Client(server.port, f"{ACCOUNT}/{WORD}.1", PASSWORD)
    ann, bob = (server.log_in(name, PASSWORD) for name in ("ann", "bob"))
    for client in (user, ann, bob):
        client.exchange("<presence/>")
    plant_own_data(server, user)
    plant_messages(user, ann)
    plant_contacts(server, user, ann)
    plant_rooms(user, ann, bob)
    plant_nodes(user, ann)
    plant_administration(server)
    assert sql(server, f"SELECT id FROM webhook_deliveries WHERE body LIKE '%{WORD}%'")

    assert server.ctl("user", "erase", ACCOUNT).strip().endswith("messages elsewhere.")
    assert traces(server) == []

    assert [text(it, "body") for it in ann.archive(ROOM)] == ["stays"]
    assert [text(it, "body") for it in server.log_in("absent", PASSWORD).join(f"{ROOM}/New")] == ["stays", None]
    assert {text(it, "body") for it in ann.archive()} == {
        'ann@localhost has reported spammer@spam.example for spam: "stays"',
        "private stays",
    }
    assert [it.get("id") for it in find_all(ann.items("news", SERVICE), "item")] == ["stays"]
    assert ann.items("shared", SERVICE).get("type") == "result"
    assert "stays" in server.ctl("report", "list", "localhost")
    assert "stays" in server.ctl("archive", "search", "localhost", "a test", "--text", "stays")
    assert "admin=ann@localhost" in server.ctl("group", "properties", "localhost", "staff")


def test_rooms_without_an_archive_forget_the_account(server):
    wait_for_index(server)
    add_users(server, NAME, "ann", "bob")
    user, ann, bob = (server.log_in(name, PASSWORD) for name in (NAME, "ann", "bob"))
    config = submit(**{"muc#roomconfig_enablearchiving": 0, "muc#roomconfig_changesubject": 1})
    for element in ("body", "subject"):
        room = f"{element}@rooms.localhost"
        ann.join(f"{room}/Ann")
        change(ann, f"<query xmlns='{MUC}#owner'>{config}</query>", room)
        user.join(f"{room}/User")
        user.exchange(f"<message to='{room}' type='groupchat'><{element}>{WORD}</{element}></message>")
        ann.expect(lambda it, element=element: text(it, element) == WORD)
    server.ctl("user", "erase", ACCOUNT)
    assert traces(server) == []
    assert [text(it, "body") for it in bob.join("body@rooms.localhost/Bob")] == [None]


def test_an_account_that_was_removed_earlier_is_erased(server):
    add_users(server, NAME, "ann")
    user, ann = (server.log_in(name, PASSWORD) for name in (NAME, "ann"))
    ann.exchange("<presence/>")
    upload(user, WORD.encode())
    chat(user, "ann@localhost", WORD)
    hear(ann, WORD)
    if not server.database:
        # A crash between two statements of the pruning leaves an index entry without its message.
        sql(
            server,
            f"INSERT INTO search_entries (owner, id, words) SELECT number, 1 << 62, '{WORD}' FROM logs WHERE account = '{ACCOUNT}'",
        )
    server.ctl("user", "remove", ACCOUNT)
    assert "There is no account" in server.ctl("user", "erase", ACCOUNT)
    assert traces(server) == []


@pytest.mark.migration
def test_a_large_search_index_forgets_the_words(vesta):
    """Such an index is merged in steps instead of being rebuilt."""
    with vesta:
        add_users(vesta, "ann")
        sql(
            vesta,
            """WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60000)
            INSERT INTO search_entries (owner, id, words) SELECT 1000000, i, 'common ' || hex(randomblob(20)) FROM n""",
        )
        ann = vesta.log_in("ann", PASSWORD)
        chat(ann, "ann@localhost", "findable")
        for _ in range(3):
            add_users(vesta, NAME)
            chat(vesta.log_in(NAME, PASSWORD), "ann@localhost", WORD)
            until(lambda: len(sql(vesta, f"SELECT id FROM search_entries WHERE words = '{WORD}'")) == 2)
            vesta.ctl("user", "erase", ACCOUNT)
            assert traces(vesta) == []
        assert "findable" in vesta.ctl("archive", "search", "localhost", "a test", "--text", "findable")
