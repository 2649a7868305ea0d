"""The second factor, passwords, timed locks, approvals, and the settings for users' links."""

import base64
import concurrent.futures
import hmac
import json
import re
import time
import tomllib

import pytest
from console import Console, assert_accessible
from deployment import PASSWORD, Client, Server
from harness import until
from mail import emails, mail_server
from playwright.sync_api import expect


@pytest.fixture
def console(server, new_page):
    server.add_user("admin")
    server.ctl("role", "grant", "admin", "administrator")
    return Console(server, new_page())


def code_of(key, step):
    digest = hmac.digest(base64.b32decode(key), step.to_bytes(8), "sha1")
    return f"{int.from_bytes(digest[digest[-1] & 15 :][:4]) % 2**31 % 10**6:06}"


def test_each_code_opens_the_console_once(server, console, new_page, screenshots):
    def log_in(code):
        form = {"account": "admin", "password": PASSWORD, "code": code}
        return other.page.request.post(f"{server.console}/login", form=form, max_redirects=0).status

    other = Console(server, new_page())
    console.go("Second factor", "Set up second factor")
    key, step = console.dialog.locator(".secret").inner_text(), int(time.time()) // 30
    console.submit({"Code from the app": code_of(key, 1)}, "wrong")
    assert_accessible(console.page)
    console.page.screenshot(path=screenshots / "second-factor.png")
    console.submit({"Code from the app": code_of(key, step)}, "Recovery codes")
    recovery = console.dialog.locator(".secret").inner_text().split()
    assert [it.page.request.get(server.console).status for it in (console, other)] == [200, 401]
    codes = ["", code_of(key, step), code_of(key, step + 1), code_of(key, step + 1), recovery[0].upper(), recovery[0]]
    assert [log_in(it) for it in codes] == [401, 401, 303, 401, 303, 401]

    basic = {"Authorization": "Basic " + base64.b64encode(f"admin:{PASSWORD}".encode()).decode()}
    assert new_page().request.get(f"{server.console}/plugins/restapi/v1/users", headers=basic).status == 401
    command = "<command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#add-user'/>"
    server.connect("admin@localhost").send(f"<iq type='set' id='a' to='localhost'>{command}</iq>", "forbidden")
    errors = [server.ctl("totp", "disable", "admin@localhost", "wrong", succeeds=False) for _ in range(10)]
    assert "too many" in errors[-1]
    console.open("/second-factor")
    console.run("Turn off second factor", {"Code from the app, or a recovery code": recovery[1]}, "without")
    assert log_in("") == 303
    assert recovery[1] not in server.ctl("audit", "list")


def test_only_web_pages_refuse_a_short_password(server, console):
    server.ctl("user", "add", "ann", text="a\n")
    console.open("/user?account=ann@localhost")
    console.click("Set password")
    console.form.locator("[type=password]").fill("1234567")
    console.submit(notice="at least 8 characters")
    console.page.goto(server.ctl("user", "reset-link", "ann@localhost").split()[-1])
    for field in console.page.locator("[type=password]").all():
        field.fill("1234567")
    field.press("Enter")
    expect(console.page.get_by_role("alert")).to_contain_text("at least 8 characters")


def test_a_lock_ends_by_itself_unless_it_is_renewed(server, console):
    for name in ("ann", "bob"):
        server.add_user(name)
    console.open("/user?account=ann@localhost")
    console.run("Lock", {"Duration": "1 day"}, "limited time")
    expect(console.main).to_contain_text("until")
    for arguments in (["ann", "--duration", "2s"], ["ann"], ["bob", "--duration", "2s"]):
        server.ctl("user", "lock", *arguments)
    until(lambda: "user.unlock" in server.ctl("audit", "list"))
    server.connect("bob@localhost")
    assert json.loads(server.ctl("user", "show", "ann", "--json"))["locked"]


