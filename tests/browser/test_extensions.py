"""The console's pages for rules, plug-ins and webhooks."""

import re

from deployment import PASSWORD, free_ports
from playwright.sync_api import expect
from test_console import assert_accessible, go


def submit(page, title, fields):
    page.get_by_role("link", name=title).click()
    for name, value in fields.items():
        control = page.locator(f"[name={name}]")
        control.select_option(value) if name == "action" else control.fill(value)
    page.get_by_role("button", name=title).click()


def test_an_administrator_edits_rules_plugins_and_webhooks(server, new_page, screenshots):
    page = new_page(viewport={"width": 1440, "height": 940})
    page.goto(re.search(r"http\S+/setup\S+", server.log.read_text())[0])
    page.get_by_label("Password", exact=True).fill(PASSWORD)
    page.get_by_label("Repeat the password").fill(PASSWORD)
    page.keyboard.press("Enter")

    go(page, "Rules")
    submit(
        page, "Add rule", {"name": "oaths", "action": "mask", "pattern": "<b>plague", "senders": "a.example\nb.example"}
    )
    submit(page, "Edit", {"text": "[oath]"})
    for text in ("<b>plague", "[oath]", "b.example", "mask"):
        expect(page.get_by_role("table")).to_contain_text(text)
    assert_accessible(page)
    page.screenshot(path=screenshots / "rules.png")

    go(page, "Plug-ins")
    submit(page, "Add plug-in", {"name": "words", "url": f"http://127.0.0.1:{free_ports(1)[0]}", "events": "login"})
    submit(page, "Edit", {"timeout": "250ms"})
    page.get_by_role("link", name="Edit").click()
    expect(page.locator("[name=events]")).to_have_value("login")
    expect(page.locator("[name=authenticates]")).not_to_be_checked()
    page.go_back()
    page.screenshot(path=screenshots / "plugins.png")
    page.get_by_role("checkbox").last.check()
    page.get_by_role("button", name="Disable").click()
    page.locator("dialog button").click()
    expect(page.get_by_role("table")).to_contain_text("disabled")

    go(page, "Webhooks")
    submit(page, "Add webhook", {"name": "crm", "url": f"http://localhost:{free_ports(1)[0]}"})
    expect(page.get_by_text("whsec_")).to_be_visible()
    page.goto(f"{server.console}/webhooks")
    page.get_by_role("link", name="crm", exact=True).click()
    submit(page, "Test", {})
    expect(page.get_by_text("private address")).to_be_visible()
