"""Privacy lists (XEP-0016) are imported whole."""

import openfire
from harness import until
from installation import Vesta
from test_xep0227_exporters import PASSWORD, exported, load, user

from xmpp import find_all


def rule(order, action, value=None, kind="jid", stanzas=""):
    target = f"type='{kind}' value='{value}'" if value else ""
    return f"<item {target} action='{action}' order='{order}'>{stanzas}</item>"


def privacy(*rules):
    return f"<query xmlns='jabber:iq:privacy'><default name='p'/><list name='p'>{''.join(rules)}</list></query>"


def rules_of(account):
    return [(it.get("action"), it.get("value")) for it in account.findall(".//{*}list/*")]


def change(client, verb, jid):
    result = client.iq(f"<{verb} xmlns='urn:xmpp:blocking'><item jid='{jid}'/></{verb}>", kind="set")
    assert result.get("type") == "result"


BOB_BUT_NOT_THE_DOMAIN = privacy(rule(10, "deny", "localhost"), rule(9, "allow", "Bob@localhost"))


def test_lists_decide_as_before_also_after_an_export_and_users_can_change_them(vesta, tmp_path):
    roster = "<query xmlns='jabber:iq:roster'><item jid='bob@localhost' subscription='both'><group>Work</group></item></query>"
    # Each list, and whether messages from Bob and from Eve pass.
    cases = {
        "exception": (BOB_BUT_NOT_THE_DOMAIN, [True, False]),
        "shadowed": (privacy(rule(1, "allow", "localhost"), rule(2, "deny", "bob@localhost")), [True, True]),
        "late": (privacy(rule(1, "deny", "localhost"), rule(2, "allow", "bob@localhost")), [False, False]),
        "group": (privacy(rule(1, "deny", "Work", "group")), [False, True]),
        "strangers": (privacy(rule(1, "deny", "none", "subscription", "<message/>")), [True, False]),
        "invisible": (privacy(rule(1, "deny", stanzas="<presence-out/>")), [True, True]),
        "only": (privacy(rule(1, "allow", "bob@localhost"), rule(2, "deny")), [True, False]),
    }
    report = load(vesta, user("bob"), user("eve"), *(user(name, it + roster) for name, (it, _) in cases.items()))
    copy = Vesta(tmp_path / "copy")
    copy.load("xep0227", first := vesta.export())
    assert copy.export().read_text() == first.read_text()
    with copy:
        bob, eve = (copy.log_in(name, PASSWORD, mechanism="PLAIN") for name in ("bob", "eve"))
        owners = {name: copy.log_in(name, PASSWORD, mechanism="PLAIN") for name in cases}
        for name, (_, expected) in cases.items():
            assert [it.reaches(owners[name]) for it in (bob, eve)] == expected, name
        owners["invisible"].exchange(f"<presence to='{eve.client.boundjid}'/>")
        owners["invisible"].expect(lambda it: find_all(it, "blocked"))
        for name, verb, jid, expected in [
            ("exception", "block", "bob@localhost", [False, False]),
            ("exception", "unblock", "bob@localhost", [True, False]),
            ("exception", "block", "localhost", [False, False]),
            ("exception", "unblock", "localhost", [True, True]),
            ("only", "block", "bob@localhost", [False, False]),
        ]:
            change(owners[name], verb, jid)
            assert [it.reaches(owners[name]) for it in (bob, eve)] == expected, (name, verb, jid)
    assert report.count("imported", "privacy lists") == len(cases)
    assert not report.subjects("changed", "privacy lists")


def test_an_exception_follows_a_rename_and_ends_with_the_account(vesta):
    load(vesta, user("bob"), user("ann", BOB_BUT_NOT_THE_DOMAIN))
    with vesta:
        ann = vesta.log_in("ann", PASSWORD, mechanism="PLAIN")
        vesta.ctl("user", "rename", "bob@localhost", "rob")
        rob = vesta.log_in("rob", PASSWORD, mechanism="PLAIN")
        assert rob.reaches(ann) and ann.reaches(rob)
        vesta.ctl("user", "erase", "rob@localhost")
        until(lambda: rules_of(exported(vesta)["ann"]) == [("deny", "localhost")])
        vesta.ctl("user", "add", "rob@localhost", text=f"{PASSWORD}\n")
        assert not vesta.log_in("rob", PASSWORD, mechanism="PLAIN").reaches(ann)


def test_openfires_rules_keep_their_groups_and_subscriptions(vesta, tmp_path):
    rules = (
        rule(1, "deny", "R&amp;D", "group") + rule(2, "allow", "both", "subscription") + rule(3, "deny", "localhost")
    )
    row = ("ann", "p", 1, f"<list xmlns='jabber:iq:privacy' name='p'>{rules}</list>")
    tables = openfire.tables() | {"ofPrivacyList": ("username name isDefault list", [row])}
    vesta.load("openfire", openfire.write_embedded(tmp_path / "openfire", tables))
    assert rules_of(exported(vesta)["ann"]) == [("deny", "R&D"), ("allow", "both"), ("deny", "localhost")]
