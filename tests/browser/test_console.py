"""The console, as an administrator uses it."""

import csv
import re
import time
import zipfile
from html import escape

import pytest
from axe_playwright_python.sync_playwright import Axe
from deployment import PASSWORD, Server
from playwright.sync_api import Page, expect

MARKUP = "<img src=x onerror=alert(1)>"
ROOM = "garden@rooms.localhost"


@pytest.fixture
def server(tmp_path):
    with Server(tmp_path, "storage = { search_index = true }\nmodules.vcard.bytes_max = 100000") as running:
        yield running


@pytest.fixture
def page(server, new_page):
    """Logged in through the set-up link."""
    page = new_page(viewport={"width": 1440, "height": 940})
    problems = []
    page.on("pageerror", lambda error: problems.append(error))
    page.on("console", lambda message: "Content Security Policy" in message.text and problems.append(message.text))
    page.goto(re.search(r"http\S+/setup\S+", server.log.read_text())[0])
    assert_accessible(page)
    page.get_by_label("Password", exact=True).fill(PASSWORD)
    page.get_by_label("Repeat the password").fill(PASSWORD)
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Overview")).to_be_visible()
    yield page
    assert problems == []


def assert_accessible(page):
    violations = Axe().run(page).response["violations"]
    serious = [(it["id"], it["nodes"][0]["html"]) for it in violations if it["impact"] in ("serious", "critical")]
    assert serious == [], page.url


def go(page, title):
    page.get_by_role("navigation").get_by_role("link", name=title).click()
    expect(page.get_by_role("heading", name=title, level=1)).to_be_visible()


def run(page, title, notice, **fields):
    page.get_by_role("link", name=title).first.click()
    submit(page, notice, **fields)


def submit(page, notice, **fields):
    for label, value in fields.items():
        page.locator("dialog").get_by_label(label, exact=True).fill(value)
    page.locator("dialog button").click()
    expect(page.get_by_role("status")).to_contain_text(notice)


def join(client, nick):
    client.send(f"<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject")


def test_a_shared_bookmark_is_created_edited_and_deleted(server: Server, page: Page) -> None:
    server.ctl("group", "create", "localhost", "Staff")
    go(page, "Bookmarks")
    run(page, "Create bookmark", "Created the bookmark", Name="Roses / tulips", Target=ROOM, Groups="Staff")
    server.ctl("bookmark", "update", "localhost", "Roses / tulips", "--autojoin", "--nickname", "username")
    page.get_by_role("link", name="Roses / tulips", exact=True).click()
    run(page, "Edit bookmark", "Saved the bookmark", Label="Flowers")
    for value in ("Flowers", "Staff", "username", ROOM):
        expect(page.locator("main")).to_contain_text(value)
    run(page, "Edit bookmark", "Nobody gets it", Groups="")
    page.get_by_role("link", name="Edit bookmark").click()
    expect(page.get_by_label("Autojoin")).to_be_checked()
    submit(page, "Saved the bookmark")
    run(page, "Delete bookmark", "Deleted the bookmark")


def test_a_new_label_keeps_a_group_hidden(server: Server, page: Page) -> None:
    server.ctl("group", "create", "localhost", "Patients", "--shared-with", "nobody")
    go(page, "Groups")
    page.get_by_role("link", name="Patients", exact=True).click()
    run(page, "Set sharing", "Saved the sharing", Label="Clients")
    assert "nobody" in server.ctl("group", "get", "localhost", "Patients")
    assert "now see each other" in server.ctl("group", "configure", "localhost", "Patients")


def test_an_administrators_first_day(server, page):
    go(page, "Users")
    run(page, "Create user", "Created romeo", Account="romeo@localhost", Password=PASSWORD)
    go(page, "Sessions")
    romeo = server.connect("romeo@localhost")
    page.get_by_role("link", name="Close: romeo@localhost/").click()
    expect(page.locator("dialog")).to_contain_text("cannot be undone")
    assert_accessible(page)
    submit(page, "Closed romeo")
    romeo.send("", "</stream:stream>")

    go(page, "Rooms")
    run(page, "Create room", "Created garden", Room=ROOM, Owner="romeo@localhost", Title="The garden")
    expect(page.get_by_role("cell", name="The garden")).to_be_visible()

    go(page, "Domains")
    run(page, "Add domain", "Added verona.example", Name="verona.example")
    expect(page.get_by_role("group", name="Certificates")).to_contain_text("verona.example")
    server.add_user("juliet@verona.example")
    server.connect("juliet@verona.example")

    go(page, "Settings")
    page.get_by_label("Search", exact=True).fill("bytes_max")
    page.keyboard.press("Enter")
    fixed = page.get_by_role("row", name="modules.vcard.bytes_max")
    expect(fixed).to_contain_text("file")
    expect(fixed.get_by_role("link")).to_have_count(0)
    page.goto(f"{server.console}/settings?search=motd")
    run(page, "Change: modules.announcements.motd", "Changed", Value="Good morrow")
    expect(page.get_by_role("row", name="Good morrow")).to_contain_text("database")

    go(page, "Users")
    page.get_by_label("Select romeo@localhost").check()
    page.get_by_role("button", name="Remove").click()
    submit(page, "Remove: 1 done")
    go(page, "Audit log")
    for command in ["user.add", "session.close", "room.create", "domain.add", "setting.set", "user.remove"]:
        expect(page.get_by_role("cell", name=command, exact=True).first).to_be_visible()
    expect(page.locator("main")).not_to_contain_text(PASSWORD)
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_role("heading", name="Log in")).to_be_visible()


