"""The archive of a temporary room that has ended."""

from harness import until

from xmpp import MUC, text

ROOM = "den@rooms.localhost"


def hold_meeting(vesta, client, words, is_closed=False):
    assert [it for it in client.join(f"{ROOM}/me") if text(it, "body")] == []
    client.iq(f"<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>", ROOM, "set")
    assert client.archive(ROOM) == []
    client.exchange(f"<message type='groupchat' to='{ROOM}'><body>{words}</body></message>")
    client.expect(lambda it: text(it, "body") == words)
    if is_closed:
        vesta.ctl("room", "close", ROOM)
    client.exchange(f"<presence type='unavailable' to='{ROOM}/me'/>")
    until(lambda: not vesta.read("room", "list", "localhost")["items"])


def search(vesta, *options):
    return vesta.read("archive", "search", "localhost", "a test", *options)["items"]


def bodies(vesta, *options):
    return [it["body"] for it in search(vesta, *options)]


def test_only_administrators_find_the_messages_until_they_are_deleted(either):
    with either as vesta:
        ann, bob = vesta.add_users("ann", "bob")
        hold_meeting(vesta, ann, "first plan")
        hold_meeting(vesta, bob, "second plan")
        hold_meeting(vesta, bob, "closed plan", is_closed=True)
        for options in [("--room", ROOM), ("--text", "plan"), ("--room", ROOM, "--text", "plan")]:
            assert bodies(vesta, *options) == ["second plan", "first plan"]
        (first,) = search(vesta, "--sender", "ann@localhost")
        assert bob.join(f"{first['archive']}/me")[-1].get("type") == "error"
        assert bob.iq("<query xmlns='urn:xmpp:mam:2'/>", first["archive"], "set").get("type") == "error"
        vesta.ctl("user", "erase", "ann@localhost")
        assert bodies(vesta, "--room", ROOM) == ["second plan"]
        vesta.ctl("room", "clear-history", ROOM)
        vesta.ctl("setting", "set", "modules.archive.temporary_rooms", "delete")
        hold_meeting(vesta, bob, "third plan")
        assert bodies(vesta, "--text", "plan") == []
