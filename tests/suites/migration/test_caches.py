"""The routers' caches: what they save a phone's login, and that changes made beside a running server are seen."""

import json
from pathlib import Path

import pytest
from administration import sql
from harness import run, until
from installation import Vesta, new_database
from vesta_process import BINARY

from xmpp import PUBSUB

MOOD = "http://jabber.org/protocol/mood"
GENERATOR = Path(BINARY).with_name("vesta-loadtest")


def import_user(vesta, name):
    """Imports a user whose presence Romeo may see."""
    path = vesta.directory / f"{name}.xml"
    path.write_text(
        f"<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'><user name='{name}' password='a long password'>"
        "<query xmlns='jabber:iq:roster'><item jid='romeo@localhost' subscription='both'/></query>"
        f"<pubsub xmlns='{PUBSUB}'><items node='{MOOD}'><item id='now'><mood xmlns='{MOOD}'/></item></items></pubsub>"
        "</user></host></server-data>"
    )
    assert vesta.load("xep0227", path).count("imported", "accounts") == 1


def sees_juliets_mood(romeo):
    return romeo.items(MOOD, "juliet@localhost").get("type") == "result"


def test_account_that_was_missing_is_seen_as_soon_as_it_is_imported(either):
    import_user(either, "romeo")
    with either:
        romeo = either.log_in("romeo", "a long password")
        assert not sees_juliets_mood(romeo)
        import_user(either, "juliet")
        assert sees_juliets_mood(romeo)


@pytest.mark.parametrize("cause", ["command", "import"])
def test_offline_account_is_cached_until_the_cache_is_cleared(vesta, cause):
    for name in ("romeo", "juliet"):
        import_user(vesta, name)
    with vesta:
        romeo = vesta.log_in("romeo", "a long password")
        assert sees_juliets_mood(romeo)
        sql(vesta, "DELETE FROM roster_items")
        assert sees_juliets_mood(romeo)
        if cause == "command":
            vesta.ctl("cluster", "clear-cache")
        else:
            import_user(vesta, "nurse")
        until(lambda: not sees_juliets_mood(romeo))


def test_enabling_a_filter_reaches_accounts_that_are_online(vesta):
    for name in ("romeo", "juliet"):
        import_user(vesta, name)
    with vesta:
        romeo, juliet = (vesta.log_in(name, "a long password") for name in ("romeo", "juliet"))
        juliet.iq("<block xmlns='urn:xmpp:blocking'><item jid='romeo@localhost'/></block>", kind="set")
        assert not sees_juliets_mood(romeo)
        vesta.ctl("setting", "set", "modules.blocking.enabled", "false")
        until(lambda: sees_juliets_mood(romeo))
        vesta.ctl("setting", "set", "modules.blocking.enabled", "true")
        until(lambda: not sees_juliets_mood(romeo))


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
@pytest.mark.migration
def test_phones_get_all_last_items_with_few_statements(tmp_path, database):
    vesta = Vesta(tmp_path / "vesta", new_database() if database == "postgres" else None)
    metrics = vesta.administration
    phones = ["--users", "60", "--contacts", "50", "--accounts", tmp_path / "accounts.tsv"]
    run(GENERATOR, "export-phones", *phones, "--out", tmp_path / "phones.xml")
    vesta.load("xep0227", tmp_path / "phones.xml")

    def generate(*arguments):
        output = run(GENERATOR, *arguments, *phones, "--server", f"127.0.0.1:{vesta.port}", "--metrics", metrics)
        return json.loads(next(line for line in output.splitlines() if line.startswith("{")))

    with vesta:
        generate("populate", "--rooms-only")
        for statements in (25, 15):
            morning = generate("morning")
            assert (morning["notifications"], morning["refused"]) == (60 * 51 * 3, 0)
            assert morning["statements_per_event"] <= statements
        day = generate("day", "--rate", "20", "--seconds", "1")
        assert (day["sent"], day["refused"]) == (20, 0)


def test_occupied_room_follows_changes_of_the_service_administrators(vesta):
    import_user(vesta, "romeo")
    with vesta:
        room, romeo = "garden@rooms.localhost", vesta.log_in("romeo", "a long password")
        vesta.ctl("room", "create", room, "--owner", "juliet@localhost")
        romeo.join(f"{room}/romeo")
        vesta.ctl("setting", "set", "modules.muc.administrators", "romeo@localhost")
        until(lambda: romeo.room_configuration(room))
        vesta.ctl("setting", "set", "modules.muc.administrators", "juliet@localhost")
        until(lambda: not romeo.room_configuration(room))
