"""Follows the manual's recipe against a stock Keycloak."""

import json
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest
from deployment import PASSWORD
from harness import free_port, install, tool
from playwright.sync_api import expect
from sso import SsoServer, recipe


@pytest.fixture
def keycloak(tmp_path):
    """Starts a copy of the distribution, because Keycloak writes into it. Returns its URL."""
    install("Java")
    home, log, port = tmp_path / "keycloak", tmp_path / "keycloak.log", free_port()
    shutil.copytree(Path(tool("kc.sh")).resolve().parent.parent, home)
    command = [home / "bin/kc.sh", "start-dev", "--http-host=127.0.0.1", f"--http-port={port}"]
    environment = os.environ | {"KC_BOOTSTRAP_ADMIN_USERNAME": "admin", "KC_BOOTSTRAP_ADMIN_PASSWORD": "admin"}
    with log.open("w") as output:
        process = subprocess.Popen(command, env=environment, stdout=output, stderr=output, process_group=0)
    try:
        deadline = time.monotonic() + 600
        while "Listening on" not in log.read_text():
            assert process.poll() is None and time.monotonic() < deadline, log.read_text()
            time.sleep(0.5)
        yield f"http://127.0.0.1:{port}"
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        shutil.rmtree(home)


def staff_realm(callback):
    """A company's realm before Vesta: three users, and another application."""
    groups = {"ann": ["/chat-admins"], "ben": ["/guests/chat-admins"], "cleo": []}
    person = {"enabled": True, "lastName": "Lee", "realmRoles": ["default-roles-staff"]}
    person["credentials"] = [{"type": "password", "value": PASSWORD}]
    return {
        "realm": "staff",
        "enabled": True,
        "groups": [{"name": "chat-admins"}, {"name": "guests", "subGroups": [{"name": "chat-admins"}]}],
        "users": [
            person | {"username": name, "firstName": name, "email": f"{name}@example.com", "groups": paths}
            for name, paths in groups.items()
        ],
        "clients": [{"clientId": "wiki", "publicClient": True, "redirectUris": [callback]}],
    }


def follow_recipe(directory, keycloak, server, callback):
    script = f"""
        kcadm.sh config credentials --server {keycloak} --realm master --user admin --password admin
        kcadm.sh create realms -b '{json.dumps(staff_realm(callback))}'
    """
    addresses = {"https://console.example.com": server.console, "https://chat.example.com/callback": callback}
    script += recipe("kcadm.sh create", addresses | {"/etc/vesta/oidc-secret": server.secret})
    environment = {"PATH": f"{directory}/keycloak/bin:{os.environ['PATH']}", "KC_OPTS": f"-Duser.home={directory}"}
    subprocess.run(["sh", "-ec", script], env=os.environ | environment, check=True)


def sign_on(page, server, user):
    page.goto(f"{server.console}/users")
    page.get_by_role("link", name="Single sign-on").click()
    page.locator("#username").fill(user)
    page.locator("#password").fill(PASSWORD)
    page.get_by_role("button", name="Sign In").click()
    return page


def request_tokens(page, issuer, client, callback):
    """Gets a client's tokens for the user who is logged in to Keycloak on this page."""
    fields = {"client_id": client, "redirect_uri": callback}
    query = urlencode(fields | {"response_type": "code", "scope": "openid profile"})
    page.goto(f"{issuer}/protocol/openid-connect/auth?{query}")
    fields |= {"grant_type": "authorization_code", "code": parse_qs(urlsplit(page.url).query)["code"][0]}
    return page.request.post(f"{issuer}/protocol/openid-connect/token", form=fields).json()


@pytest.mark.sso
def test_the_recipe_works_for_the_console_and_xmpp(tmp_path, keycloak, new_page):
    issuer = f"{keycloak}/realms/staff"
    # Any page can stand in for the chat application.
    callback = issuer
    with SsoServer(tmp_path, "https://login.example.com/realms/staff", issuer) as server:
        follow_recipe(tmp_path, keycloak, server, callback)
        ann, ben, cleo = (sign_on(new_page(), server, name) for name in ["ann", "ben", "cleo"])
        expect(ann.get_by_role("link", name="Login and access")).to_be_visible()
        for page in [ben, cleo]:
            expect(page.get_by_role("alert")).to_contain_text("has no role")
            assert server.log_in(request_tokens(page, issuer, "chat", callback)["access_token"]) == "success"

        tokens, wiki = (request_tokens(ann, issuer, client, callback) for client in ["chat", "wiki"])
        server.set("allowed_groups", "chat-admins")
        for introspect in ["false", "true"]:
            server.set("introspect", introspect)
            steps = server.diagnose(tokens["access_token"])
            assert "ann@localhost, with the role administrator" in steps and "failed" not in steps
            assert server.log_in(tokens["access_token"]) == "success"
            server.assert_refuses(tokens["id_token"], "is an ID token")
            server.assert_refuses(tokens["refresh_token"], "is a refresh token")
            server.assert_refuses(wiki["access_token"], "Audience mapper")

        revocation = {"client_id": "chat", "token": tokens["access_token"]}
        assert ann.request.post(f"{issuer}/protocol/openid-connect/revoke", form=revocation).ok
        server.assert_refuses(tokens["access_token"], "was revoked")
        server.secret.write_text("wrong")
        assert "check client_id and client_secret" in server.diagnose(tokens["access_token"])
