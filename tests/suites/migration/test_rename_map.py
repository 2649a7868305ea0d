"""New names for accounts and rooms during an import."""

import re

import openfire
import pytest
from test_openfire import check_everything

from xmpp import Refused

OLD_NAMES = {"ann": "a€nn", "ben": "b€en", "dan": "d€an", "den": "d€en"}
RENAMES = "".join(f"{old},{new}\n" for new, old in OLD_NAMES.items())


def rename_map(vesta, text, encoding="utf-8"):
    path = vesta.directory / "renames.csv"
    path.write_bytes(text.encode(encoding))
    return "--rename-map", path


@pytest.fixture
def refused(tmp_path):
    """The usual Openfire, but with names that Vesta refuses."""

    def spoil(value):
        is_text = isinstance(value, str)
        return (
            re.sub(r"\b(ann|ben|dan|den)(?=$|@localhost|@private)", lambda it: OLD_NAMES[it[1]], value)
            if is_text
            else value
        )

    tables = {
        name: (columns, [tuple(map(spoil, row)) for row in rows]) for name, (columns, rows) in openfire.tables().items()
    }
    return openfire.write_embedded(tmp_path / "openfire", tables)


def test_every_reference_in_openfire_follows(vesta, refused):
    arguments = ("openfire", refused, *rename_map(vesta, RENAMES + "nobody,somebody"))
    dry, report = vesta.load(*arguments, "--dry-run"), vesta.load(*arguments)
    assert dry.lines == report.lines
    assert report.count("changed", "renames") == 4
    assert report.subjects("skipped", "renames") == ["line 5: nobody"]
    assert "€" not in vesta.export().read_text()
    with vesta:
        check_everything(vesta)


def test_a_second_run_adds_the_skipped_names(vesta, refused):
    first = vesta.load("openfire", refused)
    assert first.count("skipped", "rooms", "(U+20AC); give it a new name with --rename-map") == 1
    assert first.count("skipped", "accounts", "U+20AC") == 3
    second = vesta.load("openfire", refused, *rename_map(vesta, RENAMES))
    assert second.count("imported", "accounts") == 3
    assert second.count("skipped", "renames", "bans") == 1
    assert vesta.load("openfire", refused, *rename_map(vesta, RENAMES)).count("imported", "accounts") == 0


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("ann,Ben", "already has or refers to"),
        ("ann,ghost", "already has or refers to"),
        ("ann,admin", "already has or refers to"),
        ("ann,x\nben,X", "gets that name too"),
        ("ann,x\nAnn,y", "another new name"),
        ("ann@localhost,ann@example.net", "cannot change the domain"),
        ("ann,a b", "U+0020"),
    ],
)
def test_a_map_that_would_merge_people_is_refused(vesta, tmp_path, text, cause):
    tables = openfire.tables()
    tables["ofMucAffiliation"][1].append((2, "ghost@localhost", 10))
    tables["ofProperty"][1].remove(("admin.authorizedJIDs", "ben@localhost", 0))
    home = openfire.write_embedded(tmp_path / "openfire", tables)
    assert cause in vesta.run("import", "openfire", home, *rename_map(vesta, text), succeeds=False)
    assert "@localhost" not in vesta.dump()


def test_xep0227_keeps_text_other_servers_and_placeholders(vesta, tmp_path):
    path = tmp_path / "users.xml"
    path.write_text("""<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>
      <user name='a€nn' password='her secret'/><user name='C€y' password='C€y'/>
      <user name='bob' password='his secret'>
        <query xmlns='jabber:iq:roster'><item jid='a€nn@localhost'/><item jid='bob@example.net'/></query>
        <query xmlns='jabber:iq:privacy'><default name='l'/>
          <list name='l'><item type='jid' value='c€y@localhost' action='deny' order='1'/></list></query>
        <offline-messages><message xmlns='jabber:client' from='a€nn@localhost/pc' to='bob@localhost'>
          <body>a€nn@localhost</body></message></offline-messages>
      </user></host></server-data>""")
    vesta.load("xep0227", path, *rename_map(vesta, "a€nn,ann\nc€y,cy\nbob,rob"))
    export = vesta.export().read_text().replace('"', "'")
    for text in ["jid='ann@localhost'", "bob@example.net", "'cy@localhost'", "'ann@localhost/pc'", ">a€nn@localhost<"]:
        assert text in export
    with vesta:
        vesta.log_in("ann", "her secret")
        with pytest.raises(Refused):
            vesta.log_in("cy", "C€y")


def test_csv_with_maps_as_people_save_them(vesta, tmp_path):
    path = tmp_path / "users.csv"
    path.write_text("user,password\nZoë Lee,her secret\nbob,his secret\n")
    for text, encoding in [
        ("Renames\r\nOld name;New name\r\nzoë lee;zoe;\r\n;;\r\n", "cp1252"),
        ("Zoë Lee@localhost\tzoe@localhost", "utf-16"),
        ('# a comment\n"Zoë Lee", "zoe"', "utf-8-sig"),
        ("new,note,old\nzoe,married,Zoë Lee", "utf-8"),
        ("Zoë Lee -> zoe", "utf-8"),
    ]:
        report = vesta.load("csv", path, *rename_map(vesta, text, encoding))
        assert report.subjects("changed", "renames") == ["zoë lee@localhost is now zoe@localhost"]
    error = vesta.run("import", "csv", path, *rename_map(vesta, "bob,zoe"), "--overwrite", succeeds=False)
    assert "exists here already" in error


def test_a_rename_cannot_lose_a_ban_in_vestas_own_export(vesta, home):
    vesta.load("openfire", home)
    error = vesta.run("import", "xep0227", vesta.export(), *rename_map(vesta, "dan,daniel"), succeeds=False)
    assert "vesta ctl user rename" in error