def test_a_client_is_asked_for_its_version_when_its_session_is_shown(server, console):
    client = server.connect("admin@localhost")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(server.ctl, "session", "show", "admin@localhost/Gajim.pc")
        request = re.search(r"<iq[^>]* id=.([^'\"]+)", client.send("", "jabber:iq:version"))[1]
        query = "<query xmlns='jabber:iq:version'><name>Spark</name><version>3.0.2</version></query>"
        client.send(f"<iq type='result' id='{request}' to='admin@localhost'>{query}</iq>")
    until(lambda: "Spark 3.0.2" in server.ctl("session", "show", "admin@localhost/Gajim.pc"))
    console.go("Sessions")
    expect(console.row("Spark 3.0.2")).to_be_visible()


class Applicant(Client):
    def __init__(self, server, name):
        self.open_tls_stream(server.starttls, "localhost")
        fields = f"<username>{name}</username><password>{PASSWORD}</password>"
        self.answer = self.send(f"<iq type='set' id='r'><query xmlns='jabber:iq:register'>{fields}</query></iq>", "/>")


def test_a_registration_becomes_an_account_when_it_is_approved(server, console):
    server.ctl("setting", "set", "modules.registration.approval", "true")
    server.ctl("setting", "set", "modules.registration.enabled", "true")
    until(lambda: "result" in Applicant(server, "ann").answer)
    assert ["conflict" in Applicant(server, it).answer for it in ("ann", "admin", "eve")] == [True, True, False]
    assert "ann" not in server.ctl("user", "list", "localhost")
    Applicant(server, "ida")
    assert "waits for approval" in server.ctl("user", "diagnose", "ida", succeeds=False)
    server.ctl("user", "erase", "ida")
    console.go("Overview")
    expect(console.main).to_contain_text("wait for approval: 2")
    console.click("Registrations")
    assert_accessible(console.page)
    console.run("Approve: ann@localhost", notice="Created")
    console.run("Reject: eve@localhost", notice="Rejected")
    server.connect("ann@localhost")
    assert "no registration" in server.ctl("registration", "approve", "eve@localhost", succeeds=False)


def test_the_checklist_gives_an_added_domain_its_address(server, console, screenshots):
    server.ctl("domain", "add", "example.com")
    server.add_user("ann@example.com")
    assert "web.public_url" in server.ctl("user", "reset-link", "ann@example.com", succeeds=False)
    console.go("Overview")
    console.page.screenshot(path=screenshots / "checklist.png", full_page=True)
    console.click("Set the public address")
    console.form.get_by_role("textbox").fill("https://chat.example.com")
    console.submit()
    assert "https://chat.example.com/account/" in server.ctl("user", "reset-link", "ann@example.com")
    expect(console.main).to_contain_text("Users of example.com can share files.")
    until(lambda: "wss://chat.example.com" in console.page.request.get(f"{server.web}/.well-known/host-meta").text())

    logo = b"<svg xmlns='http://www.w3.org/2000/svg'/>"
    console.open("/settings?tab=web")
    console.click("Upload logo")
    console.form.locator("[type=file]").set_input_files({"name": "a.svg", "mimeType": "image/svg+xml", "buffer": logo})
    console.submit(notice="Saved the logo")
    assert console.page.request.get(f"{server.web}/account/logo").body() == logo


def test_the_mail_server_can_be_set_at_run_time(tmp_path):
    with mail_server(tmp_path) as table:
        keys = tomllib.loads(table)["smtp"]
        password = (tmp_path / "password").read_text().strip()
        with Server(tmp_path, f"smtp.ca = '{keys['ca']}'") as server:
            server.ctl("setting", "set", "account_pages.name", "Mantua Chat")
            server.ctl("setting", "set", "smtp.password", password)
            for key in ("port", "from", "username", "host"):
                server.ctl("setting", "set", f"smtp.{key}", keys[key])
            server.ctl("mail", "test", "ann@example.com")
            assert "Mantua Chat" in emails(server, "ann")[0].as_string()
            assert password not in server.ctl("setting", "list") + server.ctl("audit", "list")
