"""The console's set-up of an OpenID provider, and the login through it."""

import re
import subprocess

import pytest
from deployment import PASSWORD, free_ports
from playwright.sync_api import expect
from test_console import assert_accessible, go


@pytest.fixture
def issuer(server):
    (port,) = free_ports(1)
    directory = subprocess.run(["tests/node/install"], capture_output=True, text=True, check=True).stdout.strip()
    command = ["node", f"{directory}/provider.js", str(port), f"{server.console}/login/oidc/callback"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as provider:
        assert any("listening" in line for line in provider.stdout)
        yield f"http://127.0.0.1:{port}"
        provider.kill()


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
    page = new_page(viewport={"width": 1440, "height": 940})
    page.goto(re.search(r"http\S+/setup\S+", server.log.read_text())[0])
    page.get_by_label("Password", exact=True).fill(PASSWORD)
    page.get_by_label("Repeat the password").fill(PASSWORD)
    page.keyboard.press("Enter")
    go(page, "Single sign-on")
    page.get_by_role("link", name="Edit provider").click()
    page.get_by_label("Logins").select_option("on")
    for label, value in [
        ("Issuer", issuer),
        ("Client id", "vesta"),
        ("Client secret", "a secret: with & and %"),
        ("Administrators", "chat-admins"),
    ]:
        page.get_by_label(label).fill(value)
    page.screenshot(path=screenshots / "oidc-form.png")
    page.get_by_role("button", name="Edit provider").click()
    expect(page.get_by_text("Saved the settings")).to_be_visible()
    assert_accessible(page)
    page.get_by_role("link", name="Test provider").click()
    page.get_by_role("button", name="Test provider").click()
    expect(page.get_by_text("the provider accepts the client id and secret")).to_be_visible()
    page.screenshot(path=screenshots / "oidc-test.png")
    page.goto(f"{server.console}/ldap")
    page.screenshot(path=screenshots / "ldap.png")

    ann = new_page()
    sign_on(ann, f"{server.console}/users", "ann")
    expect(ann.get_by_role("heading", name="Users", level=1)).to_be_visible()
    go(ann, "Access")

    # The set-up link has created the stored account `admin`. Neither user of the provider is its owner.
    for name, refusal in [("admin", "it has a role"), ("\uff41dmin", "is not a user name")]:
        impostor = new_page()
        sign_on(impostor, server.console, name)
        expect(impostor.get_by_role("alert")).to_contain_text(refusal)

    # Her role is listed, gives no tokens, and can be revoked.
    ann.goto(f"{server.console}/run/token.create")
    ann.get_by_label("Name").fill("script")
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
