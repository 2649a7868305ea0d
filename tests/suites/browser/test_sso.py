"""The console's set-up of an OpenID provider, and the login through it."""

import re
import subprocess

import pytest
from console import Console, assert_accessible
from harness import background, free_port
from playwright.sync_api import expect


@pytest.fixture
def issuer(server):
    port = free_port()
    directory = subprocess.run(["tests/node/install"], capture_output=True, text=True, check=True).stdout.strip()
    command = ["node", f"{directory}/provider.js", str(port), f"{server.console}/login/oidc/callback"]
    with background(command, stdout=subprocess.PIPE, text=True) as provider:
        assert any("listening" in line for line in provider.stdout)
        yield f"http://127.0.0.1:{port}"


def sign_on(page, url, user):
    # The provider's own pages load a font from the Internet.
    page.route(re.compile("^https://"), lambda route: route.abort())
    page.goto(url)
    page.get_by_role("link", name="Single sign-on").click()
    page.locator("[name=login]").fill(user)
    page.locator("[name=password]").fill("any")
    page.get_by_role("button", name="Sign-in").click()
    page.get_by_role("button", name="Continue").click()


def test_an_administrator_sets_up_single_sign_on_and_groups_become_roles(server, issuer, new_page, screenshots):
    server.add_user("admin@localhost")
    server.ctl("role", "grant", "admin@localhost", "administrator")
    console = Console(server, new_page())
    console.go("Login and access", "Single sign-on")
    client = {"Issuer": issuer, "Client ID": "vesta", "Client secret": "a secret: with & and %"}
    client["Required claims"] = "aud=vesta"
    console.submit({"Log in with the provider": True, "Administrators": "chat-admins"} | client, "Saved the settings")
    console.run("Test provider", notice="accepts the client")
    console.page.screenshot(path=screenshots / "oidc-test.png")

    ann = new_page()
    sign_on(ann, f"{server.console}/users", "ann")
    expect(ann.get_by_role("heading", name="Users", level=1)).to_be_visible()
    expect(ann.get_by_role("link", name="Login and access")).to_be_visible()

    # `admin` is a stored account. Neither user of the provider is its owner.
    for name, refusal in [("admin", "it has a role"), ("\uff41dmin", "is not a user name")]:
        impostor = new_page()
        sign_on(impostor, server.console, name)
        expect(impostor.get_by_role("alert")).to_contain_text(refusal)

    # Her role is listed, gives no tokens, and can be revoked.
    ann.goto(f"{server.console}/run/token.create")
    ann.get_by_label("Name", exact=True).fill("script")
    ann.get_by_role("button", name="Create token").click()
    expect(ann.get_by_role("alert")).to_contain_text("does not apply to tokens")
    assert "ann@localhost\tadministrator\t\tdatabase" in server.ctl("role", "list").splitlines()
    assert '"oidc"' in server.ctl("--json", "role", "list")
    assert "comes back" in server.ctl("role", "revoke", "ann@localhost")
    assert "ann@" not in server.ctl("role", "list")
    ann.goto(f"{server.console}/users")
    expect(ann.get_by_label("Password", exact=True)).to_be_visible()

    # Her role also ends when the provider leaves the list.
    ann = new_page()
    sign_on(ann, f"{server.console}/users", "ann")
    expect(ann.get_by_role("heading", name="Users", level=1)).to_be_visible()
    server.ctl("setting", "set", "authentication.providers", "internal", "--domain", "localhost")
    ann.goto(f"{server.console}/users")
    expect(ann.get_by_label("Password", exact=True)).to_be_visible()
    server.ctl("setting", "set", "authentication.providers", "oidc,internal", "--domain", "localhost")

    ben = new_page()
    sign_on(ben, server.console, "ben")
    expect(ben.get_by_role("alert")).to_contain_text("ben@localhost has no role")
    assert_accessible(ben)
    ben.screenshot(path=screenshots / "oidc-login.png")
    ben.goto(f"{server.console}/login/oidc/callback?code=stolen&state=guessed")
    expect(ben.get_by_role("alert")).to_contain_text("begun in another browser")
