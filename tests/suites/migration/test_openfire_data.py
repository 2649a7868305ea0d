"""An import from Openfire gives no more access than Openfire did, and reports all that it drops or changes."""

import xml.etree.ElementTree as ET
from typing import Any

import openfire
import pytest
from administration import PASSWORD, add_users
from groups import DEN, Tables, empty_tables, group_jid, members, personal_affiliations
from harness import run
from installation import Report, Vesta
from openfire import T, chat, date
from vesta_process import ENVIRONMENT

from xmpp import Refused, find_all, text

HALL = "hall@conference.localhost"
PACKAGE = "org.jivesoftware.openfire"
DEFAULT, JDBC = f"{PACKAGE}.auth.DefaultAuthProvider", f"{PACKAGE}.auth.JDBCAuthProvider"
AUTH = "provider.auth.className"
HYBRID = {AUTH: f"{PACKAGE}.auth.HybridAuthProvider", "hybridAuthProvider.primaryProvider.className": JDBC}


def mapped(kind: str, settings: dict[str, str]) -> dict[str, str]:
    return {
        AUTH: f"{PACKAGE}.auth.MappedAuthProvider",
        "mappedAuthProvider.mapper.className": f"{PACKAGE}.auth.{kind.title()}BasedAuthProviderMapper",
        **{f"{kind}BasedAuthMapper.{key}": value for key, value in settings.items()},
    }


def site(properties: dict[str, str] | None = None) -> Tables:
    tables = empty_tables()
    tables["ofProperty"][1].extend((*it, 0) for it in (properties or {}).items())
    tables["ofUser"] = ("username plainPassword", [("admin", "admin"), ("ann", PASSWORD), ("ben", PASSWORD)])
    return tables


def set_rooms(tables: Tables, columns: str, **rooms: tuple[Any, ...]) -> None:
    rows = [(1, number, name, *values) for number, (name, values) in enumerate(rooms.items(), 1)]
    tables["ofMucRoom"] = (f"serviceID roomID name {columns}", rows)


def load(vesta: Vesta, tables: Tables, *options: Any) -> Report:
    return vesta.load("openfire", openfire.write_embedded(vesta.directory / "openfire", tables), *options)


def names(report: Report, outcome: str, kind: str, reason: str = "") -> str:
    lines = (it for it in report.lines if (it["outcome"], it["kind"]) == (outcome, kind) and reason in it["reason"])
    return " ".join(sorted(subject.split("@")[0] for line in lines for subject in line["subjects"]))


def test_unused_initial_admin_cannot_log_in(vesta: Vesta) -> None:
    load(vesta, site({AUTH: f"{PACKAGE}.ldap.LdapAuthProvider"}))
    with vesta:
        assert not vesta.logs_in_to_console("admin@localhost", "admin")
        assert "admin@localhost" not in vesta.ctl("role", "list")
        with pytest.raises(Refused):
            vesta.log_in("admin", "admin")


@pytest.mark.parametrize(("properties", "with_password"), [
    ({AUTH: DEFAULT}, "admin ann ben"),
    ({AUTH: "com.example.DefaultAuthProvider"}, ""),
    (HYBRID, ""),
    (HYBRID | {"hybridAuthProvider.secondaryProvider.className": DEFAULT, "hybridAuthProvider.primaryProvider.overrideList": "x, Admin"}, "ann ben"),
    (mapped("authorization", {"adminProvider.className": DEFAULT, "userProvider.className": JDBC}), "admin"),
    (mapped("property", {"fallbackProvider.className": JDBC, "set.a.provider.className": DEFAULT, "set.a.members.propertyName": "local"}) | {"local.00001": "ben"}, "ben"),
    (mapped("unknown", {}), ""),
])  # fmt: skip
def test_only_used_passwords_are_imported(vesta: Vesta, properties: dict[str, str], with_password: str) -> None:
    report = load(vesta, site(properties))
    users = find_all(ET.parse(vesta.export()), "user")
    assert [it.get("name") for it in users if find_all(it, "scram-credentials")] == with_password.split()
    assert report.count("skipped", "passwords") == 3 - len(with_password.split())
    assert report.count("imported", "administrators") == ("admin" in with_password)
    assert report.count("changed", "passwords", "initial") == ("admin" in with_password)


