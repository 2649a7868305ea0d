"""Everyday tasks with abuse reports, bans, rules, plug-ins, webhooks and pubsub nodes."""

import socket

import pytest
from company import Company
from console import Console
from playwright.sync_api import expect


@pytest.fixture(scope="module")
def refusing_url():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://localhost:{reserved.getsockname()[1]}"


def test_mask_a_word_for_a_group(company, console):
    console.go("Moderation", "Filter rules")
    console.run("Add rule", {"Name": "Oaths!", "Action": "Mask the words", "Text contains": "(", "Senders": ["Sales"]})
    expect(console.error_of("Name")).to_be_visible()
    console.submit({"Name": "oaths"})
    expect(console.error_of("Text contains")).to_be_visible()
    console.submit({"Text contains": "<b>plague", "Room messages": True}, "Added")
    expect(console.row("oaths")).to_contain_text("<b>plague")
    console.run("Edit: oaths", {"Error or replacement text": "[oath]", "Room messages": False}, "Changed")
    rule = company.api("GET /rules/oaths")
    assert (rule["senders"], rule["text"], rule["kinds"]) == (["group:Sales@localhost"], "[oath]", [])


def test_block_a_reported_spammer(company, console):
    report = "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/>"
    block = f"<block xmlns='urn:xmpp:blocking'><item jid='bot@spam.invalid'>{report}</item></block>"
    company.connect("anna.adler@localhost").send(f"<iq type='set' id='blocked'>{block}</iq>", "blocked")
    console.go("Moderation")
    console.run("Block: bot@spam.invalid", {"Name": "bot"}, "Added")
    assert company.api("GET /rules/bot")["senders"] == ["bot@spam.invalid"]


def test_ban_an_address_and_lift_the_ban(company, console):
    console.go("Moderation", "IP bans")
    console.run("Ban address", {"IP address": "192.0.2.7", "Duration": "7 days"}, "Banned")
    console.run("Lift ban: 192.0.2.7", notice="no longer")
    assert company.api("GET /bans")["items"] == []


def test_add_disable_and_edit_a_plugin(company, console, refusing_url):
    console.go("Integrations")
    console.run("Add plug-in", {"Name": "words", "URL": refusing_url, "Login": True}, "Added")
    console.run("Disable: words", notice="Disabled")
    console.run("Edit: words", {"Timeout": "250 ms"}, "Changed")
    [plugin] = company.api("GET /plugins")["items"]
    assert (plugin["status"], plugin["timeout"], plugin["events"]) == ("disabled", "250ms", ["login"])


def test_add_and_test_a_webhook(company, console, refusing_url):
    console.go("Integrations", "Webhooks")
    console.run("Add webhook", {"Name": "crm", "URL": refusing_url}, "whsec_")
    console.follow(console.dialog.get_by_role("link", name="Open the webhook"))
    console.run("Edit", {"New room": True}, "Changed")
    assert company.api("GET /webhooks/crm")["events"] == ["room.created"]
    console.run("Send test event", notice="private address")


@pytest.mark.extended
def test_set_up_a_news_node(company, console):
    console.go("Rooms", "Pubsub nodes")
    console.run("Create node", {"Name": "news", "Title": "News", "Who may read": "Users with permission"}, "Created")
    console.run("Set permission", {"User": "ben.braun", "Read and publish": True}, "Saved")
    console.run("Edit: ben.braun@localhost", notice="Nothing was changed")
    console.run("Settings", {"Title": "", "Items to keep": "many"})
    expect(console.error_of("Items to keep")).to_be_visible()
    console.submit({"Items to keep": "7"}, "Saved")
    node = company.api("GET /domains/localhost/nodes/news")
    assert (node["title"] or "", node["max_items"], node["access_model"]) == ("", "7", "whitelist")


def test_bare_user_name_is_not_taken_for_a_domain(company, console):
    console.go("Moderation", "Filter rules")
    console.run("Add rule", {"Name": "bare", "Senders": "nobody", "Recipients": "spam.invalid"})
    expect(console.error_of("Senders")).to_contain_text("has no user nobody")
    console.form.get_by_label("Remove: nobody").click()
    console.submit({"Senders": "anna.adler"})
    expect(console.error_of("Senders")).to_contain_text("Enter anna.adler@localhost for the user")
    console.form.get_by_label("Remove: anna.adler").click()
    console.submit({"Senders": "Admin"}, "Added")
    rule = company.api("PATCH /rules/bare", enabled=False)
    assert (rule["senders"], rule["recipients"]) == (["admin@localhost"], ["spam.invalid"])
    assert company.api("PATCH /rules/bare", senders=["intranet"])["senders"] == ["intranet"]


def test_entries_of_the_file_offer_no_changes(tmp_path, new_page, refusing_url):
    settings = f"""[plugins]
        rules = [{{ name = "fixed", action = "drop", pattern = "plague" }}]
        grpc = [{{ name = "fixed", url = "{refusing_url}" }}]
        webhooks = [{{ name = "fixed", url = "{refusing_url}", secret = "{"s" * 32}" }}]"""
    with Company(tmp_path, settings) as server:
        console = Console(server.populate(), new_page())
        for path in "/rules", "/plugins", "/webhooks", "/webhook?name=fixed":
            console.open(path)
            expect(console.main.get_by_role("link", name="Edit")).to_have_count(0)
            expect(console.row("fixed").get_by_role("checkbox")).to_have_count(0)
            expect(console.main).to_contain_text("Set in the file")
