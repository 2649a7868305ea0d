"""Everyday tasks on the pages for the overview, the cluster and sessions."""

import re

import pytest
from company import NAMES, user_name
from console import Console
from deployment import PASSWORD
from playwright.sync_api import expect


def choose(console, label, option):
    with console.page.expect_navigation():
        console.main.get_by_role("combobox", name=label).select_option(label=option)


def test_follow_a_problem_to_its_remedy(console):
    console.go("Overview")
    expect(console.main.get_by_role("region", name="Problems")).to_contain_text("self-signed")
    console.click("Replace certificates")
    expect(console.main.get_by_role("heading", level=1)).to_contain_text("certificates")


def test_read_a_value_from_a_chart(console):
    console.go("Overview", "24 h")
    chart = console.main.get_by_role("figure", name="Sessions")
    chart.hover()
    expect(chart.get_by_role("status")).to_have_text(re.compile(r"\d:\d\d.* · \d+$"))
    console.go("Overview", "Analytics", "7 days")
    console.run("Refresh", notice="Updated")
    chart = console.main.get_by_role("figure", name="New users")
    chart.press("ArrowLeft")
    expect(chart.get_by_role("status")).to_have_text(re.compile(r"\d{4} · \d+$"))


def test_look_up_a_port_and_the_log(company, console):
    console.go("Cluster")
    console.follow(console.row("Single process").get_by_role("link"))
    expect(console.main).to_contain_text(f"127.0.0.1:{company.starttls}")
    expect(console.row("Info").first).to_be_visible()
    choose(console, "Level", "Errors only")
    expect(console.main.get_by_text("Info", exact=True)).to_have_count(0)


def test_find_and_disconnect_a_session(company, console):
    busy, _other = company.connect("tina.vogel@localhost"), company.connect("uwe.vogel@localhost")
    busy.send("<presence><show>dnd</show><status>&lt;b>Busy</status></presence>", "dnd")
    console.go("Sessions")
    console.search("VOGEL")
    expect(console.row("uwe.vogel")).to_be_visible()
    choose(console, "Presence", "Do not disturb")
    for text in ["<b>Busy", "Gajim", "127.0.0.1", "TCP", "TLS 1.3"]:
        expect(console.row("vogel")).to_contain_text(text)
    console.click("tina.vogel@localhost")
    console.run("Disconnect", notice="tina.vogel")
    busy.send("", "</stream:stream>")


@pytest.mark.extended
def test_page_through_the_newest_sessions(company, console):
    _clients = [company.connect(f"{user_name(name)}@localhost") for name in NAMES[:52]]
    console.go("Sessions", "Connected", "Connected", "Next")
    expect(console.row("anna.adler")).to_be_visible()
    console.click("Previous")
    expect(console.row("@localhost").first).to_contain_text(user_name(NAMES[51]))


def test_message_one_user_and_everybody(company, console):
    client = company.connect("sven.stein@localhost")
    console.go("Sessions")
    console.run("Send message", {"Recipient": ["sven.stein"], "Message": "Call me"}, "Sent")
    client.send("", "Call me")
    console.run("Broadcast", {"Message": "Maintenance at noon"}, "Sent")
    client.send("", "Maintenance at noon")


def test_set_and_remove_the_message_of_the_day(company, console):
    console.go("Sessions")
    console.run("Message of the day", {"Message": "Cake, today\nat three"}, "Saved")
    console.click("Message of the day")
    expect(console.form.get_by_label("Message", exact=True)).to_have_value("Cake, today\nat three")
    console.submit({"Message": ""}, "Removed")
    assert "Cake" not in str(company.api("GET /settings?domain=localhost&search=motd"))


def test_see_only_the_own_domains_sessions(company, new_page):
    company.api("POST /users", account="eva@branch.localhost", password=PASSWORD)
    company.ctl("role", "grant", "eva@branch.localhost", "viewer", "--domain", "branch.localhost")
    _clients = [company.connect(it) for it in ["eva@branch.localhost", "rita.ruiz@localhost"]]
    console = Console(company, new_page(), "eva@branch.localhost")
    console.go("Sessions")
    expect(console.row("rita.ruiz")).to_have_count(0)
    console.click("eva@branch.localhost")
    expect(console.main).to_contain_text("TLS 1.3")
    expect(console.main.get_by_role("link", name="Disconnect")).to_have_count(0)
