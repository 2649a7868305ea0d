"""Invitations and password resets, from the console or the mail server to the user's browser."""

import html
import re

import pytest
from account import NEW_PASSWORD, PHONE, check_page, expect_error, log_in, post, status_of, submit
from company import Company
from deployment import PASSWORD
from mail import emails, link_in, mail_server
from playwright.sync_api import expect


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    directory = tmp_path_factory.mktemp("company")
    settings = """
        limits.exempt = ["127.0.0.1/32"]
        authentication.password_length_min = 8
        account_pages.name = "Verona Chat"
    """
    with mail_server(directory) as smtp, Company(directory, settings + smtp) as server:
        yield server.populate()
        assert not re.search("a translation is|reset.token", server.log.read_text())


@pytest.mark.extended
def test_an_administrator_invites_someone_who_registers_in_the_browser(company, console, new_page):
    company.ctl("setting", "set", "modules.invitations.accounts", "users")
    console.go("Users", "Invitations")
    console.run("Create invitation", notice="ready")
    check_page(console.page, "console-invitation")
    link = console.dialog.locator("code").first.inner_text()
    page = new_page(user_agent="Mozilla/5.0 (Linux; Android 15)", **PHONE)
    page.goto(link)
    expect(page.get_by_role("link", name="Conversations")).to_be_visible()
    expect(page.get_by_text("Monal")).to_be_hidden()
    expect(page.get_by_role("img", name="QR code")).to_be_visible()
    check_page(page, "invitation-phone")
    fields = {"User name": "Zoe", "Password": PASSWORD, "Repeat the password": PASSWORD}
    for mistake, error in [
        ({"User name": "anna.adler"}, "taken"),
        ({"User name": "zoe/a b"}, "without spaces"),
        ({"Password": "short", "Repeat the password": "short"}, "8 characters.*At least"),
    ]:
        submit(page, "Create account", fields | mistake)
        expect_error(page, next(iter(mistake)), error)
    submit(page, "Create account", fields)
    expect(page.get_by_text("zoe@localhost")).to_be_visible()
    check_page(page, "welcome")
    company.connect("zoe@localhost")
    assert page.goto(link).status == 404
    check_page(page, "used-link")


@pytest.mark.extended
def test_an_administrator_revokes_an_invitation_for_one_name(company, console):
    company.ctl("setting", "set", "modules.invitations.accounts", "users")
    console.go("Users", "Invitations")
    console.run("Create invitation", {"User name": "anna.adler"}, "taken")
    console.submit({"User name": "yara"}, "ready")
    link = console.dialog.locator("code").first.inner_text()
    assert status_of(link) == 200
    console.open("/invitations")
    check_page(console.page, "console-invitations")
    console.run("Revoke: yara", notice="Revoked")
    assert status_of(link) == 404


def test_a_clients_invitation_has_a_landing_page_that_adds_the_contact(company, new_page):
    company.ctl("setting", "set", "modules.invitations.accounts", "users")
    client = company.connect("ben.braun@localhost")
    page = new_page(locale="es", user_agent="Windows", java_script_enabled=False)
    command = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite' action='execute'/>"
    canceled = command.replace("/>", "><x xmlns='jabber:x:data' type='cancel'/></command>")
    assert "canceled" in client.send(f"<iq type='set' id='c' to='localhost'>{canceled}</iq>", "</iq>")
    result = client.send(f"<iq type='set' id='a' to='localhost'>{command}</iq>", "</iq>")
    page.goto(html.unescape(re.search("landing-url.*?<value>(.*?)<", result)[1]))
    expect(page.get_by_role("heading", level=1)).to_contain_text("ben.braun@localhost")
    expect(page.get_by_role("heading", level=2).first).to_have_text("Cree su cuenta")
    assert page.get_by_role("link", name="Abrir").get_attribute("href") in result
    submit(
        page, "Crear cuenta", {"Nombre de usuario": "xavi", "Contraseña": PASSWORD, "Repita la contraseña": PASSWORD}
    )
    _newcomer = company.connect("xavi@localhost")
    client.send("", "xavi@localhost/Gajim.pc")


