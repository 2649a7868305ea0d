"""Everyday tasks with rooms and room services."""

import pytest
from playwright.sync_api import expect


def join(company, user, room, expected="<subject"):
    client = company.connect(f"{user}@localhost")
    presence = f"<presence to='{room}/{user}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    return client, client.send(presence, expected)


def post(client, room, text, expected=None):
    client.send(f"<message to='{room}' type='groupchat'><body>{text}</body></message>", expected or text)


def open_new_room(company, console, name):
    room = f"{name}@rooms.localhost"
    company.api("POST /rooms", room=room, owner=["anna.adler@localhost"])
    console.go("Rooms", name)
    return room


def test_create_a_private_room_for_a_group(company, console):
    console.go("Rooms")
    console.run("Create room", {"Name": "lobby", "Title": "Deals", "Private team": True, "Owners": ["Rita Wolf"]})
    expect(console.error_of("Name")).to_contain_text("exists already")
    console.submit({"Name": "deals"}, "Created")
    console.click("Members")
    console.run("Add group", {"Group": ["Sales"]}, "Saved")
    join(company, "anna.braun", "deals@rooms.localhost")
    join(company, "uwe.adler", "deals@rooms.localhost", "registration-required")
    console.run("Remove: rita.wolf@localhost", notice="Add another owner first")


@pytest.mark.extended
def test_members_cannot_post_announcements(company, console):
    room = open_new_room(company, console, "news")
    console.click("Members")
    console.run("Add people", {"Users": ["Ben Horn", "Ben Ito"]}, "Saved")
    early, _ = join(company, "ben.horn", room)
    console.click("Settings")
    console.form.get_by_text("Apply a preset").click()
    console.submit({"Announcements": True}, "Saved")
    for member in early, join(company, "ben.ito", room)[0]:
        post(member, room, "Hello", "<forbidden")
    post(join(company, "anna.adler", room)[0], room, "Payday")
    early.send("", "Payday")
    console.submit({"Only owners and admins can post": False}, "Saved")
    post(early, room, "Thanks")
    assert len(company.api(f"GET /rooms/{room}/join-history")["messages"]) == 2


@pytest.mark.extended
def test_find_a_room_then_kick_and_ban_an_occupant(company, console):
    room = "lobby@rooms.localhost"
    client, _ = join(company, "hugo.wolf", room)
    assert company.api("GET /rooms?sort=occupants&search=coffee")["items"][0]["occupants"] == 1
    console.go("Rooms")
    console.search("corner")
    expect(console.row("Coffee corner").locator("[data-label=Occupants]")).to_have_text("1")
    console.click("Coffee corner")
    console.run("Kick: hugo.wolf", {"Reason": "Off topic"}, "Kicked")
    client.send("", "Off topic")
    console.click("Bans")
    console.run("Ban user", {"User": ["Hugo Wolf"], "Reason": "Spam"}, "Saved the ban")
    expect(console.row("hugo.wolf")).to_contain_text("Spam")
    join(company, "hugo.wolf", room, "<forbidden")
    console.run("Lift ban: hugo.wolf@localhost", notice="Saved")
    join(company, "hugo.wolf", room)


def test_protect_a_room_and_invite_a_user(company, console):
    room = open_new_room(company, console, "board")
    before, guest = company.api(f"GET /rooms/{room}"), company.connect("olga.park@localhost")
    console.run("Change subject", {"Subject": "Budget"}, "Saved")
    console.click("Settings")
    console.submit({"Require a password": True})
    expect(console.error_of("Password")).to_have_text("A password-protected room needs a password.")
    console.submit({"Password": "sesame"}, "Saved")
    assert company.api(f"GET /rooms/{room}") == before | {"subject": "Budget", "password_protected": True}
    console.run("Invite", {"Users": ["Olga Park"]}, "Sent 1 invitation")
    guest.send("", "sesame")


def test_read_and_clear_the_history(company, console):
    room = open_new_room(company, console, "gossip")
    client, _ = join(company, "tina.jung", room)
    for number in range(260):
        post(client, room, f"Rumour {number}")
    console.click("History")
    console.click("Show messages")
    expect(console.main).to_contain_text("Rumour")
    console.run("Clear history", notice="Cleared")
    assert company.api(f"GET /rooms/{room}/history")["items"] == []
    late, history = join(company, "sven.jung", room)
    assert "Rumour" not in history
    post(client, room, "Fresh start")
    late.send("", "Fresh start")


