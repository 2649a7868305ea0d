"""A directory's groups: their import from Openfire, and what each synchronization keeps."""

import json
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import openfire
import pytest
from administration import PASSWORD, add_users, sql
from groups import (
    DEN,
    contacts,
    ctl_json,
    empty_tables,
    group_jid,
    members,
    personal_affiliations,
    room_groups,
    share,
    sharing,
)
from harness import until
from installation import Vesta
from slapd import BASE, Slapd

from xmpp import MUC

ROOM, OTHER_ROOM = "sales@rooms.localhost", "other@rooms.localhost"


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Slapd]:
    with Slapd().running(tmp_path / "slapd", ["ann", "ben", "cleo", "dan"], PASSWORD) as directory:
        directory.apply(f"dn: ou=abroad,{BASE}\nobjectClass: organizationalUnit")
        directory.add_group("Sales", "ann ben")
        directory.add_group("Guests", "cleo")
        yield directory


def wait_for_first_synchronization(vesta: Vesta) -> None:
    until(lambda: ctl_json(vesta, "ldap", "status", "localhost")["finished"])


@pytest.fixture
def server(tmp_path: Path, directory: Slapd) -> Iterator[Vesta]:
    settings = f"""
        modules.groups.members_max = 3
        hosts = [{{ domain = "localhost" }}, {{ domain = "second.localhost" }}]
        authentication.ldap = {{ urls = ["{directory.url}"], starttls = false, base_dn = "{BASE}", sync_interval = "1h" }}
    """
    with Vesta(tmp_path / "vesta", settings=settings) as vesta:
        add_users(vesta, "boss")
        for room in (ROOM, OTHER_ROOM):
            vesta.ctl("room", "create", room, "--owner", "boss@localhost", "membersonly=1")
        vesta.ctl("ldap", "configure", "localhost", "--logins", "on")
        wait_for_first_synchronization(vesta)
        until(lambda: vesta.offered("ann") == ["PLAIN"])
        yield vesta


def synchronize(vesta: Vesta, **settings: list[str]) -> Any:
    for key, entries in settings.items():
        vesta.ctl("setting", "set", f"authentication.ldap.{key}", "\n".join(entries) + "\n", "--domain", "localhost")
    until(lambda: settings.items() <= ctl_json(vesta, "ldap", "show", "localhost").items())
    return ctl_json(vesta, "ldap", "sync", "localhost")


def test_openfires_directory_groups_work_after_the_first_synchronization(vesta: Vesta, directory: Slapd) -> None:
    directory.add_group("Barred", "dan Guests")
    directory.add_group("Heads", "ann")
    tables, ldap = empty_tables(), "org.jivesoftware.openfire.ldap.Ldap"
    settings = {f"provider.{it.lower()}.className": f"{ldap}{it}Provider" for it in ("Auth", "User", "Group")}
    settings |= {"ldap.host": "127.0.0.1", "ldap.port": str(directory.port), "ldap.baseDN": BASE}
    settings["ldap.sslEnabled"] = "false"
    tables["ofProperty"][1].extend((*it, 0) for it in settings.items())
    share(tables, "Sales", "onlyGroup", displayName="Sales team", groupList="Guests")
    share(tables, "Unused", "nobody")
    tables["ofMucAffiliation"][1].extend([(2, group_jid("Heads"), 10), (2, group_jid("Barred"), 40)])
    tables["ofMucMember"][1].extend([(2, group_jid("sales"), None), (2, "far@example.net", None)])
    report = vesta.load("openfire", openfire.write_embedded(vesta.directory / "openfire", tables))
    assert report.count("changed", "room affiliations", "overrides") == 2
    config = tomllib.loads(report.configuration)["authentication"]["ldap"]
    assert (config["shared_groups"], config["room_members"]) == (["Sales"], [f"{DEN}=Sales"])
    lines = "".join(f"authentication.ldap.{key} = {json.dumps(value)}\n" for key, value in config.items())
    vesta.config.write_text(f"{vesta.config.read_text()}authentication.providers = ['ldap']\n{lines}")
    with vesta:
        wait_for_first_synchronization(vesta)
        assert ctl_json(vesta, "ldap", "status", "localhost")["problems"] == []
        hidden = dict.fromkeys(("Barred", "Guests", "Heads"), ("nobody", [], None))
        assert sharing(vesta) == {"Sales": ("groups", ["Guests"], "Sales team"), **hidden}
        assert contacts(vesta, "cleo") == {"ann": ["Sales team"], "ben": ["Sales team"]}
        affiliations = {name: it[0] for name, it in vesta.log_in("ann", PASSWORD).affiliations(DEN).items()}
        assert affiliations == {"ann": "owner", "ben": "member", "dan": "outcast", "far": "member"}


