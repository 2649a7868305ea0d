"""Profanity's OMEMO (the legacy version, on libsignal-protocol-c) against the client library's encrypted example bots.

The bot is a device of Juliet's account. The witness `juliet` is another session of that account, without keys.
"""

import contextlib
import os
import re
from pathlib import Path

import pytest
from deployments import DOMAIN, PASSWORD, ROOM
from harness import until
from program import TIMEOUT_S, running
from terminal import in_terminal
from vesta_process import BINARY

pytestmark = pytest.mark.programs

EXAMPLES = Path(BINARY).parent / "examples"
PRINTED_FINGERPRINT = re.compile(r"([0-9a-f]{8}(?: [0-9a-f]{8}){7})\n")
SHOWN_FINGERPRINT = re.compile(r"'s OMEMO fingerprint: ([0-9a-f-]{71})")


def printed_fingerprint(bot):
    """Waits for the bot's first line, which follows the publication of its keys."""
    until(lambda: "\n" in bot.output() or bot.process.poll() is not None, TIMEOUT_S)
    match = PRINTED_FINGERPRINT.match(bot.output())
    assert match, bot.output()
    return match[1]


class Profanity:
    """Profanity shows nothing when it has fetched a bundle or built a session, so the waits read its debug log."""

    def __init__(self, terminal, log):
        self.terminal = terminal
        self.log = log

    def expect_log(self, text):
        until(lambda: text in self.log.read_text(errors="replace"), TIMEOUT_S)

    def log_in(self, jid):
        self.terminal.expect("Type '/help'")
        self.terminal.enter(f"/connect {jid}")
        self.terminal.expect("Enter password")
        self.terminal.enter(PASSWORD)
        self.terminal.expect("logged in successfully")

    def publish_keys(self):
        # Before it has discovered this feature, Profanity publishes a bundle that only contacts can read.
        self.expect_log("pubsub#publish-options")
        self.terminal.enter("/omemo gen")
        self.expect_log("bundle published successfully")

    def fingerprint_of(self, jid):
        """Returns the fingerprint of the account's only device, with hyphens between the groups."""
        self.expect_log(f"cache identity for {jid}")
        self.terminal.enter(f"/omemo fingerprint {jid}")
        until(lambda: SHOWN_FINGERPRINT.search(self.terminal.screen()), TIMEOUT_S)
        [fingerprint] = SHOWN_FINGERPRINT.findall(self.terminal.screen())
        return fingerprint

    def trust(self, jid):
        self.terminal.enter(f"/omemo trust {jid} {self.fingerprint_of(jid)}")
        self.expect_log(f"create session with {jid}")

    def exchange(self, text):
        """Sends a message in the current window, and waits for an echo with `~`, the mark of an OMEMO message."""
        self.terminal.enter(text)
        echo = re.compile(rf" ~ \S+: You said: {re.escape(text)}")
        until(lambda: echo.search(self.terminal.screen()), TIMEOUT_S)


@pytest.fixture
def start_bot(server, juliet, tmp_path):
    """A function that starts the bot and waits until its keys are published. Every start uses the same store."""
    login = {
        "XMPP_ACCOUNT": juliet.jid,
        "XMPP_PASSWORD": PASSWORD,
        "XMPP_SERVER": f"{DOMAIN}:5222",
        "XMPP_CA": str(server.ca),
    }
    with contextlib.ExitStack() as stack:

        def start(room=None):
            store = tmp_path / "store"
            if room:
                command = [EXAMPLES / "omemo_room_bot", store, room]
            else:
                command = [EXAMPLES / "omemo_bot", juliet.jid, PASSWORD, DOMAIN, 5222, server.ca, store]
            bot = stack.enter_context(running(command, tmp_path, env=os.environ | login))
            printed_fingerprint(bot)
            return bot

        yield start


@pytest.fixture
def profanity(romeo, juliet, home):
    """Logged in as Romeo, with published keys. He has no contacts, so the bot's nodes must be open to everybody."""
    with in_terminal("profanity", "--log", "DEBUG") as terminal:
        profanity = Profanity(terminal, home / ".local/share/profanity/logs/profanity.log")
        profanity.log_in(romeo)
        profanity.publish_keys()
        yield profanity


def test_shows_the_fingerprint_that_the_bot_prints(profanity, start_bot, juliet):
    bot = start_bot()
    profanity.terminal.enter(f"/omemo start {juliet.jid}")
    assert profanity.fingerprint_of(juliet.jid).replace("-", " ") == printed_fingerprint(bot)


def test_chats(profanity, start_bot, juliet):
    start_bot()
    profanity.terminal.enter(f"/omemo start {juliet.jid}")
    profanity.trust(juliet.jid)
    for text in ("She speaks", "O, speak again", "Shall I hear <more> & more?", "Buona notte, Giulietta ♥"):
        profanity.exchange(text)


def test_session_survives_a_killed_bot(profanity, start_bot, juliet):
    bot = start_bot()
    fingerprint = printed_fingerprint(bot)
    profanity.terminal.enter(f"/omemo start {juliet.jid}")
    profanity.trust(juliet.jid)
    profanity.exchange("She speaks")
    profanity.exchange("O, speak again")

    bot.process.kill()
    bot.process.wait()
    assert printed_fingerprint(start_bot()) == fingerprint
    profanity.exchange("Shall I hear more?")
    profanity.exchange("I take thee at thy word")


def test_chats_in_a_private_room(profanity, start_bot, server, romeo, juliet):
    options = ("--members-only", "--real-addresses-for=anyone", "--reserved-nickname-only=false")
    server.ctl("room", "put-group", ROOM, romeo, juliet.jid, *options)
    start_bot(ROOM)
    profanity.terminal.enter(f"/join {ROOM}")
    profanity.terminal.expect("You have joined the room as romeo")
    profanity.terminal.expect("Bot")
    # It fetches the room's features and members silently after joining. A later request is answered later.
    profanity.terminal.enter("/affiliation list member")
    profanity.terminal.expect(juliet.jid)
    profanity.terminal.enter("/omemo start")
    profanity.trust(juliet.jid)
    for text in ("She speaks", "O, speak again", "Shall I hear more?"):
        profanity.exchange(text)
