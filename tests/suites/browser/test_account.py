"""The account page."""

import base64
import json
import os
import re
import subprocess
import zipfile

import pytest
import requests
from account import NEW_PASSWORD, PHONE, Session, check_page, expect_error, log_in, open_tab, post, status_of, submit
from deployment import PASSWORD, Server
from harness import background, free_port
from playwright.sync_api import expect

MARKUP = '"><img src=x onerror=alert(1)>'
LOGO = "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 7 1'><rect width='7' height='1' rx='1'/></svg>"
PHOTO = """() => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 2000, height: 1500 });
    const image = new ImageData(2000, 1500);
    for (let at = 0; at < image.data.length; at++) image.data[at] = Math.random() * 256;
    canvas.getContext("2d").putImageData(image, 0, 0);
    return canvas.toDataURL("image/jpeg").split(",")[1];
}"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("site")
    (directory / "logo.svg").write_text(LOGO)
    with Server(directory, f"account_pages = {{ name = 'Verona Chat', logo = '{directory}/logo.svg' }}") as server:
        yield server
        assert "a translation is" not in server.log.read_text()


def new_user(site, page, name):
    site.add_user(f"{name}@localhost")
    return log_in(page, site, name)


def post_as(page, form, **options):
    """Submits a form that the page does not offer."""
    cookies = {it["name"]: it["value"] for it in page.context.cookies()}
    token = page.locator("[name=_csrf]").first.input_value()
    return post(page.url, {"_csrf": token, "password": PASSWORD} | form, cookies=cookies, **options).status_code


@pytest.mark.extended
def test_clients_see_the_edited_profile_and_a_scaled_photo(site, new_page):
    page, client = new_user(site, new_page(), "ann"), site.connect("ann@localhost")
    expect(page).to_have_title("Your account · Verona Chat")
    photo = base64.b64decode(page.evaluate(PHOTO))
    assert len(photo) > 1_000_000
    page.get_by_label("Avatar").set_input_files({"name": "me.jpg", "mimeType": "image/jpeg", "buffer": photo})
    submit(page, "Upload avatar")
    expect(page.get_by_alt_text("Your avatar")).to_have_js_property("naturalWidth", 256)
    submit(page, "Save profile", {"Full name": "Ann Müller", "Nickname": MARKUP, "Email address": "ann@example.com"})
    expect(page.get_by_label("Nickname")).to_have_value(MARKUP)
    check_page(page, "profile")
    submit(page, "Save profile")
    expect(page.get_by_role("status")).to_have_text("Nothing was changed.")

    vcard = "<iq type='get' id='card'><vCard xmlns='vcard-temp'/></iq>"
    items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:metadata'/></pubsub>"
    card = client.send(vcard, "</iq>")
    assert all(it in card for it in ["Ann Müller", "ann@example.com", "BINVAL"])
    assert "image/" in client.send(f"<iq type='get' id='pep'>{items}</iq>", "</iq>")
    assert post_as(page, {"_action": "avatar"}, files={"avatar": ("me.png", LOGO)}) == 400
    submit(page, "Remove avatar")
    submit(page, "Save profile", {"Full name": ""})
    assert not re.search("BINVAL|Müller", client.send(vcard, "</iq>"))


def test_a_new_password_ends_every_session(site, new_page):
    page, other = new_user(site, new_page(**PHONE), "ben"), log_in(new_page(), site, "Ben@localhost")
    check_page(page, "profile-phone")
    expect(page.locator(".brand img")).to_have_css("background-color", "rgb(255, 255, 255)")
    lines = "it => { const name = new Range(); name.selectNode(it.lastChild); return name.getClientRects().length }"
    assert page.locator(".brand").evaluate(lines) == 1
    open_tab(page, "Password")
    fields = {"Current password": PASSWORD, "New password": NEW_PASSWORD, "Repeat the password": NEW_PASSWORD}
    for label, error in [("Current password", "wrong"), ("Repeat the password", "differ")]:
        submit(page, "Change password", fields | {label: "a mistake"})
        expect_error(page, label, error)
    check_page(page, "password")
    submit(page, "Change password", fields)
    check_page(page, "login")
    submit(other, "Save profile")
    expect(other.get_by_role("alert")).to_contain_text("session has ended")
    log_in(page, site, "ben", NEW_PASSWORD)
    site.ctl("user", "lock", "ben@localhost")
    assert post_as(page, {"_action": "profile"}) == 401


def log_in_with_sasl2(site, page, name):
    plain = base64.b64encode(f"\0{name}\0{PASSWORD}".encode()).decode()
    frames = [
        f"<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='localhost' from='{name}@localhost' version='1.0'/>",
        f"""<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'><initial-response>{plain}</initial-response>
            <user-agent id='d4565fa7-4d72-4749-b3d3-740edbf87770'><software>Monal</software><device>&lt;b>Phone</device></user-agent>
            </authenticate>""",
    ]
    script = """([open, login]) => new Promise((resolve, reject) => {
        const socket = Object.assign(new WebSocket(`ws://${location.host}/ws`, "xmpp"), { onclose: reject });
        socket.onopen = () => socket.send(open);
        socket.onmessage = ({ data }) => data.includes("<success") ? resolve() : data.includes("PLAIN") && socket.send(login);
    })"""
    page.goto(f"{site.web}/chat/start.js")
    page.evaluate(script, frames)


def test_a_user_revokes_only_their_own_devices(site, new_page):
    page, client = new_user(site, new_page(**PHONE), "carla"), site.connect("carla@localhost")
    other = new_user(site, new_page(), "mallory")
    assert post_as(other, {"_action": "revoke", "session:carla@localhost/Gajim.pc": "on"}) == 400
    log_in_with_sasl2(site, other, "carla")
    open_tab(page, "Devices")
    page.get_by_label("Monal · <b>Phone").check()
    page.get_by_label("Gajim.pc").check()
    check_page(page, "devices")
    submit(page, "Revoke selected", {"Current password": PASSWORD})
    client.send("", "</stream:error>")
    assert "Monal" not in site.ctl("user", "clients", "carla@localhost")


@pytest.mark.extended
def test_a_user_exports_their_data_and_deletes_the_account(site, new_page):
    page, content = new_user(site, new_page(), "dan"), os.urandom(2_000_000)
    request = f"<request xmlns='urn:xmpp:http:upload:0' filename='film' size='{len(content)}'/>"
    slot = site.connect("dan@localhost").send(f"<iq type='get' id='a' to='upload.localhost'>{request}</iq>", "</iq>")
    assert requests.put(site.web + re.search("<put .*?(/upload/[^'\"]+)", slot)[1], content, timeout=60).ok
    open_tab(page, "Your data")
    page.get_by_role("form", name="Export your data").get_by_label("Current password").fill(PASSWORD)
    with page.expect_download() as download:
        page.get_by_role("button", name="Download").click()
    with zipfile.ZipFile(download.value.path()) as archive:
        assert content in map(archive.read, archive.namelist())

    site.ctl("setting", "set", "modules.registration.account_deletion", "false")
    assert post_as(page, {"_action": "delete", "understood": "on"}) == 403
    site.ctl("setting", "reset", "modules.registration.account_deletion")
    page.reload()
    form = page.get_by_role("form", name="Delete your account")
    form.get_by_label("I understand").check()
    submit(form, "Delete account", {"Current password": "a mistake"})
    expect_error(form, "Current password", "wrong")
    check_page(page, "data")
    form.get_by_label("I understand").check()
    submit(form, "Delete account", {"Current password": PASSWORD})
    assert "dan@" not in site.ctl("user", "list", "localhost")
    assert re.search("dan@localhost.*user.remove", site.ctl("audit", "list"))


def test_an_administrator_cannot_delete_their_own_account(site):
    site.add_user("boss@localhost")
    site.ctl("role", "grant", "boss@localhost", "administrator")
    assert Session(site, "boss").submit("delete", understood="on").status_code == 403


def test_a_login_leads_to_the_page_that_was_asked_for(site, new_page):
    site.add_user("finn@localhost")
    page = new_page()
    page.goto(f"{site.web}/account/devices")
    for password in ["a mistake", PASSWORD]:
        submit(page, "Log in", {"User name": "finn", "Password": password})
    assert page.url.endswith("/devices")
    response = post(f"{site.web}/account/login?next=//other.example", {"account": "finn", "password": PASSWORD})
    assert response.headers["Location"] == "./"


def test_a_truncated_avatar_is_refused(site, new_page):
    site.add_user("gina@localhost")
    session, page = Session(site, "gina"), new_page()
    script = "type => document.createElement('canvas').toDataURL(`image/${type}`).split(',')[1]"
    gif = "R0lGODlhAQABAIAAAAAAAP///ywAAAAAAQABAAACAUQAOw=="
    for image in map(base64.b64decode, [gif, *(page.evaluate(script, it) for it in ["png", "jpeg", "webp"])]):
        statuses = [session.submit("avatar", {"avatar": ("me", it)}).status_code for it in [image, image[:-15]]]
        assert statuses == [303, 400], image[:4]


def test_a_session_serves_only_the_account_page(site, new_page):
    site.add_user("eve@localhost")
    site.ctl("role", "grant", "eve@localhost", "administrator")
    page, form = log_in(new_page(), site, "eve"), {"_action": "profile"}
    (cookie,) = page.context.cookies()
    assert (cookie["path"], cookie["httpOnly"], cookie["sameSite"]) == ("/account", True, "Strict")
    assert status_of(f"{site.console}/users", cookies={"vesta_session": cookie["value"]}) == 401
    assert status_of(f"{site.console}/api/v1/users", headers={"Authorization": f"Bearer {cookie['value']}"}) == 401
    assert status_of(f"{site.web}/account/reset?token={cookie['value']}") == 404
    assert post_as(page, form) == 303
    assert post_as(page, form | {"_csrf": ""}) == 403
    for origin in ["https://other.example", "null", "http://chat.example"]:
        assert post_as(page, form, headers={"Origin": origin, "Host": "chat.example"}) == 403

    neighbour = page.context.new_page()
    neighbour.goto(f"{site.web}/chat/start.js")
    assert "eve@" not in neighbour.evaluate("fetch('/account/').then(it => it.text())")
    submit(page, "Log out")
    assert "eve@" not in requests.get(page.url, cookies={cookie["name"]: cookie["value"]}, timeout=60).text


@pytest.mark.extended
def test_a_single_sign_on_user_sees_what_applies_to_them(server, new_page):
    port, page = free_port(), new_page()
    directory = subprocess.run(["tests/node/install"], capture_output=True, text=True, check=True).stdout.strip()
    settings = {
        "oidc.issuer": f"http://127.0.0.1:{port}",
        "oidc.client_id": "vesta",
        "oidc.client_secret": "a secret: with & and %",
        "providers": "oidc,internal",
    }
    for key, value in settings.items():
        server.ctl("setting", "set", f"authentication.{key}", value, "--domain", "localhost")
    command = ["node", f"{directory}/provider.js", str(port), f"{server.web}/account/sso-callback"]
    with background(command, stdout=subprocess.PIPE, text=True) as provider:
        assert any("listening" in line for line in provider.stdout)
        # The provider's own pages load a font from the Internet.
        page.route(re.compile("^https://"), lambda route: route.abort())
        page.goto(f"{server.web}/account/")
        page.get_by_role("link", name="Single sign-on").click()
        page.locator("[name=login]").fill("ben")
        page.locator("[name=password]").fill("any")
        page.get_by_role("button", name="Sign-in").click()
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_label("Full name")).to_have_value("ben of Verona")
    expect(page.get_by_label("Full name")).not_to_be_editable()
    assert post_as(page, {"_action": "profile", "name": "The Prince"}) == 400
    submit(page, "Save profile", {"Nickname": "Ben"})
    expect(page.get_by_role("status")).to_contain_text("saved")
    open_tab(page, "Password")
    expect(page.get_by_text("Change your password there")).to_be_visible()
    assert post_as(page, {"_action": "export", "password": ""}) == 200
    with pytest.raises(AssertionError, match="manages the password"):
        server.ctl("user", "reset-link", "ben@localhost")


def test_redirect_to_the_pages_keeps_the_query(site, new_page):
    page = new_user(site, new_page(), "redirected")
    root = page.url.split("/account/")[0]
    page.goto(f"{root}/account?domain=localhost")
    expect(page).to_have_url(f"{root}/account/?domain=localhost")


@pytest.mark.parametrize("name", ["logo.png", "logo.svg"])
def test_a_logo_that_is_no_image_stops_the_start(tmp_path, name):
    (tmp_path / name).write_text("<html>Not found</html>")
    with pytest.raises(RuntimeError, match="account_pages.logo"), Server(tmp_path, f"account_pages.logo = '{tmp_path / name}'"):
        pass


def test_read_only_profile_cannot_be_saved(site, new_page):
    page = new_user(site, new_page(), "clerk")
    site.ctl("setting", "set", "modules.vcard.read_only", "true")
    try:
        assert post_as(page, {"_action": "profile", "name": "Chief Executive"}) >= 400
        page.reload()
        expect(page.get_by_label("Full name")).to_have_value("")
        expect(page.get_by_label("Full name")).not_to_be_editable()
    finally:
        site.ctl("setting", "reset", "modules.vcard.read_only")


@pytest.mark.parametrize("policy", ["auto", "keep"])
def test_user_deletes_a_conversation_and_a_file_unless_the_site_keeps_everything(tmp_path, new_page, policy):
    settings = f"modules.back_end.enabled = true\nmodules.archive.retracted_messages = '{policy}'"
    with Server(tmp_path, settings) as server:
        page = new_user(server, new_page(**PHONE), "ann")
        server.add_user("ben@localhost")
        server.ctl("message", "send-as", "ben@localhost", "ann@localhost", "--body", "hello")
        slot = json.loads(server.ctl("--json", "user", "upload", "ann@localhost", MARKUP, "2"))
        upload_url, url = (re.sub("^.*(?=/upload/)", server.web, slot[it]) for it in ("upload_url", "file_url"))
        requests.put(upload_url, "hi", timeout=60).raise_for_status()
        open_tab(page, "Chats and files")
        check_page(page, f"content-{policy}")
        if policy == "keep":
            assert post_as(page, {"_action": "delete-content", f"files:{slot['id']}": "on"}) == 403
            return
        for label in ("ben@localhost", MARKUP):
            page.get_by_label(label).check()
        submit(page, "Delete selected", {"Current password": PASSWORD})
        expect(page.get_by_text("Nothing is stored.")).to_have_count(2)
        assert status_of(url) == 404
        assert "hello" in server.ctl("message", "list", "ben@localhost", "ann@localhost")
