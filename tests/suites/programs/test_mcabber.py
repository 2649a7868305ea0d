"""mcabber, a terminal client on Loudmouth."""

import pytest
from deployments import PASSWORD, ROOM
from terminal import in_terminal
from witness import body_of

pytestmark = pytest.mark.programs


@pytest.fixture
def mcabber(server, romeo, juliet, home):
    """Logged in as Romeo, with Juliet as a contact."""
    server.befriend(romeo, juliet)
    config = home / ".mcabberrc"
    config.write_text(f"set jid = {romeo}\nset password = {PASSWORD}\n")
    config.chmod(0o600)
    with in_terminal("mcabber") as terminal:
        juliet.expect_presence(romeo)
        terminal.expect(f"[o] {juliet.jid}")
        yield terminal


def test_chats(mcabber, romeo, juliet):
    mcabber.enter(f"/roster search {juliet.jid}")
    mcabber.enter("/say hi")
    assert body_of(juliet.expect_message(romeo)) == "hi"

    juliet.send_message(romeo, "Art thou not Romeo?")
    mcabber.expect("Art thou not Romeo?")


def test_chats_in_a_room(mcabber, juliet):
    juliet.create_room(ROOM, "juliet")
    mcabber.enter(f"/room join {ROOM} romeo")
    mcabber.expect("You have joined")
    mcabber.enter(f"/roster search {ROOM}")
    mcabber.enter("/say hi")
    assert body_of(juliet.expect_message(f"{ROOM}/romeo")) == "hi"

    juliet.send_message(ROOM, "Art thou not Romeo?", "groupchat")
    mcabber.expect("Art thou not Romeo?")