def test_renamed_user_keeps_the_provider_of_the_old_name(vesta: Vesta) -> None:
    properties = {"hybridAuthProvider.secondaryProvider.className": DEFAULT}
    properties["hybridAuthProvider.primaryProvider.overrideList"] = "ann"
    (renames := vesta.directory / "renames.csv").write_text("ann,anna\nben,benno\n")
    tables = site(HYBRID | properties | {"admin.authorizedJIDs": "ben@localhost"})
    report = load(vesta, tables, "--dry-run", "--rename-map", renames)
    assert (names(report, "skipped", "passwords"), report.count("imported", "administrators")) == ("anna", 1)


@pytest.mark.parametrize(("properties", "count"), [
    ({"admin.authorizedJIDs": "ann, ben@localhost/pc admin@example.net"}, 0),
    ({"admin.authorizedJIDs": "Ann@localhost ben@localhost,ann@localhost"}, 2),
    ({"admin.authorizedUsernames": "ann,ben"}, 0),
    ({"admin.authorizedJIDs": "ann@localhost", "provider.admin.className": f"{PACKAGE}.admin.JDBCAdminProvider"}, 0),
    ({"provider.admin.className": f"{PACKAGE}.admin.GroupBasedAdminProvider"}, 2),
])  # fmt: skip
def test_roles_follow_the_admin_provider(vesta: Vesta, properties: dict[str, str], count: int) -> None:
    tables, group = site(properties), "openfire-administrators"
    tables["ofGroup"][1].append((group, None))
    tables["ofGroupUser"][1].extend([(group, "ann", 0), (group, "ben", 0), (group, "admin", 1)])
    assert load(vesta, tables, "--dry-run").count("imported", "administrators") == count


def test_superseded_password_and_stale_rows_are_skipped(vesta: Vesta) -> None:
    tables = site({f"provider.{it}.className": "com.example.Provider" for it in ("group", "vcard", "lockout")})
    tables["ofUser"] = (
        "username plainPassword encryptedPassword",
        [("admin", "admin", "00" * 24), ("ann", None, None)],
    )
    keys = [("ann", "SCRAM-SHA-1", *openfire.scram(PASSWORD))]
    tables["ofUserScram"] = ("username mechanism storedKey serverKey salt iterations", keys)
    tables["ofGroup"][1].append(("Old", None))
    tables["ofVCard"][1].append(("ann", "<vCard xmlns='vcard-temp'><FN>Old</FN></vCard>"))
    report = load(vesta, tables)
    assert [names(report, "skipped", it) for it in ("accounts", "groups", "vCards")] == ["admin", "Old", "ann"]
    with vesta:
        with pytest.raises(Refused):
            vesta.log_in("ann", PASSWORD)
        vesta.ctl("user", "unlock", "ann@localhost")
        vesta.log_in("ann", PASSWORD)


def test_rights_do_not_pass_to_namesakes(vesta: Vesta) -> None:
    tables = site()
    tables["ofGroup"][1].append(("Team", None))
    tables["ofMucAffiliation"][1].append((1, group_jid("Team"), 40))
    tables["ofPubsubNode"][1].append(openfire.node("pubsub", "news", "whitelist"))
    for number, jid in enumerate(["ben@localhost", "gone@localhost"]):
        tables["ofMucAffiliation"][1].append((2, jid, 10))
        tables["ofGroupUser"][1].append(("Team", jid, 0))
        tables["ofRoster"][1].append((number, "ann", jid, 3, -1, -1, None, None))
        tables["ofPubsubAffiliation"][1].append(("pubsub", "news", jid, "owner"))
    with vesta:
        add_users(vesta, "ben")
    assert names(load(vesta, tables), "changed", "rooms", "owners") == "den"
    with vesta:
        add_users(vesta, "gone")
        assert (personal_affiliations(vesta, DEN), members(vesta, "Team")) == ({}, "")
        assert personal_affiliations(vesta, HALL) == {"ben": "outcast", "gone": "outcast"}
        assert [it[1] for it in vesta.log_in("ann", PASSWORD).roster().values()] == ["none", "none"]
        for name in ("ben", "gone"):
            assert vesta.log_in(name, PASSWORD).items("news", "pubsub.localhost").get("type") == "error"


