"""slixmpp 1.18.0, which is the witness in all other tests."""

import pytest
from deployments import ROOM

pytestmark = pytest.mark.programs


def test_chats_directly_and_in_a_room(server, romeo, juliet):
    session = server.log_in(romeo)
    session.send_message(juliet.jid, "hi")
    assert juliet.expect_message(romeo, "hi").get("type") == "chat"

    juliet.create_room(ROOM, "juliet")
    session.join(ROOM, "romeo")
    session.send_message(ROOM, "hi all", "groupchat")
    assert juliet.expect_message(f"{ROOM}/romeo", "hi all").get("type") == "groupchat"
