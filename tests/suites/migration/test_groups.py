"""Groups, their sharing and their rights in rooms, from Openfire and through XEP-0227."""

from pathlib import Path

import openfire
from administration import PASSWORD, add_users
from groups import (
    DEN,
    Tables,
    contacts,
    empty_tables,
    group_jid,
    members,
    personal_affiliations,
    room_groups,
    share,
    sharing,
)
from harness import until
from installation import Report, Vesta


def add_group(tables: Tables, name: str, users: str) -> None:
    tables["ofGroup"][1].append((name, None))
    tables["ofGroupUser"][1].extend((name, user, 0) for user in users.split())


def clinic() -> Tables:
    tables = empty_tables()
    tables["ofUser"] = ("username plainPassword", [(it, PASSWORD) for it in ("ann", "ben", "cleo", "dan", "eve")])
    groups = {"Desk": "ann", "Ärzte": "ben far@example.net ghost", "Patients": "cleo dan", "Barred": "dan eve"}
    for name, users in groups.items():
        add_group(tables, name, users)
    share(tables, "Desk", "everybody", displayName="Front\ndesk", groupList="Barred")
    share(tables, "Ärzte", "onlyGroup", groupList="Ärzte, Patients,,Gone")
    share(tables, "Patients", "nobody", displayName="", groupList="Desk")
    share(tables, "Barred", "spefgroups", groupList="Desk")
    tables["ofMucAffiliation"][1].extend(
        [
            (2, group_jid("Desk"), 10),
            (2, group_jid("Ärzte"), 20),
            (2, group_jid("Barred"), 40),
            (2, "eve@localhost", 20),
        ]
    )
    room_members = (group_jid("Patients"), group_jid("Desk"), "ben@localhost", "dan@localhost")
    tables["ofMucMember"][1].extend((2, it, None) for it in room_members)
    tables["ofMucServiceProp"] = ("serviceID name propValue", [(1, "sysadmin.jid", group_jid("Desk"))])
    return tables


def load(vesta: Vesta, tables: Tables) -> Report:
    return vesta.load("openfire", openfire.write_embedded(vesta.directory / "openfire", tables))


def check_clinic(vesta: Vesta) -> None:
    assert sharing(vesta) == {
        "Desk": ("everybody", [], "Front desk"),
        "Ärzte": ("groups", ["Patients"], None),
        "Patients": ("nobody", [], None),
        "Barred": ("nobody", [], None),
    }
    assert contacts(vesta, "cleo") == {"ann": ["Front desk"], "ben": ["Ärzte"], "far": ["Ärzte"]}
    assert contacts(vesta, "eve") == {"ann": ["Front desk"]}
    assert room_groups(vesta, DEN) == {"Desk": "owner", "Ärzte": "admin", "Barred": "outcast", "Patients": "member"}
    ann = vesta.log_in("ann", PASSWORD)
    expected = {"ann": "owner", "ben": "admin", "far": "admin", "eve": "admin", "cleo": "member", "dan": "outcast"}
    assert {name: it[0] for name, it in ann.affiliations(DEN).items()} == expected
    vesta.ctl("group", "remove", "localhost", "Patients", "cleo")
    assert "cleo" not in ann.affiliations(DEN)


def test_running_server_gets_sharing_and_room_rights(either: Vesta) -> None:
    with either:
        add_users(either, "old")
        old = either.log_in("old", PASSWORD)
        assert old.roster() == {}
        report = load(either, clinic())
        until(lambda: "ann@localhost" in old.roster() and DEN in either.ctl("room", "list", "localhost"))
        check_clinic(either)
    assert report.subjects("skipped", "viewer groups") == ["Gone of Ärzte"]
    assert report.subjects("skipped", "group members") == ["Ärzte ghost@localhost"]
    assert report.subjects("skipped", "room service administrators") == ["the group Desk"]
    assert report.subjects("changed", "groups") == ["Barred", "Desk"]
    assert report.count("changed", "room affiliations", "dropped") == 2


def test_xep0227_keeps_sharing_and_references(vesta: Vesta, tmp_path: Path) -> None:
    load(vesta, clinic())
    export = vesta.export()
    with Vesta(tmp_path / "copy") as copy:
        add_users(copy, "old")
        assert contacts(copy, "old") == {}
        copy.load("xep0227", export)
        until(lambda: contacts(copy, "old") and DEN in copy.ctl("room", "list", "localhost"))
        check_clinic(copy)
    with Vesta(tmp_path / "other") as other:
        other.ctl("group", "create", "localhost", "Desk")
        assert other.load("xep0227", export).subjects("changed", "groups") == ["Desk"]


def test_existing_namesake_inherits_nothing(vesta: Vesta) -> None:
    with vesta:
        vesta.ctl("group", "create", "localhost", "Patients")
    assert load(vesta, clinic()).count("skipped", "viewer groups", "not imported") == 1
    with vesta:
        assert sharing(vesta)["Ärzte"] == ("members", [], None)
        assert "Patients" not in room_groups(vesta, DEN)
        assert personal_affiliations(vesta, DEN) == {"cleo": "member", "eve": "admin"}


def test_no_group_or_member_is_dropped(tmp_path: Path) -> None:
    vesta, tables = Vesta(tmp_path / "vesta", settings="modules.groups.members_max = 2"), clinic()
    names = [f"Team {number:04}" for number in range(1_100)]
    for number, name in enumerate(names):
        add_group(tables, name, "ann eve")
        share(tables, name, "onlyGroup", **({}, {"groupList": ""}, {"groupList": name})[number % 3])
        tables["ofMucMember"][1].append((2, group_jid(name), None))
    tables["ofGroupUser"][1].append((names[-1], "last@example.net", 0))
    report = load(vesta, tables)
    assert report.count("changed", "groups", "members_max") == 1
    with vesta:
        assert contacts(vesta, "ann")["eve"] == names
        assert members(vesta, names[-1]) == "ann eve last"
        assert vesta.log_in("ann", PASSWORD).affiliations(DEN)["last"] == ("member", None)
