"""Shared block lists, and the limit for new accounts."""

import hashlib

from cluster import Cluster
from harness import until

from xmpp import MUC, PUBSUB, find_all, text

ROOM = "den@rooms.localhost"


def edit_list(owner, verb, address):
    content = "<report xmlns='urn:xmpp:reporting:1'/>" if verb == "publish" else ""
    item = f"<item id='{hashlib.sha256(address.encode()).hexdigest()}'>{content}</item>"
    request = f"<pubsub xmlns='{PUBSUB}'><{verb} node='bans' notify='1'>{item}</{verb}></pubsub>"
    assert owner.iq(request, "pubsub.localhost", "set").get("type") == "result"


def test_listed_users_reach_only_their_rooms_and_those_who_know_them(tmp_path):
    with Cluster(tmp_path / "cluster") as vesta:
        ann, bob, eve, ida = vesta.add_users("ann", "bob", "eve", "ida")
        vesta.ctl("room", "create", ROOM, "--owner", "ann@localhost")
        vesta.ctl("pubsub", "create", "pubsub.localhost", "bans", "max_items=1000", "publish_model=open")
        for address in ["eve@localhost", *(f"spam{it}.example" for it in range(260))]:
            edit_list(ann, "publish", address)
        assert eve.reaches(ann) and bob.reaches(eve)
        ida.join(f"{ROOM}/Ida")
        vesta.ctl("setting", "set", "modules.block_lists.sources", "pubsub.localhost/bans, pubsub.localhost/missing")
        until(lambda: not eve.reaches(ann))
        bans, missing = vesta.read("blocklist", "list", "localhost")["items"]
        assert (bans["entries"], bans["problem"]) == (261, None) and "item-not-found" in missing["problem"]
        assert eve.reaches(bob)
        eve.exchange(f"<message type='groupchat' to='{ann.client.boundjid}'><body>hi</body></message>")
        eve.expect(lambda it: it.get("type") == "error" and find_all(it, "policy-violation"))
        until(lambda: find_all(eve.join(f"{ROOM}/Eve")[-1], "forbidden"))
        vesta.ctl("room", "affiliation", ROOM, "eve@localhost", "member")
        assert eve.join(f"{ROOM}/Eve")[-1].get("type") == "groupchat"

        edit_list(ann, "publish", "ida@localhost")
        edit_list(ann, "retract", "eve@localhost")
        until(lambda: eve.reaches(ann) and not ida.reaches(ann))
        until(lambda: find_all(ida.join(f"{ROOM}/Ida")[-1], "forbidden"))
        assert vesta.read("user", "rooms", "ida@localhost")["items"] == []


def test_a_new_account_contacts_few_strangers_but_can_always_reply(vesta):
    with vesta:
        ann, bob, eve, ida = vesta.add_users("ann", "bob", "eve", "ida")
        vesta.ctl("setting", "set", "modules.new_accounts.strangers_per_day", "1")
        vesta.ctl("room", "create", ROOM, "--owner", "eve@localhost")
        eve.join(f"{ROOM}/Eve")
        bob.join(f"{ROOM}/Bob")
        eve.iq("<query xmlns='jabber:iq:roster'><item jid='bob@localhost'/></query>", kind="set")
        assert [eve.reaches(it) for it in (ann, bob, ann)] == [True, False, True]
        for stanza in [
            "<presence type='subscribe' to='bob@localhost'/>",
            f"<message type='chat' to='{ROOM}/Bob'><body>hi</body></message>",
            f"<message to='{ROOM}'><x xmlns='{MUC}#user'><invite to='ida@localhost'/></x></message>",
        ]:
            eve.exchange(stanza)
            eve.expect(lambda it: find_all(it, "policy-violation"))
        eve.exchange(f"<message type='groupchat' to='{ROOM}'><body>hello</body></message>")
        bob.expect(lambda it: text(it, "body") == "hello")
        assert ida.reaches(eve) and eve.reaches(ida)
    with vesta:
        bob, eve = (vesta.log_in(it, it, mechanism="PLAIN") for it in ("bob", "eve"))
        assert not eve.reaches(bob)
        vesta.ctl("setting", "set", "modules.new_accounts.age_days", "0")
        until(lambda: eve.reaches(bob))
