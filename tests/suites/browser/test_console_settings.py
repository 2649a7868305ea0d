"""Everyday tasks on the settings pages and with the search box."""

import pytest
from console import Console
from playwright.sync_api import expect

SAVED = "Saved the settings."


def stored(company, prefix, domain=""):
    rows = company.api(f"GET /settings?search={prefix}&domain={domain}")["items"]
    return {it["key"].removeprefix(prefix): it["value"] for it in rows if it["source"] == "database"}


def setting(console, label):
    return console.main.locator(".setting").filter(has=console.page.get_by_text(label, exact=True))


def find(console, text):
    console.open("/search")
    box = console.page.get_by_role("banner").get_by_role("searchbox")
    box.fill(text)
    with console.page.expect_navigation():
        box.press("Enter")


def test_raise_the_upload_limit_after_correcting_a_mistake(company, console):
    console.go("Settings", "File transfer")
    console.fill({"Maximum file size": "0.5", "Unit: Maximum file size": "GiB", "Keep files for": "7"})
    console.submit({"Web address for files": "files"})
    expect(console.error_of("Web address for files")).to_contain_text("Enter an address")
    assert stored(company, "modules.upload.") == {}
    console.submit({"Web address for files": ""}, SAVED)
    assert stored(company, "modules.upload.") == {"file_bytes_max": str(2**29), "keep_seconds": "604800"}
    console.submit(notice="Nothing was changed.")


def test_let_only_one_user_create_rooms(company, console):
    console.go("Settings", "Group chat")
    console.submit({"Who can create rooms": "Only administrators", "Room administrators": ["greta.horn"]}, SAVED)
    assert stored(company, "modules.muc.") == {"creation": "nobody", "administrators": "greta.horn@localhost"}


@pytest.mark.extended
def test_give_one_domain_its_own_retention_and_reset_it(company, console):
    label = "Delete archived messages after"
    console.go("Settings", "Archiving")
    console.submit({label: "365"}, SAVED)
    with console.page.expect_navigation():
        console.main.get_by_label("Domain", exact=True).select_option("branch.localhost")
    expect(setting(console, label)).to_contain_text("Set for all domains")
    console.submit({label: "30"}, SAVED)
    assert stored(company, "modules.archive.", "branch.localhost") == {"retention_days": "30"}
    expect(setting(console, label)).to_contain_text("All domains: 365 days")
    console.submit({label: "5", f"Use the value for all domains: {label}": True}, SAVED)
    assert stored(company, "modules.archive.", "branch.localhost") == {}


def test_block_servers_and_unblock_them(company, console):
    console.go("Settings")
    console.search("blacklist")
    console.submit({"Blocked servers": "spam.example\njunk.example"}, SAVED)
    assert stored(company, "federation.") == {"deny": "spam.example, junk.example"}
    console.submit({"Blocked servers": ""}, SAVED)
    assert stored(company, "federation.") == {"deny": ""}


def test_open_registration_by_its_name_in_openfire(company, console):
    label = "Allow registration from chat clients"
    find(console, "Inband account registration")
    console.click(label)
    expect(console.main.locator(":target")).to_contain_text(label)
    console.submit({label: True}, SAVED)
    assert stored(company, "modules.registration.") == {"enabled": "true"}


def test_look_up_a_key_of_the_file_in_german(company, new_page):
    console = Console(company, new_page(locale="de"))
    find(console, "volltext")
    console.click("Volltextindex")
    expect(setting(console, "Volltextindex")).to_contain_text("storage.search_index")
    expect(setting(console, "Volltextindex")).to_contain_text("In der Datei oder Umgebung gesetzt")
    expect(setting(console, "Volltextindex").locator("input")).to_have_count(0)


def test_find_a_user_a_room_and_a_group(console):
    for text, name in [("Müller", "Anna Müller"), ("coffee", "Coffee corner"), ("gineer", "Engineering")]:
        find(console, text)
        console.click(name)
        expect(console.main.get_by_role("heading", level=1)).to_contain_text(name)


def test_welcome_message_of_the_only_domain_is_shown_and_changed(server, new_page):
    server.add_user("admin@localhost")
    server.ctl("role", "grant", "admin@localhost", "administrator")
    server.ctl("message", "welcome", "localhost", "--body", "Welcome!\nMind the <b>step</b>.")
    console = Console(server, new_page())
    console.go("Settings", "Messages")
    welcome = setting(console, "Welcome message")
    assert welcome.locator(".value").inner_text() == "Welcome!\nMind the <b>step</b>."
    expect(welcome.get_by_role("textbox")).to_have_count(0)
    console.follow(welcome.get_by_role("link", name="Edit"))
    console.submit({"Welcome message": "Come in."}, SAVED)
    assert "announcements.welcome\tCome in.\t" in server.ctl("setting", "list", "--domain", "localhost")
    assert console.problems == []


@pytest.mark.extended
def test_administrator_of_one_domain_sets_its_message_of_the_day(company, new_page):
    company.add_user("boss@branch.localhost")
    company.ctl("role", "grant", "boss@branch.localhost", "administrator", "--domain", "branch.localhost")
    console = Console(company, new_page(), "boss@branch.localhost")
    console.go("Settings", "Messages")
    console.submit({"Message of the day": "Hello,\n<b>branch</b>"}, SAVED)
    assert stored(company, "modules.announcements.", "branch.localhost") == {"motd": "Hello,\n<b>branch</b>"}
    assert stored(company, "modules.announcements.") == {}
    for text in ["Müller", "storage.url"]:
        find(console, text)
        expect(console.main).to_contain_text("Nothing was found.")


def test_number_outside_its_range_is_refused(console):
    label = "Most messages per history request"
    console.open("/settings?search=page_max")
    console.submit({label: "9999"})
    expect(console.error_of(label)).to_contain_text("from 1 to 500")


def test_mistyped_log_level_is_refused(company):
    with pytest.raises(AssertionError, match="not a log level"):
        company.ctl("setting", "update", "--set", "telemetry.log=warning")
