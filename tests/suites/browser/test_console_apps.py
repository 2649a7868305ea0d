"""The console's pages for chat inside an app. Push is configured at localhost only, with the mock providers."""

import base64
import hmac
import json
import subprocess
import time

import pytest
import requests
from company import Company
from console import assert_accessible
from crawl import TEXT, crawl, kind_of
from harness import background
from playwright.sync_api import expect
from test_console_appearance import OVERFLOWS

ANNA, BEN, ROOM = "anna.adler@localhost", "ben.braun@localhost", "dev@rooms.localhost"
KEY = "a shared key of more than 32 bytes"
SETTINGS = ["modules.mucsub.enabled=true", "modules.inbox.enabled=true", "modules.back_end.enabled=true"]


@pytest.fixture(scope="module")
def providers(tmp_path_factory):
    """The mock providers' control URL and configuration."""
    directory = tmp_path_factory.mktemp("providers")
    scripts = subprocess.check_output(["tests/node/install"], text=True).strip()
    with background(["node", f"{scripts}/push-providers.js", directory], stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().split()[-1], (directory / "push.toml").read_text()


@pytest.fixture(scope="module")
def company(tmp_path_factory, providers):
    settings = providers[1].replace("[[push.apps]]", '[[push.apps]]\nhosts = ["localhost"]')
    with Company(tmp_path_factory.mktemp("company"), settings) as running:
        running.populate().api("PATCH /settings", domain="localhost", set=SETTINGS)
        yield running
        assert [line for line in running.log.read_text().splitlines() if "a translation is" in line] == []


def register_device(server, account, token):
    client = server.connect(account)
    fields = f"<field var='service'><value>fcm</value></field><field var='token'><value>{token}</value></field>"
    enable = f"<enable xmlns='urn:xmpp:push:0' jid='push.localhost'><x xmlns='jabber:x:data' type='submit'>{fields}</x></enable>"
    assert "<error" not in client.send(f"<iq type='set' id='device'>{enable}</iq>", "device")
    client.socket.close()


def signed_token(**claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    content = b".".join(encode(json.dumps(part).encode()) for part in [{"alg": "HS256"}, claims])
    return (content + b"." + encode(hmac.digest(KEY.encode(), content, "sha256"))).decode()


def test_features_that_are_off_appear_only_on_the_overview_which_turns_them_on(company, console):
    company.add_user("olga@branch.localhost")
    company.api("POST /rooms", room="hall@rooms.branch.localhost")
    user = "/user?account=olga@branch.localhost"
    for path in [f"{user}&tab=devices", f"{user}&tab=groups", "/room?room=hall@rooms.branch.localhost&tab=settings"]:
        console.open(path)
        text = console.main.text_content().lower()
        assert [word for word in ["inbox", "subscri", "push devices", "send as", "app tokens"] if word in text] == []
    console.open("/apps?domain=branch.localhost")
    expect(console.main.get_by_text("Disabled", exact=True)).to_have_count(5)
    inbox = console.main.get_by_role("region", name="Inbox")
    console.follow(inbox.get_by_role("link", name="Turn on"))
    console.submit({"Keep an inbox for each user": True}, "Saved")
    expect(inbox).to_contain_text("Enabled")


def test_a_push_device_is_tested_and_removed(company, console, providers):
    register_device(company, "olga.ito@localhost", "olgas-token")
    script = {"token": "olgas-token", "responses": [{"status": 503}]}
    requests.post(f"{providers[0]}/script", json=script, timeout=30).raise_for_status()
    console.open("/user?account=olga.ito@localhost&tab=devices")
    assert "olgas-token" not in console.page.content()
    expect(console.main).not_to_contain_text("Push registration")
    for answer in ["503", "The provider accepted"]:
        console.run("Test: Gajim.pc", notice=answer)
        console.page.reload()
    console.run("Remove: Gajim.pc", notice="Removed the push device.")
    assert company.api("GET /users/olga.ito@localhost/push-devices")["items"] == []


@pytest.mark.extended
def test_messages_sent_from_the_console_reach_a_subscribers_inbox(company, console):
    console.open(f"/room?room={ROOM}&tab=subscribers")
    console.run("Add subscriber", {"User": ["ben.braun"], "Nickname": "Ben"}, "Subscribed")
    console.run("Send message", {"Message": "Release at noon"}, "Sent the message")
    console.open(f"/user?account={ANNA}")
    console.run("Send as this user", {"Recipient": ["ben.braun"], "Message": TEXT}, "Sent the message")

    console.open(f"/user?account={BEN}&tab=inbox")
    console.click("Show conversations")
    expect(console.row(ROOM)).to_contain_text("Release at noon")
    expect(console.row("anna.adler")).to_contain_text(TEXT)
    console.run(f"Mark as read: {ANNA}", notice="Marked")
    assert company.api(f"GET /users/{BEN}/inbox")["unread_messages"] == 1
    console.click("Groups")
    console.run(f"Unsubscribe: {ROOM}", notice="no longer subscribed")


@pytest.mark.extended
def test_a_subscription_is_edited_and_ends_with_the_rooms_option(company, console):
    room = "lobby@rooms.localhost"
    for member in [ANNA, "uwe.wolf@localhost"]:
        company.api(f"PUT /rooms/{room}/subscribers/{member}", nick=member[:3], events=["config"])
    console.open(f"/room?room={room}&tab=subscribers")
    console.run("Edit: uwe.wolf@localhost", {"Presence": True}, "Subscribed")
    edited = company.api(f"GET /rooms/{room}/subscribers")["items"][1]
    assert (edited["nick"], sorted(edited["events"])) == ("uwe", ["config", "presence"])
    console.click("Settings")
    console.fill({"Users can subscribe": False})
    expect(console.form.get_by_text("ends all subscriptions")).to_be_visible()
    console.submit()
    console.click("Subscribers")
    expect(console.main).to_contain_text("does not allow subscriptions")
    expect(console.main).to_contain_text("Nobody is subscribed")


@pytest.mark.extended
def test_a_user_is_subscribed_with_the_defaults_and_removed_in_bulk(company, console):
    company.api("POST /rooms", room="help@rooms.localhost")
    console.open("/user?account=tina.park@localhost&tab=groups")
    console.run("Subscribe to a room", {"Room": ["help"]}, 'as "tina.park"')
    console.click("help@rooms.localhost")
    console.row("tina.park").get_by_role("checkbox").check()
    console.main.get_by_role("button", name="Unsubscribe").click()
    expect(console.dialog).to_be_visible()
    console.submit()
    assert company.api("GET /rooms/help@rooms.localhost/subscribers")["items"] == []


@pytest.mark.extended
def test_app_tokens_are_set_up_checked_and_revoked(console):
    console.go("Login and access", "App tokens (JWT)")
    console.submit({"Log in with the app's tokens": True, "Shared key": "short"}, "32 bytes")
    console.submit({"Shared key": KEY}, "Saved")
    console.go("Integrations", "Chat in apps")
    console.run("Create app user", {"User": "customer"}, "Created")
    now = int(time.time())
    console.run("Revoke app tokens", notice="Ended the sessions")
    for user, answer in [("customer", "revoked"), ("newcomer", "will create newcomer@localhost")]:
        token = signed_token(sub=user, aud="localhost", iat=now, exp=now + 600)
        console.open("/jwt")
        console.run("Check a token", {"Token (optional)": token}, answer)
    for path in ["/jwt", "/settings?tab=apps&domain=localhost", "/audit"]:
        console.open(path)
        assert not any(secret in console.page.content() for secret in [KEY, token, "PRIVATE KEY"])


@pytest.mark.extended
def test_a_back_end_gets_its_token_and_webhook(company, console, providers):
    console.go("Integrations", "Chat in apps")
    console.run("Create token", {"Name": "Shop"})
    assert [(it["role"], it["domain"]) for it in company.api("GET /tokens")["items"] if it["name"] == "Shop"] == [("back-end", "localhost")]
    company.api("POST /webhooks", name="shop", url=providers[0], enabled=False)
    console.open("/webhooks")
    console.run("Edit: shop", {"Every direct message": True, "Every room message": True})
    assert company.api("GET /webhooks")["items"][0]["events"] == ["message.direct", "message.room"]


@pytest.mark.extended
def test_the_overview_shows_a_failing_provider(company, console, providers):
    register_device(company, "rita.ito@localhost", "ritas-token")
    script = {"token": "ritas-token", "responses": [{"status": 503}] * 20}
    requests.post(f"{providers[0]}/script", json=script, timeout=30).raise_for_status()
    console.open("/apps")
    expect(console.row("Web Push")).to_contain_text("Nothing sent yet")
    company.api(f"POST /users/{ANNA}/messages", to="rita.ito@localhost", body="Hello")
    expect(console.row("FCM")).to_contain_text("503")
    expect(console.main.get_by_role("region", name="Native push")).to_contain_text("Failing")


@pytest.fixture(scope="module")
def filled(company):
    """Gives the user and the room that a crawl visits first a row in every list."""
    company.api("PATCH /domains/localhost/jwt", logins="on", secret=KEY)
    company.api(f"PUT /rooms/{ROOM}/subscribers/{ANNA}", nick=TEXT)
    company.api(f"POST /rooms/{ROOM}/messages", body=TEXT * 10)
    company.api("POST /users/carla.ito@localhost/messages", to=ANNA, body="Has my order shipped?")
    register_device(company, ANNA, "annas-token")
    return company


@pytest.mark.extended
@pytest.mark.parametrize(("role", "language"), [("viewer", "es"), ("administrator --domain localhost", "de")])
def test_lesser_roles_get_only_links_that_work(filled, role, language):
    filled.ctl("role", "grant", "uwe.horn@localhost", *role.split())
    pages = crawl(filled, "uwe.horn@localhost", language, ["/apps", f"/user?account={ANNA}&tab=inbox&show=1"])
    assert [link for link, it in pages.items() if not it.ok or 'role="alert"' in it.text or "<img src=x" in it.text] == []
    assert any("Has my order shipped?" in it.text for it in pages.values()) == (role != "viewer")


@pytest.mark.extended
@pytest.mark.parametrize("width", [1366, 390])
def test_pages_are_accessible_and_fit_the_screen(filled, console, screenshots, width):
    console.page.set_viewport_size({"width": width, "height": 850})
    for link in [
        *["/apps", "/jwt", "/settings?tab=apps", f"/room?room={ROOM}&tab=subscribers"],
        *(f"/user?account={ANNA}&tab={tab}" for tab in ["devices", "groups", "inbox&show=1"]),
        *(f"/run/{name}" for name in ["room.subscribe", "room.send", "message.send-as", "jwt.add-user", "jwt.revoke"]),
    ]:
        console.open(link)
        console.page.screenshot(path=screenshots / f"apps-{width}" / f"{kind_of(link)}.png", full_page=True)
        assert_accessible(console.page)
        assert not console.page.evaluate(OVERFLOWS), link
