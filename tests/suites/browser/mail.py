"""Runs a mail server on loopback, and reads its inbox."""

import contextlib
import email
import email.policy
import re
import subprocess
import time

from harness import background, free_port


@contextlib.contextmanager
def mail_server(directory, security="starttls"):
    """Yields the table [smtp] for a server in the same directory."""
    port = free_port()
    command = ["tests/support/services/mail/serve", str(port), directory, security]
    with background(command, stdout=subprocess.PIPE, text=True) as process:
        assert any("listening" in line for line in process.stdout)
        yield f"""
            [smtp]
            host = "127.0.0.1"
            port = {port}
            security = "{security}"
            from = "Verona Chat <chat@example.com>"
            username = "chat"
            password_file = "{directory}/password"
            ca = "{directory}/ca.pem"
        """


def emails(server, user, at_least=1, domain="example.com"):
    """Oldest first."""
    deadline = time.monotonic() + 60
    while True:
        files = sorted(server.data.parent.glob("inbox/new/*"), key=lambda it: it.stat().st_mtime_ns)
        messages = [email.message_from_bytes(it.read_bytes(), policy=email.policy.default) for it in files]
        if len(found := [it for it in messages if it["To"] == f"{user}@{domain}"]) >= at_least:
            return found
        assert time.monotonic() < deadline
        time.sleep(0.1)


def link_in(message):
    return re.search(r"http\S+", message.get_content())[0]
