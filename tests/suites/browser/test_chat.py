"""Converse.js on the chat page."""

import json

import pytest
from console import Console
from deployment import PASSWORD
from harness import run
from playwright.sync_api import expect
from vesta_process import BINARY


def log_in(page, url, name):
    page.goto(url)
    page.fill("input[name=jid]", name)
    page.fill("input[name=password]", PASSWORD)
    page.press("input[name=password]", "Enter")
    expect(page.locator("converse-user-profile")).to_contain_text(name)


def say(page, text):
    field = page.locator("textarea.chat-textarea:visible")
    field.fill(text)
    field.press("Enter")


def sees(page, text):
    expect(page.locator(".chat-msg__text:visible", has_text=text)).to_be_visible()


@pytest.mark.parametrize("transport", ["websocket", "bosh"])
def test_two_users_chat_join_a_room_and_send_a_picture(server, new_page, screenshots, transport):
    server.wait_for_log(f"{server.web}/chat/")
    run(BINARY, "chat-page", "install", "--directory", server.directory / "chat")
    url = f"{server.web}/?transport={transport}"
    romeo, juliet, sockets = new_page(), new_page(), []
    romeo.on("websocket", lambda socket: sockets.append(socket.url))
    requested, failed = [], []
    romeo.on("request", lambda request: requested.append(request.url))
    romeo.on("response", lambda response: response.status >= 400 and failed.append(response.url))
    for page, name in [(romeo, "romeo"), (juliet, "juliet")]:
        server.add_user(f"{name}@localhost")
        log_in(page, url, name)
    assert len(sockets) == (transport == "websocket")

    romeo.evaluate("location.hash = 'converse/chat?jid=juliet@localhost'")
    juliet.evaluate("location.hash = 'converse/chat?jid=romeo@localhost'")
    say(romeo, "Good evening")
    sees(juliet, "Good evening")

    for page in (romeo, juliet):
        page.evaluate("location.hash = 'converse/room?jid=garden@rooms.localhost'")
        expect(page.locator("converse-muc textarea.chat-textarea")).to_be_visible()
    say(juliet, "Who is there?")
    sees(romeo, "Who is there?")
    assert json.loads(server.ctl("room", "get", "garden@rooms.localhost", "--json"))["persistent"]
    picture = {"name": "picture.png", "mimeType": "image/png", "buffer": romeo.screenshot()}
    romeo.locator("converse-muc input[type=file]").set_input_files(picture)
    image = juliet.locator("converse-muc img.chat-image")
    expect(image).to_have_js_property("naturalWidth", romeo.viewport_size["width"])
    assert any(url.endswith(".wasm") for url in requested), "OMEMO has started"
    assert [url for url in requested if url.startswith("http") and not url.startswith(server.web)] == []
    assert failed == []
    juliet.screenshot(path=screenshots / f"chat-{transport}.png")


def test_console_chat_page_and_account_pages_link_to_each_other(server, new_page, screenshots):
    server.add_user("admin")
    server.ctl("role", "grant", "admin", "administrator")
    server.ctl("setting", "set", "modules.invitations.accounts", "users")
    invitation = server.ctl("invite", "create", "--web").strip()
    page = new_page(extra_http_headers={"vesta-chat-page": "1"})
    chat_link = page.get_by_role("link", name="Web chat")
    assert page.goto(invitation).ok
    expect(chat_link).to_have_count(0)

    run(BINARY, "chat-page", "install", "--directory", server.directory / "chat")
    page.reload()
    chat_link.click()
    page.fill("input[name=jid]", "admin")
    page.fill("input[name=password]", "forgotten")
    page.press("input[name=password]", "Enter")
    expect(page.get_by_text("incorrect")).to_be_visible()
    reset_link = page.locator("form").get_by_role("link", name="Forgot your password?")
    expect(reset_link).to_be_in_viewport()
    page.screenshot(path=screenshots / "chat-login.png", animations="disabled")
    reset_link.click()
    expect(page.get_by_text("Ask an administrator")).to_be_visible()
    Console(server, page).open("/search")
    expect(chat_link).to_have_attribute("href", f"{server.web}/chat/?domain=localhost")