def test_users_are_imported_exported_and_erased(server, page, screenshots):
    def upload(content):
        go(page, "Users")
        page.get_by_role("link", name="Import users").click()
        file = {"name": "users.csv", "mimeType": "text/csv", "buffer": content.encode("utf-16")}
        page.locator("dialog").get_by_label("File", exact=True).set_input_files(file)
        assert_accessible(page)
        page.screenshot(path=screenshots / "import-form.png")
        page.locator("dialog button").click()

    upload("user,JID,password\n")
    expect(page.get_by_role("alert")).to_contain_text("Line 1: the columns")
    upload(f"Password;User;Name;{MARKUP}\r\n{PASSWORD};romeo;Roméo\r\n;juliet;\r\n")
    expect(page.get_by_role("row", name="the password is empty")).to_contain_text("line 3")
    expect(page.get_by_role("row", name="columns")).to_contain_text(MARKUP)
    page.screenshot(path=screenshots / "import-report.png")
    server.connect("romeo@localhost")

    page.goto(f"{server.console}/user?account=romeo@localhost")
    page.screenshot(path=screenshots / "import-user.png")
    page.get_by_role("link", name="Export data").click()
    with page.expect_download() as download:
        page.locator("dialog button").click()
    assert "Roméo" in zipfile.ZipFile(download.value.path()).read("account.xml").decode()
    page.reload()
    run(page, "Erase", "Erased romeo@localhost")


def test_users_text_stays_text_in_pages_and_spreadsheets(server, page):
    server.add_user("eve@localhost")
    server.ctl("room", "create", ROOM, "--owner", "eve@localhost", f"roomname={MARKUP}")
    eve, markup = server.connect("eve@localhost"), escape(MARKUP)
    eve.send(f"<presence><status>{markup}</status></presence>", "<status")
    eve.send(f"<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>{markup}</FN></vCard></iq>", "result")
    join(eve, markup)
    for body in [markup, "=1+1 Grüße"]:
        eve.send(f"<message to='{ROOM}' type='groupchat'><body>{body}</body></message>", "<body")
    search = f"/archive?show0=1&reason=test&room={ROOM}"
    for path in ["/sessions", "/rooms", f"/room?room={ROOM}", "/user?account=eve@localhost", search]:
        page.goto(server.console + path)
        expect(page.locator("main")).to_contain_text(MARKUP)
        expect(page.locator("main img")).to_have_count(0)
    with page.expect_download() as download:
        page.get_by_role("link", name="Export CSV").click()
    with open(download.value.path(), encoding="utf-8-sig", newline="") as file:
        assert [row["body"] for row in csv.DictReader(file)] == ["'=1+1 Grüße", MARKUP]


def test_every_page_is_accessible_on_a_desktop_and_a_phone(server, page, screenshots):
    names = ["benvolio", "juliet", "mercutio", "nurse", "romeo", "tybalt"]
    for name in names:
        server.add_user(f"{name}@localhost")
    server.ctl("room", "create", ROOM, "--owner", "juliet@localhost", "roomname=The garden")
    server.ctl("group", "create", "localhost", "Montagues")
    server.ctl("group", "add", "localhost", "Montagues", "romeo", "benvolio")
    server.ctl("pubsub", "create", "pubsub.localhost", "news")
    server.ctl("token", "create", "Provisioning", "user-manager")
    server.ctl("stanzas", "trace", "romeo@localhost")
    clients = [server.connect(f"{name}@localhost") for name in names]
    for name, client in zip(names, clients):
        join(client, name.title())
    for round in range(20):
        for client in clients[: 1 + round * 7 % 6]:
            client.send(f"<message to='{ROOM}' type='groupchat'><body>Good evening {round}</body></message>", "<body")
        time.sleep(0.3)
    server.ctl("analytics", "refresh", "localhost")
    paths = [link.get_attribute("href") for link in page.get_by_role("navigation").get_by_role("link").all()]
    paths += ["/user?account=romeo@localhost", f"/room?room={ROOM}", "/group?domain=localhost&name=Montagues"]
    paths += ["/node?domain=localhost&node=news", "/session?session=romeo@localhost/Gajim.pc", "/run/room.create"]
    for device, width, scheme in [("desktop", 1440, "light"), ("phone", 390, "dark")]:
        page.set_viewport_size({"width": width, "height": 940})
        page.emulate_media(color_scheme=scheme)
        for path in paths:
            assert page.goto(server.console + path).ok, path
            expect(page.locator("[role=alert]")).to_have_count(0)
            assert page.evaluate("document.documentElement.scrollWidth") <= width, path
            assert_accessible(page)
            name = path.split("?")[0].strip("/").replace("/", "-") or "overview"
            page.screenshot(path=screenshots / f"console-{name}-{device}.png")
    page.get_by_role("button", name="Menu").click()
    go(page, "Users")