@pytest.mark.extended
def test_an_administrators_reset_link_works_once(company, console, new_page):
    console.go("Users")
    console.search("Carla Costa")
    console.follow(console.row("carla.costa").get_by_role("link").first)
    console.run("Create reset link", notice="ready")
    link, page = console.dialog.locator("code").inner_text(), new_page(**PHONE)
    page.goto(link)
    submit(page, "Change password", {"New password": "short", "Repeat the password": "short"})
    expect(page.get_by_role("alert")).to_contain_text("8 characters")
    check_page(page, "reset")
    submit(page, "Change password", {"New password": NEW_PASSWORD, "Repeat the password": NEW_PASSWORD})
    log_in(page, company, "carla.costa", NEW_PASSWORD)
    assert status_of(link) == 404
    assert link.split("=")[1] not in str(company.api("GET /audit"))


def test_a_reset_link_ends_with_the_access_that_it_was_made_for(company, console):
    account = "david.diaz@localhost"
    for commands in [
        ["user reset-link {}"],
        ["user passwd {}"],
        ["user lock {}", "user unlock {}"],
        ["role grant {} viewer"],
        ["setting set modules.invitations.administrators {}"],
        ["user remove {}", "user add {}"],
    ]:
        link = company.ctl("user", "reset-link", account).strip()
        assert status_of(link) == 200
        for command in commands:
            company.ctl(*command.format(account).split(), text=PASSWORD)
        assert status_of(link) == 404, commands
    console.open(f"/run/user.reset-link?account={account}")
    console.submit(notice="ready")
    link = console.main.locator("code").inner_text()
    assert status_of(link) == 200
    company.ctl("user", "passwd", "admin@localhost", text=PASSWORD)
    assert status_of(link) == 404


@pytest.mark.extended
def test_a_user_resets_a_forgotten_password_by_email(company, new_page):
    company.api("PATCH /users/elena.engel@localhost", email="greylisted@example.com")
    page = new_page(locale="de", **PHONE)
    page.goto(f"{company.web}/account/")
    with page.expect_navigation():
        page.get_by_role("link", name="Passwort vergessen?").click()
    check_page(page, "forgot")
    submit(page, "Link senden", {"Benutzername oder E-Mail-Adresse": "elena.engel"})
    (message,) = emails(company, "greylisted")
    assert message["Subject"] == "Passwort für Verona Chat zurücksetzen"
    page.goto(link_in(message))
    submit(page, "Passwort ändern", {"Neues Passwort": NEW_PASSWORD, "Passwort wiederholen": NEW_PASSWORD})
    log_in(new_page(), company, "elena.engel", NEW_PASSWORD)


def test_the_answer_to_a_reset_request_is_the_same_for_every_name(company, console):
    console.go("Users", "Invitations")
    console.run("Adopt email addresses", notice="new recovery email")
    company.ctl("user", "lock", "greta.garcia@localhost")
    company.ctl("role", "grant", "hugo.horn@localhost", "viewer")
    names = ["nobody", "nobody@example.com", "admin", "greta.garcia", "hugo.horn", *["felix.fuchs"] * 5, "jonas.jung"]
    answers = [post(f"{company.web}/account/forgot", {"account": it}, headers={"Host": "a.example"}) for it in names]
    assert len({(it.status_code, it.headers["Location"], it.text) for it in answers}) == 1
    link = link_in(emails(company, "jonas.jung")[0])
    assert len(emails(company, "felix.fuchs", 3)) == 3
    assert emails(company, "greta.garcia", 0) == emails(company, "hugo.horn", 0) == []
    assert link.startswith(company.web) and status_of(link) == 200
    company.api("PATCH /users/jonas.jung@localhost", email="other@example.com")
    assert status_of(link) == 404


def test_an_administrator_tests_the_mail_server(company, console):
    console.go("Users", "Invitations")
    console.run("Send test email", {"Email address": "unknown@example.com"}, "No such mailbox")
    console.submit({"Email address": "operator@example.com"}, "has accepted")
    assert emails(company, "operator")


def test_an_administrator_replaces_and_removes_a_recovery_email(console):
    console.open("/user?account=karin.klein@localhost")
    console.run("Set recovery email", {"Recovery email": "home"}, "such as")
    check_page(console.page, "console-recovery")
    console.submit({"Recovery email": "home@example.com"}, "Saved")
    expect(console.main).to_contain_text("home@example.com")
    console.run("Set recovery email", {"Recovery email": ""}, "Saved")
    expect(console.main).not_to_contain_text("home@example.com")
