"""Debian's biboumi as a component, with ngIRCd as the IRC network."""

import socket

import pytest
from deployments import DOMAIN
from harness import background, is_listening, until
from witness import TIMEOUT_S

pytestmark = pytest.mark.programs

GATEWAY = f"irc.{DOMAIN}"
SECRET = "a-plague-on-both-your-houses"
# The default ports of biboumi.
COMPONENT_PORT = 5347
IRC_PORT = 6667
CHANNEL = f"#cell%127.0.0.1@{GATEWAY}"

NGIRCD_CONFIG = """
[Global]
Name = irc.example
Info = Verona
Listen = 127.0.0.1
MotdPhrase = Welcome

[Options]
DNS = no
Ident = no
PAM = no
"""


class IrcUser:
    def __init__(self, connection):
        self.connection = connection
        self.lines = connection.makefile(encoding="utf-8")

    def send(self, line):
        self.connection.sendall(f"{line}\r\n".encode())

    def expect(self, text):
        """Returns the next line that contains the text."""
        for line in self.lines:
            print("IRC:", line, end="")
            if text in line:
                return line.rstrip()
        raise AssertionError(f"ngIRCd closed the connection before it sent {text!r}")


@pytest.fixture
def settings():
    return f"""
        [components]
        listen = ["127.0.0.1:{COMPONENT_PORT}"]

        [[components.external]]
        domain = "{GATEWAY}"
        secret = "{SECRET}"
    """


@pytest.fixture
def ngircd(tmp_path):
    config = tmp_path / "ngircd.conf"
    config.write_text(NGIRCD_CONFIG)
    with background(["ngircd", "--nodaemon", "--config", config]):
        until(lambda: is_listening(IRC_PORT))
        yield


@pytest.fixture
def friar(ngircd):
    """An IRC user in the channel."""
    with socket.create_connection(("127.0.0.1", IRC_PORT), TIMEOUT_S) as connection:
        user = IrcUser(connection)
        user.send("NICK friar")
        user.send("USER friar 0 * :Friar Laurence")
        user.expect(" 001 ")
        user.send("JOIN #cell")
        user.expect(" 366 ")
        yield user


@pytest.fixture
def biboumi(server, tmp_path):
    config = tmp_path / "biboumi.cfg"
    # By default, biboumi runs an ident server on all addresses.
    config.write_text(f"hostname={GATEWAY}\npassword={SECRET}\nidentd_port=0\ndb_name={tmp_path}/biboumi.sqlite\n")

    def is_connected(process):
        assert process.poll() is None, "biboumi has exited"
        return "connected" in server.ctl("federation", "list").split()

    with background(["biboumi", config]) as process:
        until(lambda: is_connected(process))
        yield


def test_chats_in_a_channel_and_in_private(biboumi, friar, juliet):
    juliet.join(CHANNEL, "juliet")
    juliet.expect_presence(f"{CHANNEL}/friar")
    assert friar.expect("JOIN").startswith(":juliet!")

    juliet.send_message(CHANNEL, "Good morrow", "groupchat")
    assert friar.expect("PRIVMSG").endswith("PRIVMSG #cell :Good morrow")
    friar.send("PRIVMSG #cell :Benedicite")
    assert juliet.expect_message(f"{CHANNEL}/friar", "Benedicite").get("type") == "groupchat"

    friar_jid = f"friar%127.0.0.1@{GATEWAY}"
    juliet.send_message(friar_jid, "Give me some counsel")
    assert friar.expect("PRIVMSG").endswith("PRIVMSG friar :Give me some counsel")
    friar.send("PRIVMSG juliet :Take this vial")
    assert juliet.expect_message(friar_jid, "Take this vial").get("type") == "chat"


def test_lost_connection_leaves_the_channel(biboumi, friar, juliet):
    juliet.join(CHANNEL, "juliet")
    friar.expect("JOIN")

    juliet.loop.call_soon_threadsafe(juliet.client.abort)
    assert friar.expect("PART").startswith(":juliet!")