@pytest.mark.parametrize("entry", ["Sales", f"cn=Sales,{BASE}", "*"])
def test_settings_survive_a_missing_or_ambiguous_group(server: Vesta, directory: Slapd, entry: str) -> None:
    synchronize(server, shared_groups=[entry], unshared_groups=["Guests"], room_members=[f"{ROOM}=sales"])
    server.ctl("group", "update", "localhost", "Sales", "--label", "Team", "--viewer-groups", "Guests")
    server.ctl("room", "group-affiliation", ROOM, "Sales", "admin")
    for name in ("Sales", "Guests"):
        directory.delete_group(name)
    assert synchronize(server)["missing_groups"] == ["Guests", "Sales"]
    assert members(server, "Sales") == ""
    directory.add_group("Sales", "ann")
    directory.add_group("Guests", "cleo")
    assert synchronize(server)["problems"] == []
    directory.add_group("Sales,ou=abroad", "dan")
    assert "several groups" in synchronize(server)["problems"][0]
    assert sharing(server) == {"Sales": ("groups", ["Guests"], "Team"), "Guests": ("nobody", [], None)}
    assert (contacts(server, "cleo"), room_groups(server, ROOM)) == ({"ann": ["Team"]}, {"Sales": "admin"})


def test_group_follows_the_configuration(server: Vesta) -> None:
    ann = server.log_in("ann", PASSWORD)
    ann.roster()
    synchronize(server, room_members=[f"{ROOM}=Sales"])
    assert ann.roster() == {} and not [it for it in ann.received if it.get("type") == "set"]
    synchronize(server, shared_groups=["Sales"])
    assert list(ann.roster()) == ["ben@localhost"]
    synchronize(server, shared_groups=[])
    assert (ann.roster(), room_groups(server, ROOM)) == ({}, {"Sales": "member"})
    synchronize(server, room_members=[], unshared_groups=["Sales"])
    assert room_groups(server, ROOM) == {}
    synchronize(server, unshared_groups=[])
    assert sharing(server) == {}


def test_reference_replaces_copied_members_without_a_kick(server: Vesta, directory: Slapd) -> None:
    ann, boss = server.log_in("ann", PASSWORD), server.log_in("boss", PASSWORD)
    for name, nick in {"ann": "", "ben": "Benny", "dan": "", "friend": ""}.items():
        item = f"<item affiliation='member' jid='{name}@localhost' nick='{nick}'/>"
        boss.iq(f"<query xmlns='{MUC}#admin'>{item}</query>", ROOM, "set")
    state = {"groups": [], "rooms": {ROOM: [f"{name}@localhost" for name in ("ann", "ben", "dan")]}}
    sql(server, f"UPDATE directory_state SET state = '{json.dumps(state)}'")
    ann.join(f"{ROOM}/Ann")
    assert synchronize(server, room_members=[f"{ROOM}=Sales", f"{ROOM}=Guests"])["problems"] == []
    assert list(personal_affiliations(server, ROOM)) == ["ben", "boss", "friend"], "ben keeps his nickname"
    for guests, sales in (("ann", "cleo"), ("cleo", "ann")):
        directory.set_members("Guests", guests)
        directory.set_members("Sales", sales)
        synchronize(server)
        assert "ann@localhost" in server.ctl("room", "occupants", ROOM)
    directory.set_members("Sales", "cleo")
    synchronize(server)
    ann.expect(lambda it: it.get("type") == "unavailable")
    assert sorted(boss.affiliations(ROOM)) == ["boss", "cleo", "friend"]


