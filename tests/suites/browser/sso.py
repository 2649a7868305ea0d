"""What the tests of single sign-on share: the manual's recipes, and logins with a token."""

import base64
import textwrap
from pathlib import Path
from xml.etree import ElementTree

from deployment import Client, Server


def recipe(text, replacements):
    """The first code block of the recipes that contains `text`."""
    blocks = Path("docs/operators/accounts/sso-providers.md").read_text().split("```")[1::2]
    block = textwrap.dedent(next(it for it in blocks if text in it).split("\n", 1)[1])
    for example, actual in replacements.items():
        block = block.replace(example, str(actual))
    return block


class SsoServer(Server):
    """Follows the recipe that names the issuer `example`."""

    def __init__(self, directory, example, issuer):
        self.secret = directory / "oidc-secret"
        self.secret.write_text("secret\n")
        settings = recipe(example, {example: issuer, "/etc/vesta/oidc-secret": self.secret, "example.com": "localhost"})
        super().__init__(directory, f'limits.exempt = ["127.0.0.0/8"]\n{settings}')

    def set(self, key, value):
        self.ctl("setting", "set", f"authentication.oidc.{key}", value)

    def diagnose(self, token):
        return self.ctl("oidc", "test", "localhost", "--token", text=token, succeeds=None)

    def log_in(self, token):
        """Returns "success", or the SASL error condition."""
        return TokenLogin(self.starttls, token).outcome

    def assert_refuses(self, token, cause):
        assert self.log_in(token) == "not-authorized", cause
        assert cause in self.diagnose(token)


class TokenLogin(Client):
    """One OAUTHBEARER exchange."""

    def __init__(self, port, token):
        self.open_tls_stream(port, "localhost")
        namespace = "xmlns='urn:ietf:params:xml:ns:xmpp-sasl'"
        message = base64.b64encode(f"n,,\1auth=Bearer {token}\1\1".encode()).decode()
        with self.socket:
            answer = self.send(f"<auth {namespace} mechanism='OAUTHBEARER'>{message}</auth>", ">")
            if answer.startswith("<challenge"):
                self.challenge = base64.b64decode(ElementTree.fromstring(answer).text).decode()
                answer = self.send(f"<response {namespace}>AQ==</response>", "</failure>")
        element = ElementTree.fromstring(answer)
        self.outcome = next(iter(element), element).tag.split("}")[1]
