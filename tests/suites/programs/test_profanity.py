"""Profanity, a terminal client on libstrophe."""

import pytest
from deployments import PASSWORD, ROOM
from terminal import in_terminal
from witness import body_of

pytestmark = pytest.mark.programs


@pytest.fixture
def profanity(server, romeo, juliet):
    """Logged in as Romeo, with Juliet as a contact."""
    server.befriend(romeo, juliet)
    with in_terminal("profanity") as terminal:
        terminal.expect("Type '/help'")
        terminal.enter(f"/connect {romeo}")
        terminal.expect("Enter password")
        terminal.enter(PASSWORD)
        terminal.expect("logged in successfully")
        # It sends presence when it has the roster.
        juliet.expect_presence(romeo)
        yield terminal


def test_chats(profanity, romeo, juliet):
    profanity.enter(f"/msg {juliet.jid} hi")
    assert body_of(juliet.expect_message(romeo)) == "hi"

    juliet.send_message(romeo, "Art thou not Romeo?")
    profanity.expect("Art thou not Romeo?")


def test_chats_in_a_room(profanity, juliet):
    juliet.create_room(ROOM, "juliet")
    profanity.enter(f"/join {ROOM}")
    profanity.expect("You have joined the room as romeo")
    profanity.enter("hi")
    assert body_of(juliet.expect_message(f"{ROOM}/romeo")) == "hi"

    juliet.send_message(ROOM, "Art thou not Romeo?", "groupchat")
    profanity.expect("Art thou not Romeo?")


def test_sends_a_file(profanity, romeo, juliet, tmp_path):
    file = tmp_path / "letter.txt"
    file.write_text("Dear Juliet")
    # It discovers the upload service silently after the login. The same two requests, sent later, are answered later.
    profanity.enter("/disco items localhost")
    profanity.expect("upload.localhost")
    profanity.enter("/disco info upload.localhost")
    profanity.expect("urn:xmpp:http:upload:0")

    profanity.enter(f"/msg {juliet.jid}")
    profanity.enter(f"/sendfile {file}")
    assert juliet.download(romeo) == b"Dear Juliet"


def test_shows_a_contact_that_another_session_adds(profanity, server, romeo):
    """Newer versions than Debian 12's ignore a roster push without `from`."""
    session = server.log_in(romeo)
    item = "<item jid='mercutio@localhost' name='Mercutio'/>"
    result = session.iq(f"<query xmlns='jabber:iq:roster'>{item}</query>", kind="set")
    assert result.get("type") == "result"
    profanity.expect("Mercutio")
