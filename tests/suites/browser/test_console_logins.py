"""An administrator finds out why a user cannot log in."""

import io
import sqlite3
import zipfile
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

import pytest
import requests
from company import user_name
from deployment import PASSWORD, Server
from harness import until
from playwright.sync_api import expect


def wait_for_result(company, account, result):
    until(lambda: result in [it["result"] for it in company.api(f"GET /users/{account}/logins")["items"]])


def try_console(server, account, password, source="127.0.0.1"):
    with closing(HTTPConnection("127.0.0.1", urlsplit(server.console).port, 30, (source, 0))) as connection:
        form = urlencode({"account": account, "password": password})
        connection.request("POST", "/login", form, {"Content-Type": "application/x-www-form-urlencoded"})
        connection.getresponse().read()


def open_user(console, name):
    console.go("Users")
    console.search(name)
    console.follow(console.row(user_name(name)).get_by_role("link").first)


@pytest.mark.extended
def test_find_a_lock_and_lift_it(company, console):
    account = "greta.horn@localhost"
    company.api(f"PUT /users/{account}/lock")
    try_console(company, account, PASSWORD)
    wait_for_result(company, account, "locked")
    open_user(console, "Greta Horn")
    expect(console.main).to_contain_text("The account is locked.")
    console.run("Unlock", notice="Unlocked")
    expect(console.main).to_contain_text("Ask the user to try again.")
    company.connect(account)
    console.click("Recent logins")
    expect(console.row("Logged in")).to_contain_text("Chat app with password")
    expect(console.row("Account locked")).to_contain_text("127.0.0.1")


def test_find_a_wrong_password_and_set_a_new_one(company, console):
    account = "hugo.ito@localhost"
    open_user(console, "Hugo Ito")
    expect(console.main).to_contain_text("no recent login attempt has reached it")
    try_console(company, account, "forgotten")
    wait_for_result(company, account, "wrong-password")
    console.click("Overview")
    expect(console.main).to_contain_text("the password was wrong")
    console.run("Set password", {"New password": "a brand new password"}, "has a new password")
    expect(console.main).to_contain_text("Ask the user to try again.")


def test_find_a_banned_address_and_lift_the_ban(company, console):
    account = "olga.park@localhost"
    try_console(company, account, PASSWORD, source="127.0.0.7")
    wait_for_result(company, account, "no-role")
    company.api("POST /bans", network="127.0.0.7")
    until(lambda: company.api(f"GET /users/{account}/login-diagnosis")["items"][0]["cause"] == "banned")
    open_user(console, "Olga Park")
    expect(console.main).to_contain_text("has no role")
    console.run("Lift the ban")
    assert company.api("GET /bans")["items"] == []
    expect(console.main).not_to_contain_text("recent logins is banned")


def test_export_has_the_logins(company):
    account = "uwe.wolf@localhost"
    try_console(company, account, "forgotten", source="127.0.0.8")
    wait_for_result(company, account, "wrong-password")
    url, headers = f"{company.console}/api/v1/users/{account}/export", {"Authorization": f"Bearer {company.token}"}
    archive = zipfile.ZipFile(io.BytesIO(requests.get(url, headers=headers, timeout=60).content))
    assert b"127.0.0.8" in archive.read("elsewhere.xml")


@pytest.mark.parametrize(("retention", "cause"), [("0s", "history-off"), ("1ms", "no-attempt")])
def test_shorter_retention_deletes_the_history(tmp_path, retention, cause):
    def stored():
        with closing(sqlite3.connect(server.data / "vesta.db")) as database:
            return database.execute("SELECT account FROM login_history").fetchall()

    with Server(tmp_path) as server:
        server.add_user("ann@localhost")
        for name in ("nobody", "ann"):
            try_console(server, name, "forgotten")
        until(lambda: stored() == [("ann@localhost",)])
    with Server(tmp_path, f'administration.login_history_retention = "{retention}"') as server:
        until(lambda: stored() == [])
        assert cause in server.ctl("user", "diagnose", "ann@localhost")