def test_local_namesake_is_left_alone(server: Vesta) -> None:
    for name in ("Sales", "Guests"):
        server.ctl("group", "create", "localhost", name)
    server.ctl("group", "add", "localhost", "Sales", "boss")
    problems = synchronize(server, shared_groups=["*", "Sales"], room_members=[f"{ROOM}=Sales"])["problems"]
    assert ["a local group" in it for it in problems] == [True, True]
    assert (members(server, "Sales"), members(server, "Guests"), room_groups(server, ROOM)) == ("boss", "", {})
    assert list(personal_affiliations(server, ROOM)) == ["ann", "ben", "boss"]
    server.ctl("group", "remove", "localhost", "Sales", "boss")
    assert synchronize(server, shared_groups=["Sales"])["problems"] == []
    assert (list(sharing(server)), list(personal_affiliations(server, ROOM))) == (["Guests", "Sales"], ["boss"])
    assert "the directory decides" in server.ctl("group", "remove", "localhost", "Sales", "ann", succeeds=False)


def test_namesakes_in_the_directory_stay_apart(server: Vesta, directory: Slapd) -> None:
    directory.add_group("Sales,ou=abroad", "dan")
    synchronize(server, room_members=[f"{ROOM}=cn=Sales,{BASE}", f"{OTHER_ROOM}=cn=Sales,ou=abroad,{BASE}"])
    directory.delete_group("Sales")
    synchronize(server)
    boss = server.log_in("boss", PASSWORD)
    assert [sorted(boss.affiliations(room)) for room in (ROOM, OTHER_ROOM)] == [["boss"], ["boss", "dan"]]


def test_room_of_another_host_gets_personal_members(server: Vesta, directory: Slapd) -> None:
    room = "far@rooms.second.localhost"
    server.ctl("room", "create", room, "--owner", "boss@localhost")
    server.ctl("group", "create", "second.localhost", "Sales")
    assert synchronize(server, room_members=[f"{room}=Sales"])["problems"] == []
    directory.set_members("Sales", "ann")
    synchronize(server)
    assert (room_groups(server, room), list(personal_affiliations(server, room))) == ({}, ["ann", "boss"])


def test_oversized_group_fails_alone(server: Vesta, directory: Slapd) -> None:
    directory.add_group("All", "ann ben cleo dan")
    (problem,) = synchronize(server, shared_groups=["*"], room_members=[f"{ROOM}=All"])["problems"]
    assert '"All", with 4 members' in problem and "members_max" in problem
    assert (members(server, "Sales"), len(personal_affiliations(server, ROOM))) == ("ann ben", 5)
    assert synchronize(server, unshared_groups=["All"])["problems"] == []
    assert (members(server, "All"), len(personal_affiliations(server, ROOM))) == ("ann ben cleo dan", 1)


def test_existing_accounts_get_rights_only_if_they_could_log_in_to_openfire_by_ldap(server: Vesta) -> None:
    for name in ("ann", "ben", "cleo", "dan"):
        server.log_in(name, PASSWORD)
    tables, package = empty_tables(), "org.jivesoftware.openfire"
    settings = {
        "provider.auth.className": f"{package}.auth.HybridAuthProvider",
        "provider.user.className": f"{package}.ldap.LdapUserProvider",
        "hybridAuthProvider.primaryProvider.overrideList": "ben",
        "hybridAuthProvider.secondaryProvider.className": f"{package}.ldap.LdapAuthProvider",
    }
    tables["ofProperty"][1].extend((*it, 0) for it in settings.items())
    tables["ofUser"] = ("username plainPassword", [("ben", "of another Ben")])
    tables["ofUserFlag"][1].extend([("cleo", "lockout", None, None), ("dan", "lockout", None, openfire.date(0))])
    tables["ofMucAffiliation"][1].extend((2, f"{it}@localhost", 10) for it in ("ann", "ben", "cleo", "dan", "boss"))
    report = server.load("openfire", openfire.write_embedded(server.directory / "openfire", tables))
    assert report.subjects("skipped", "room affiliations") == [f"2 {it}@localhost" for it in ("ben", "boss", "cleo")]
    assert (report.count("imported", "accounts"), report.count("imported", "room affiliations")) == (0, 2)