def test_closed_accounts_rooms_and_nodes_stay_closed(vesta: Vesta) -> None:
    tables = site({"provider.group.className": f"{PACKAGE}.group.JDBCGroupProvider"})
    tables["ofUserFlag"][1].append(("admin", "lockout", date(T * 9), None))
    rooms = {"hall": (date(0), 0), "odd": (0, "?"), "banned": (0, 0), "barred": (0, 0), "open": ("0" * 15, 0)}
    set_rooms(tables, "lockedDate membersOnly", **rooms)
    tables["ofMucAffiliation"][1].extend(
        [(1, "ann@localhost", 10), (3, "ben@localhost", None), (4, group_jid("X"), 40)]
    )
    tables["ofMucRoomRetiree"] = ("serviceID name", [(1, "retired")])
    tables["ofPubsubNode"][1].extend(openfire.node("pubsub", it, it) for it in ("odd", "authorize", "open"))
    tables["ofPubsubSubscription"][1].append(("pubsub", "authorize", "ben@localhost", "unconfigured"))
    tables["ofPubsubAffiliation"][1].append(("pubsub", "authorize", "ben@localhost", "publisher"))
    load(vesta, tables)
    with vesta:
        assert not vesta.logs_in_to_console("admin@localhost", "admin")
        ann, ben = vesta.log_in("ann", PASSWORD), vesta.log_in("ben", PASSWORD)
        for name in ("retired", *rooms):
            assert (ben.join(f"{name}@conference.localhost/Ben")[0].get("type") == "error") == (name != "open"), name
        for name in ("odd", "authorize", "open"):
            assert (ben.items(name, "pubsub.localhost").get("type") == "error") == (name != "open"), name
        assert ann.join(f"{HALL}/Ann", *ann.room_configuration(HALL)["roomsecret"])[0].get("type") == "groupchat"
        vesta.ctl("room", "configure", HALL, "passwordprotectedroom=0")
        assert ben.join(f"{HALL}/Ben")[0].get("type") == "groupchat"


@pytest.mark.parametrize(("properties", "hidden_by_user", "public"), [
    ({}, "name", "mail@example.org"),
    ({}, "email", "Archer"),
    ({"plugin.search.excludedFields": "Username,Email"}, "other", "Archer"),
    ({"plugin.search.serviceEnabled": "false"}, "other", None),
    ({"plugin.search.groupOnly": "true"}, "other", None),
])  # fmt: skip
def test_hidden_fields_stay_hidden(
    vesta: Vesta, properties: dict[str, str], hidden_by_user: str, public: str | None
) -> None:
    tables = site(properties)
    tables["ofUser"] = ("username name email", [("ann", "Archer", "mail@example.org")])
    tables["ofUserProp"] = ("username name propValue", [("ann", f"{hidden_by_user}.visible", "false")])
    assert load(vesta, tables).count("changed", "names and email addresses", "hid it") == (1 if public else 2)
    stored = vesta.dump()
    for field, value in [("name", "Archer"), ("email", "mail@example.org")]:
        assert (f">{value}<" in stored) == (value == public)
        assert (f"openfire.{field}={value}" in stored) == (value != public)


def test_unreadable_ban_stops_the_import(vesta: Vesta) -> None:
    tables = site()
    tables["ofMucAffiliation"][1].extend([(1, "ann@localhost", 10), (1, "ben@localhost")])
    home = openfire.write_embedded(vesta.directory / "openfire", tables)
    assert "this row of ofmucaffiliation" in vesta.run("import", "openfire", home, succeeds=False)


def test_lost_values_and_tables_are_listed(vesta: Vesta) -> None:
    tables = site()
    tables["ofUser"] = ("username name creationDate pin unset", [("ann", "A\x01", "May", "hush", None)])
    tables |= {"ofPfRules": ("id", [(1,)]), "fpAgent": ("id", [(1,), (2,)]), "fpQueue": ("id", [])}
    report = load(vesta, tables, "--dry-run")
    assert report.subjects("changed", "values") == ["ofuser.creationdate ann", "ofuser.name ann", "ofuser.pin"]
    assert report.subjects("skipped", "tables") == ["fpagent (2 rows)", "ofpfrules (1 row)"]
    assert report.count("skipped", "tables", "Packet Filter") == 1 and "hush" not in str(report.lines)