@pytest.mark.extended
def test_a_new_service_gives_its_defaults_to_rooms_of_clients(company, console):
    console.go("Rooms", "Services and defaults")
    console.run("Add service", {"Subdomain": "teams", "Description": "Projects"}, "Added")
    console.submit({"Only members can join": True, "Keep the room when it is empty": True}, "Saved")
    room = "apollo@teams.localhost"
    client, _ = join(company, "nils.ruiz", room)
    instant = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/></query>"
    client.send(f"<iq type='set' id='instant' to='{room}'>{instant}</iq>", "instant")
    assert company.api(f"GET /rooms/{room}")["members_only"]
    assert not company.api("GET /domains/localhost/room-services/rooms/defaults")["members_only"]
    console.run("Remove service", notice="still has rooms")
    console.page.keyboard.press("Escape")
    console.go("Rooms", "apollo")
    console.run("Delete room", notice="Deleted")
    console.go("Rooms", "Services and defaults", "teams.localhost")
    console.run("Remove service", notice="Removed")


def test_defaults_are_removed_with_their_domain(company):
    company.ctl("domain", "add", "old.localhost")
    company.ctl("room", "add-service", "old.localhost", "conference")
    for service in "rooms", "conference":
        company.ctl("room", "set-defaults", "old.localhost", service, "--persistent", "--members-only")
    company.ctl("domain", "remove", "old.localhost")
    company.ctl("domain", "add", "old.localhost")
    assert not company.api("GET /domains/old.localhost/room-services/rooms/defaults")["members_only"]


@pytest.mark.extended
def test_a_mistyped_user_name_is_refused(company, console):
    room = open_new_room(company, console, "typos")
    console.click("Bans")
    console.run("Ban user", {"User": "hugo.wlof"})
    expect(console.error_of("User")).to_contain_text("There is no account hugo.wlof@localhost.")
    console.submit({"User": "future.user@localhost"}, "Saved the ban")
    console.run("Ban user", {"User": "Hugo.Wolf"}, "Saved the ban")
    assert company.api(f"GET /rooms/{room}/affiliations?banned=true")["total"] == 2


def test_making_an_empty_room_temporary_warns_and_reports_its_deletion(company, console):
    open_new_room(company, console, "fleeting")
    console.click("Settings")
    console.fill({"Keep the room when it is empty": False})
    expect(console.form.get_by_text("saving deletes an empty room")).to_be_visible()
    console.submit(notice="has been deleted")
    expect(console.row("Coffee corner")).to_be_visible()


def test_a_withdrawn_password_does_not_protect_the_room(company, console):
    room = open_new_room(company, console, "patio")
    console.click("Settings")
    console.fill({"Require a password": True, "Password": "sesame"})
    console.submit({"Require a password": False, "Title": "Patio"}, "Saved")
    assert not company.api(f"GET /rooms/{room}")["password_protected"]


def test_ctl_prints_the_announcements_setting_only_where_it_is_used(company):
    assert "x-muc#" not in company.ctl("room", "show", "lobby@rooms.localhost")
    assert "announcements" not in company.ctl("room", "get", "lobby@rooms.localhost")
    company.api("POST /rooms", room="notices@rooms.localhost", preset="announcements")
    assert "announcements=1" in company.ctl("room", "show", "notices@rooms.localhost")


def test_limit_a_pubsub_node_to_contact_groups(company, console):
    console.open("/nodes")
    access = {"Who may read": "Contact groups that the owner chooses", "Contact groups": "Sales\nR&D"}
    console.run("Create node", {"Name": "prices"} | access, "Created")
    assert company.api("GET /domains/localhost/nodes/prices")["roster_groups_allowed"] == ["Sales", "R&D"]
    console.click("Settings")
    console.submit({"Contact groups": ""}, "Saved")
    assert company.api("GET /domains/localhost/nodes/prices")["roster_groups_allowed"] == []
