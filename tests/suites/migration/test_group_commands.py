"""Groups of all accounts, broadcasts and renamed groups."""

from cluster import Cluster
from harness import until
from test_privacy_lists import rule
from test_xep0227_exporters import load, user

from xmpp import find_all, text

ROOM = "den@rooms.localhost"


def members(vesta, group):
    return [it["account"].split("@")[0] for it in vesta.read("group", "show", "localhost", group)["items"]]


def test_a_group_of_all_accounts_follows_creations_imports_renames_and_removals(either):
    with either:
        (ann,) = either.add_users("ann")
        either.ctl("group", "create", "localhost", "All", "--all-accounts")
        either.add_users("bob", "eve")
        assert set(ann.roster()) == {"bob@localhost", "eve@localhost"}
        assert "every account" in either.ctl("group", "remove", "localhost", "All", "bob", succeeds=False)
        either.ctl("user", "rename", "bob@localhost", "rob")
        either.ctl("user", "erase", "eve@localhost")
    load(either, user("ida"))
    with either:
        until(lambda: members(either, "All") == ["ann", "ida", "rob"])


def test_a_broadcast_reaches_offline_members_and_obeys_block_lists(tmp_path):
    settings = """
        modules.broadcast.senders = ["ann@localhost"]
        plugins.rules = [{ name = "quiet", action = "reject", pattern = "secret", recipients = ["bob@localhost"] }]
    """
    with Cluster(tmp_path / "cluster", settings) as vesta:
        ann, bob, eve, ida = vesta.add_users("ann", "bob", "eve", "ida")
        vesta.ctl("group", "create", "localhost", "Sales Team", "--all-accounts", "--shared-with", "nobody")
        eve.iq("<block xmlns='urn:xmpp:blocking'><item jid='ann@localhost'/></block>", kind="set")
        ida.exchange("<presence type='unavailable'/>")
        message = "<message type='chat' to='{0}@broadcast.localhost'><body>{1}</body></message>".format
        bob.exchange(message(r"sales\20team", "spam"))
        bob.expect(lambda it: find_all(it, "not-allowed"))
        ann.exchange(message("nobody", "lost"))
        ann.expect(lambda it: find_all(it, "item-not-found"))
        ann.exchange(message(r"Sales\20Team", "news"))
        ann.expect(lambda it: text(it, "body") == "The message did not reach 1 of the members.")
        assert [(it.get("from"), text(it, "body")) for it in ida.offline(1)] == [("ann@localhost", "news")]
        assert eve.archive() == []
        ann.exchange(message(r"sales\20team", "secret"))
        ann.expect(lambda it: text(it, "body") == "The message did not reach 2 of the members.")
        ann.exchange(message("all", "fire"))
        bob.expect(lambda it: text(it, "body") == "fire")
        vesta.ctl("user", "erase", "ann@localhost")
        assert [text(it, "body") for it in bob.archive()] == ["spam"]


def test_a_broadcast_is_completed_after_a_crash(vesta):
    load(vesta, *(f"<user name='u{number}'/>" for number in range(1500)))
    with vesta:
        ann, bob, _ = vesta.add_users("ann", "bob", "zoe")
        vesta.ctl("group", "create", "localhost", "All", "--all-accounts", "--shared-with", "nobody")
        vesta.ctl("setting", "set", "modules.broadcast.members", "true")
        ann.client.send_raw("<message type='chat' to='all@broadcast.localhost'><body>news</body></message>")
        bob.expect(lambda it: text(it, "body") == "news")
    with vesta:
        until(vesta.log_in("zoe", "zoe", mechanism="PLAIN").archive)
        bob = vesta.log_in("bob", "bob", mechanism="PLAIN")
        assert len(bob.archive()) == 1
        vesta.ctl("setting", "set", "modules.new_accounts.strangers_per_day", "5")
        bob.exchange("<message type='chat' to='all@broadcast.localhost'><body>spam</body></message>")
        bob.expect(lambda it: find_all(it, "not-allowed"))


def test_a_renamed_group_keeps_everything_that_refers_to_it(either):
    with either as vesta:
        ann, bob, eve = vesta.add_users("ann", "bob", "eve")
        vesta.ctl("group", "create", "localhost", "Old", "--description", "A note")
        vesta.ctl("group", "add", "localhost", "Old", "ann", "bob")
        vesta.ctl("group", "create", "localhost", "Seen", "--shared-with", "groups", "--viewer-groups", "Old")
        vesta.ctl("room", "create", ROOM, "--owner", "eve@localhost", "membersonly=1")
        vesta.ctl("room", "group-affiliation", ROOM, "Old", "member")
        vesta.ctl("bookmark", "create", "localhost", "Den", ROOM, "--groups", "Old")
        vesta.ctl("setting", "set", "modules.muc.creator_groups", "Old")
        vesta.ctl("rule", "add", "quiet", "reject", "--senders", "eve@localhost", "--recipients", "group:Old@localhost")
        for change in (f"<list name='p'>{rule(1, 'deny', 'Old', 'group', '<message/>')}</list>", "<default name='p'/>"):
            bob.iq(f"<query xmlns='jabber:iq:privacy'>{change}</query>", kind="set")
        ann.join(f"{ROOM}/Ann")
        assert "exists" in vesta.ctl("group", "rename", "localhost", "Old", "Seen", succeeds=False)

        assert vesta.read("group", "rename", "localhost", "Old", "New, improved")["description"] == "A note"
        groups = vesta.read("group", "list", "localhost")["items"]
        assert {it["name"]: it["viewer_groups"] for it in groups} == {"New, improved": [], "Seen": ["New, improved"]}
        assert bob.roster()["ann@localhost"][3] == ["New, improved"]
        (row,) = vesta.read("user", "rooms", "ann@localhost")["items"]
        assert [row[it] for it in ("room", "affiliation", "group", "nick")] == [ROOM, "member", "New, improved", "Ann"]
        assert "Den" in vesta.ctl("group", "bookmarks", "localhost", "New, improved")
        assert "New, improved" in vesta.ctl("setting", "list")
        assert not eve.reaches(ann)
        assert [it for it in ann.received if it.get("type") == "unavailable"] == []
        assert not ann.reaches(bob)
        vesta.ctl("group", "update", "localhost", "New, improved", "--label", "Team")
        assert not ann.reaches(bob)
