"""Everyday tasks around access to the console. The other test_console_… files have those of the other sections."""

import re

import requests
from console import Console, assert_accessible
from deployment import PASSWORD
from playwright.sync_api import expect


def test_the_first_administrator_is_created_and_logs_out(server, new_page):
    page = new_page()
    page.goto(re.search(r"http\S+/setup\S+", server.ctl("console", "setup"))[0])
    assert_accessible(page)
    page.get_by_label("Password", exact=True).fill(PASSWORD)
    page.get_by_label("Repeat the password").fill(PASSWORD)
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Overview", level=1)).to_be_visible()
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_role("heading", name="Log in")).to_be_visible()


def test_a_role_keeps_its_domain_until_it_is_revoked(company, console):
    console.go("Login and access")
    console.run("Grant role", {"User": "nobody", "Administrator": True, "Applies to": "branch.localhost"})
    expect(console.error_of("User")).to_contain_text("no account")
    console.submit({"User": ["Greta Müller"]}, "Saved the role")
    console.run("Edit: greta.muller@localhost", notice="Nothing was changed")
    console.run("Edit: greta.muller@localhost", {"Operator": True}, "Saved the role")
    role = company.api("GET /roles/greta.muller@localhost")
    assert (role["role"], role["domain"]) == ("operator", "branch.localhost")
    console.run("Revoke role: greta.muller@localhost", notice="no longer has a role")
    assert "greta" not in company.ctl("role", "list")


def test_a_token_works_until_it_is_revoked(company, console):
    console.go("Login and access", "API tokens")
    console.run("Create token", {"Name": "Payroll", "Valid for": "30 days"}, "shown only once")
    headers = {"Authorization": f"Bearer {console.dialog.locator('.secret').inner_text()}"}
    assert requests.get(f"{company.console}/api/v1/users", headers=headers, timeout=60).ok
    console.follow(console.dialog.get_by_role("link", name="Done"))
    console.run("Revoke token: Payroll", notice="Revoked")
    assert requests.get(f"{company.console}/api/v1/users", headers=headers, timeout=60).status_code == 401


def test_a_directory_is_entered_and_tested(company, console):
    console.go("Login and access", "LDAP")
    fields = {"Servers": "ldap://127.0.0.1:1", "Base DN": "dc=example,dc=com", "Service account": "cn=chat"}
    console.submit(fields | {"Use StartTLS": False}, "Saved")
    console.submit({"Service account": ""}, "Saved")
    saved = company.api("GET /domains/localhost/ldap")
    assert (saved["base_dn"], saved["bind_dn"], saved["starttls"]) == ("dc=example,dc=com", "", "off")
    console.submit({"Directory type": "Active Directory"}, "Saved")
    assert company.api("GET /domains/localhost/ldap")["username_attribute"] == "sAMAccountName"
    console.run("Test directory", notice="127.0.0.1")


def test_the_browser_chooses_the_language_and_the_time_zone(company, new_page):
    console = Console(company, new_page(locale="de-DE", timezone_id="Asia/Tokyo"))
    console.go("Anmeldung, Rechte", "API-Token")
    time = console.main.locator("time").first
    hour = (int(time.get_attribute("datetime")[11:13]) + 9) % 24
    expect(time).to_have_attribute("title", re.compile(f"um 0?{hour}:"))


def test_forms_work_without_scripts(company, new_page):
    console = Console(company, new_page(java_script_enabled=False))
    console.open("/run/role.grant?_back=/access")
    console.form.get_by_label("User", exact=True).fill("uwe.wolf")
    console.page.keyboard.press("Enter")
    expect(console.row("uwe.wolf")).to_contain_text("Viewer")
