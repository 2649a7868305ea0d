"""The paging, names, search and selection that the console's lists share."""

import pytest
from console import Console
from playwright.sync_api import expect

ROOM = "dev@rooms.localhost"


def test_previous_works_beyond_the_cursors_in_the_url(company, console):
    room = "lobby@rooms.localhost"
    guests = [f"{number:04}@guests.localhost" for number in range(1, 1501)]
    for start in range(0, len(guests), 500):
        company.api(f"POST /rooms/{room}/affiliations", affiliation="outcast", users=guests[start : start + 500])
    console.open(f"/room?room={room}&tab=bans&page=25&cursor={guests[1200]}")
    for link, first in ("Previous", 1150), ("Previous", 1100), ("Next", 1150):
        console.click(link)
        expect(console.row("guests").first).to_contain_text(guests[first])
    console.open(f"/room?room={room}&tab=bans&page=100")
    expect(console.row("guests").last).to_contain_text(guests[-1])
    expect(console.main.locator(".pager")).to_contain_text("1,451–1,500 of 1,500")


@pytest.fixture(scope="module")
def employee(company):
    """A user whose address says nothing about her name."""
    account = "u4711@localhost"
    company.add_user(account)
    company.ctl("role", "grant", account, "viewer", "--domain", "localhost")
    company.ctl("room", "affiliation", ROOM, account, "member")
    company.api("POST /domains/localhost/nodes", node="news")
    company.api(f"PUT /domains/localhost/nodes/news/affiliations/{account}", affiliation="member")
    client = company.connect(account)
    card = "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>Zoë Quast</text></fn></vcard>"
    client.send(f"<iq type='set' id='card'>{card}</iq>", "result")
    client.send(f"<presence to='{ROOM}/z'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject")
    return client


@pytest.mark.usefixtures("employee")
def test_people_are_shown_and_found_by_name(console):
    room = f"/room?room={ROOM}"
    for page in "/sessions?", "/access?", room, f"{room}&tab=members", "/node?node=news", "/users?":
        console.open(f"{page}&search=quast,+zoe")
        expect(console.row("u4711")).to_contain_text("Zoë Quast")
    console.click("u4711")
    expect(console.main.get_by_role("heading", level=1)).to_have_text("Zoë Quast")


@pytest.mark.usefixtures("employee")
def test_a_role_for_one_domain_sees_no_names_of_another(company, new_page):
    company.api("POST /users", account="u1@branch.localhost", password="a long password", name="Yann Roux")
    company.ctl("room", "affiliation", ROOM, "u1@branch.localhost", "member")
    assert company.api(f"GET /rooms/{ROOM}/affiliations?search=roux")["total"] == 1
    console = Console(company, new_page(), "u4711@localhost")
    console.open(f"/room?room={ROOM}&tab=members")
    expect(console.row("u1@branch")).not_to_contain_text("Roux")


def test_the_rooms_of_a_group_have_titles(company, console):
    company.ctl("room", "group-affiliation", ROOM, "Sales", "member")
    console.open("/group?name=Sales&tab=rooms&search=planning")
    expect(console.row(ROOM)).to_contain_text("Release planning")


def test_word_order_and_accents_do_not_matter(company):
    company.api("POST /rooms", room="doctors@rooms.localhost", title="Ärzte")
    assert company.api("GET /rooms?sort=title")["items"][0]["title"] == "Ärzte"
    assert company.api("GET /rooms?search=planning+release")["total"] == 1


@pytest.mark.usefixtures("employee")
def test_a_users_sessions_are_searched_by_any_part(console):
    console.open("/user?account=u4711@localhost&tab=sessions&search=gajim")
    expect(console.row("Gajim.pc")).to_be_visible()


def test_an_export_has_only_the_rows_that_were_found(company, console):
    company.ctl("group", "add", "localhost", "Support", "anna.adler")
    console.open("/user?account=anna.adler@localhost&tab=groups&search=supp")
    link = console.main.get_by_role("link", name="Export CSV").get_attribute("href")
    assert console.page.request.get(company.console + link).text().split()[1:] == ['"Support"']


def test_viewers_cannot_delete_themselves_or_their_role(company, new_page):
    company.ctl("role", "grant", "uwe.wolf@localhost", "administrator")
    console = Console(company, new_page(), "uwe.wolf@localhost")
    console.open("/run/user.remove?_field=account&_each=uwe.wolf@localhost")
    console.submit(notice="cannot delete your own account")
    console.open("/access")
    expect(console.row("uwe.wolf")).not_to_contain_text("Revoke")
