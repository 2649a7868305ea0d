"""Client libraries, each through an echo bot from the folder `bots` with the library's default settings.

A bot's arguments are its JID, its password and a room. It logs in, sends "hi" to each contact in its roster, and joins the room as
`romeo`. It answers "ping" with "pong", in a chat and in the room.
"""

import sys
from pathlib import Path

import pytest
from deployments import PASSWORD, ROOM
from harness import run
from program import running

pytestmark = pytest.mark.programs

BOTS = Path(__file__).parent / "bots"
DEBIAN_PYTHON = "/usr/bin/python3"


def compile_bot(source, packages, directory):
    flags = run("pkg-config", "--cflags", "--libs", *packages).split()
    binary = directory / "bot"
    run("c++", "-fPIC", "-o", binary, BOTS / source, *flags)
    return binary


@pytest.fixture(scope="module")
def gloox_bot(tmp_path_factory):
    return compile_bot("gloox_bot.cpp", ["gloox"], tmp_path_factory.mktemp("gloox"))


@pytest.fixture(scope="module")
def qxmpp_bot(tmp_path_factory):
    return compile_bot("qxmpp_bot.cpp", ["qxmpp", "Qt5Network", "Qt5Xml"], tmp_path_factory.mktemp("qxmpp"))


@pytest.fixture(scope="module")
def iksemel_bot(tmp_path_factory):
    return compile_bot("iksemel_bot.cpp", ["iksemel"], tmp_path_factory.mktemp("iksemel"))


@pytest.fixture
def converse(server, romeo, juliet, tmp_path):
    """A function that runs a bot, checks all that it must do, and returns its output."""
    server.befriend(romeo, juliet)
    juliet.create_room(ROOM, "juliet")

    def converse(*command):
        with running([*command, romeo, PASSWORD, ROOM], tmp_path) as bot:
            greeting = juliet.expect_message(romeo, "hi")
            juliet.expect_presence(romeo)
            juliet.send_message(greeting.get("from"), "ping")
            juliet.expect_message(romeo, "pong")

            juliet.expect_presence(f"{ROOM}/romeo")
            juliet.send_message(ROOM, "ping", "groupchat")
            answer = juliet.expect_message(f"{ROOM}/romeo", "pong")
            assert answer.get("type") == "groupchat"
            return bot.output()

    return converse


def test_debian_slixmpp(converse):
    """It tries six SCRAM mechanisms with a wrong channel binding, and then PLAIN."""
    converse(DEBIAN_PYTHON, BOTS / "slixmpp_bot.py")


def test_gloox(converse, gloox_bot):
    """It disables TLS 1.3, and uses `tls-unique` if the server offers SCRAM-SHA-1-PLUS."""
    output = converse(gloox_bot)
    assert "protocol: TLS1.2" in output


def test_iksemel(converse, iksemel_bot):
    """It cannot use a certificate with a P-256 key, and its bind request has no `id`."""
    converse(iksemel_bot)


def test_aioxmpp(converse):
    converse(DEBIAN_PYTHON, BOTS / "aioxmpp_bot.py")


def test_xmpppy(converse):
    converse(sys.executable, BOTS / "xmpppy_bot.py")


def test_anyevent_xmpp(converse):
    converse("perl", BOTS / "anyevent_bot.pl")


def test_xmpp4r(converse):
    """Its roster request has no `id`."""
    converse("ruby", BOTS / "xmpp4r_bot.rb")


def test_qxmpp(converse, qxmpp_bot):
    converse(qxmpp_bot)
