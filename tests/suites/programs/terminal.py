"""Runs a full-screen program in tmux."""

import contextlib
import tempfile

from harness import run, until
from program import TIMEOUT_S


class Terminal:
    def __init__(self, socket):
        self.socket = socket

    def tmux(self, *arguments):
        return run("tmux", "-u", "-f", "/dev/null", "-S", self.socket, *arguments)

    def screen(self):
        return self.tmux("capture-pane", "-p")

    def shows(self, text):
        return text in self.screen()

    def expect(self, text):
        until(lambda: self.shows(text), TIMEOUT_S)

    def enter(self, line):
        self.tmux("send-keys", "-l", line)
        self.tmux("send-keys", "Enter")


@contextlib.contextmanager
def in_terminal(*command):
    """Runs a program until the block ends. Then prints the screen, which pytest shows if the test has failed."""
    with tempfile.TemporaryDirectory() as directory:
        terminal = Terminal(f"{directory}/socket")
        terminal.tmux("new-session", "-d", "-x", "200", "-y", "60", "-e", "LC_ALL=C.UTF-8", *command)
        try:
            yield terminal
        finally:
            print(terminal.screen())
            terminal.tmux("kill-server")