def log(tables: Tables, at: int, body: str, stanza: str | None = None, user: str = "ann") -> None:
    tables["ofMucConversationLog"][1].append((1, None, f"{user}@localhost/pc", user, date(at), None, body, stanza))


def monitor(tables: Tables, at: int, body: str, stanza: str | None = None, user: str = "ann") -> None:
    tables["ofMessageArchive"][1].append((1, f"{user}@localhost", "pc", HALL, user, T + at, stanza, body, None))


def stanza(body: str, stanza_id: str, more: str = "") -> str:
    more += f"<stanza-id xmlns='urn:xmpp:sid:0' by='{HALL}' id='{stanza_id}'/>"
    return chat(f"{HALL}/nick", HALL, body, "groupchat", more)


@pytest.mark.parametrize(("properties", "schema", "archived"), [
    ({}, 10, "hall quiet"),
    ({}, 9, "hall"),
    ({"conversation.roomArchiving": "false"}, 10, ""),
    ({"conversation.roomArchiving": "true", "conversation.roomsArchived": "x, quiet"}, 4, "quiet"),
])  # fmt: skip
def test_archiving_follows_the_plugin(vesta: Vesta, properties: dict[str, str], schema: int, archived: str) -> None:
    tables = site(properties) | {"ofVersion": ("name version", [("monitoring", schema)])}
    set_rooms(tables, "logEnabled", hall=(0,), quiet=(0,))
    monitor(tables, 0, "hello")
    assert names(load(vesta, tables, "--dry-run"), "changed", "rooms", "stays archived") == archived


def test_histories_merge_message_by_message(vesta: Vesta) -> None:
    tables = site()
    set_rooms(tables, "logEnabled creationDate", hall=(0, date(0)))
    monitor(tables, -1, "of the destroyed room")
    for at in (10, 20):
        log(tables, at, "ok")
    for at in (1_510, 1_520, 1_530):
        monitor(tables, at, "ok")
    log(tables, 2_000, "yes")
    monitor(tables, 2_001, "yes", user="ben")
    log(tables, 3_000, "late", stanza("late", "a"))
    monitor(tables, 90_000, "late", stanza("late", "a"))
    log(tables, 4_000, "oops")
    monitor(tables, 4_001, "oops", stanza("oops", "b"))
    for at, user, target in [(5_000, "ann", "b"), (5_001, "ben", "a")]:
        retraction = f"<retract xmlns='urn:xmpp:message-retract:1' id='{target}'/>"
        log(tables, at, "undo", stanza("undo", user, retraction), user)
    monitor(tables, 6_000, "private", chat(f"{HALL}/ann", f"{HALL}/ben", "private"))
    monitor(tables, 7_000, "cut", "<message><bo")
    for _ in range(2):
        log(tables, 8_000, "twin")
    load(vesta, tables)
    with vesta:
        ann = vesta.log_in("ann", PASSWORD)
        ann.join(f"{HALL}/ann")
        ann.exchange(f"<message to='{HALL}' type='groupchat'><body>new</body></message>")
        ann.expect(lambda it: text(it, "body") == "new")
        assert (
            " ".join(text(it, "body") for it in ann.archive(HALL))
            == "ok ok ok yes yes late undo undo cut twin twin new"
        )


@pytest.mark.migration
def test_history_larger_than_the_sort_buffer(vesta: Vesta) -> None:
    tables, count = site(), 15_000
    for number in range(count):
        if number % 3:
            log(tables, number * 1_000, "same " * 500)
        monitor(tables, number * 1_000 + 7, "same " * 500)
    assert load(vesta, tables).count("imported", "room messages") == count
    command = vesta.command("import", "openfire", vesta.directory / "openfire", "--dry-run", "--overwrite")
    without_tmp = ENVIRONMENT | {"TMPDIR": str(vesta.directory / "none")}
    assert f"{count} room messages" in run(*command, env=without_tmp, cwd=vesta.directory)
    assert "set TMPDIR" in run(*command, env=without_tmp, cwd="/proc", succeeds=False)
