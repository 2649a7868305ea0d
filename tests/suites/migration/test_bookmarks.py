"""Shared bookmarks: their import from Openfire's Bookmarks plug-in, and their export and backup."""

from pathlib import Path

import openfire
import pytest
from harness import run
from installation import Vesta, new_database, psql

from xmpp import find_all, text

HALL, DESK, NEWS = "hall@conference.localhost", "desk@conference.localhost", "http://example.org/?a&b"
TABLES = {
    "ofProperty": ("name propValue", [("xmpp.domain", "localhost")]),
    "ofUser": ("username name plainPassword creationDate", [(it, it.title(), "secret", openfire.date(0)) for it in ("ann", "ben")]),
    "ofGroup": ("groupName description", [("Team", "All of us")]),
    "ofGroupUser": ("groupName username administrator", [("Team", "ann", 0)]),
    "ofBookmark": ("bookmarkID bookmarkType bookmarkName bookmarkValue isGlobal", [
        (1, "group_chat", "Café", HALL.upper(), 0), (2, "group_chat", "Café", DESK, 0),
        (3, "url", "News", "example.org/?a&b", 1), (4, "group_chat", "Broken", "a@b@c", 1),
    ]),
    "ofBookmarkPerm": ("bookmarkID bookmarkType name", [(1, 1, "Team"), (1, 1, "Gone"), (2, 0, "ben"), (2, 0, "gone")]),
    "ofBookmarkProp": ("bookmarkID name propValue", [
        (1, "autojoin", "true"), (1, "nameasnick", "true"), (3, "rss", "true"), (3, "webapp", "true"),
    ]),
}  # fmt: skip


def check_bookmarks(vesta: Vesta) -> None:
    for user, room, autojoin, nickname in [("ann", HALL, "true", "Ann"), ("ben", DESK, "false", None)]:
        stored = vesta.log_in(user, "secret").private("<storage xmlns='storage:bookmarks'/>")
        assert [(it.attrib, text(it, "nick")) for it in find_all(stored, "conference")] == [
            ({"jid": room, "name": "Café", "autojoin": autojoin}, nickname)
        ]
        assert [it.attrib for it in find_all(stored, "url")] == [{"url": NEWS, "name": "News", "rss": "true"}]


def openfire_source(directory: Path, form: str) -> Path | str:
    if form == "embedded":
        openfire.write_embedded(directory / "openfire", TABLES)
        return directory / "openfire"
    psql(url := new_database(), "\n".join(openfire.sql(TABLES)).replace("MEDIUMTEXT", "TEXT"))
    if form == "live":
        return url
    run("pg_dump", "--file", directory / "dump.sql", url)
    return directory / "dump.sql"


@pytest.mark.parametrize("form", ["embedded", "live", "dump"])
def test_plugin_tables_become_shared_bookmarks(vesta: Vesta, tmp_path: Path, form: str) -> None:
    report = vesta.load("openfire", openfire_source(tmp_path, form))
    assert report.count("imported", "shared bookmarks") == 3
    assert report.subjects("skipped", "shared bookmarks") == ["Broken"]
    assert sorted(report.subjects("skipped", "bookmark recipients")) == ["1 Gone", "2 gone"]
    assert report.subjects("skipped", "bookmark properties") == ["3 webapp"]
    with vesta:
        check_bookmarks(vesta)


def test_shared_bookmarks_survive_export_and_backup(vesta: Vesta, tmp_path: Path) -> None:
    vesta.load("openfire", openfire_source(tmp_path, "embedded"))
    imported, restored = Vesta(tmp_path / "imported"), Vesta(tmp_path / "restored")
    imported.load("xep0227", vesta.export())
    vesta.run("backup", restored.data)
    for copy in (imported, restored):
        with copy:
            check_bookmarks(copy)


def test_shared_bookmark_follows_a_renamed_account_until_it_is_removed(vesta: Vesta, tmp_path: Path) -> None:
    vesta.load("openfire", openfire_source(tmp_path, "embedded"))
    with vesta:
        vesta.ctl("user", "rename", "ben@localhost", "benno")
        items = vesta.log_in("benno", "secret").items("urn:xmpp:bookmarks:1")
        assert [it.get("id") for it in find_all(items, "item")] == [DESK]
        vesta.ctl("user", "remove", "benno@localhost")
        assert "ben" not in vesta.ctl("bookmark", "list", "localhost")
