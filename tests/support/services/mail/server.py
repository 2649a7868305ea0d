"""A mail server that requires TLS and a login. It writes `ca.pem`, `password` and the Maildir `inbox` to a directory."""

import base64
import secrets
import signal
import ssl
import sys
from pathlib import Path

import trustme
from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult


class Handler(Mailbox):
    has_deferred = False

    async def auth_XOAUTH2(self, server, arguments):
        expected = f"user=chat\1auth=Bearer token-{password}\1\1"
        if base64.b64decode(arguments[1]).decode() == expected:
            return AuthResult(success=True)
        # Gmail sends the reason as a challenge, and its error only after the client's empty response.
        await server.challenge_auth('{"status":"400","schemes":"Bearer","scope":"https://mail.example/"}')
        return AuthResult(success=False, handled=False)

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("unknown@"):
            return "550 No such mailbox"
        if address.startswith("greylisted@") and not self.has_deferred:
            self.has_deferred = True
            return "451 Try again later"
        envelope.rcpt_tos.append(address)
        return "250 OK"


directory, password = Path(sys.argv[2]), secrets.token_hex()
ca, tls = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
ca.issue_cert("127.0.0.1").configure_cert(tls)
ca.cert_pem.write_to_path(directory / "ca.pem")
(directory / "password").write_text(password)
# aiosmtpd counts only STARTTLS as TLS.
encryption = {
    "starttls": {"tls_context": tls, "require_starttls": True},
    "tls": {"ssl_context": tls, "auth_require_tls": False},
}
Controller(
    Handler(directory / "inbox"),
    hostname="127.0.0.1",
    port=int(sys.argv[1]),
    server_hostname="localhost",
    ready_timeout=60,
    enable_SMTPUTF8=False,
    auth_required=True,
    authenticator=lambda *it: AuthResult(success=it[-1] == (b"chat", password.encode()), handled=False),
    **encryption[sys.argv[3]],
).start()
print("listening", flush=True)
signal.pause()
