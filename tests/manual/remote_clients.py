"""Small XMPP clients in an `Internet`. curl, wsdump and openssl carry their streams, and verify the certificates."""

import base64
import re
import select
import subprocess
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Sequence
from xml.sax.saxutils import unescape

from harness import install
from internet import TIMEOUT_SECONDS, Internet
from terminal import PASSWORD


class Client(ABC):
    def __init__(self, account: str) -> None:
        self.user, self.domain = account.split("@")
        self.resource = uuid.uuid4().hex
        self.jid = f"{account}/{self.resource}"
        self.received = ""

    @abstractmethod
    def open_stream(self) -> None: ...

    @abstractmethod
    def send(self, xml: str) -> None: ...

    @abstractmethod
    def read(self) -> str:
        """Waits for more of the stream."""

    def expect(self, pattern: str) -> re.Match[str]:
        """Skips the stream up to the end of the pattern. Attributes are in single quotes."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (match := re.search(pattern, self.received.replace('"', "'"), re.DOTALL)):
            assert time.monotonic() < deadline, f"{self.jid} has not received {pattern}, but {self.received}"
            self.received += self.read()
        self.received = self.received[match.end() :]
        return match

    def log_in(self) -> None:
        self.open_stream()
        self.expect("PLAIN")
        credentials = base64.b64encode(f"\0{self.user}\0{PASSWORD}".encode()).decode()
        self.send(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{credentials}</auth>")
        self.expect("<success")
        self.open_stream()
        self.expect("xmpp-bind")
        self.request(
            "set", f"<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{self.resource}</resource></bind>"
        )

    def request(self, kind: str, payload: str, to: str = "") -> str:
        """Returns the content of the result."""
        identifier, recipient = uuid.uuid4().hex, f" to='{to}'" if to else ""
        self.send(f"<iq xmlns='jabber:client' type='{kind}' id='{identifier}'{recipient}>{payload}</iq>")
        start_tag = self.expect(f"<iq[^>]*{identifier}[^>]*>")[0]
        content = "" if start_tag.endswith("/>") else self.expect("(.*?)</iq>")[1]
        assert "type='result'" in start_tag, content
        return content

    def assert_reaches(self, recipient: Client) -> None:
        text = uuid.uuid4().hex
        self.send(f"<message xmlns='jabber:client' type='chat' to='{recipient.jid}'><body>{text}</body></message>")
        recipient.expect(f"<body>{text}</body>")

    def upload_slot(self, size: int) -> tuple[str, str]:
        """The URLs for the upload and the download."""
        request = f"<request xmlns='urn:xmpp:http:upload:0' filename='a file' size='{size}'/>"
        put, get = re.findall("url='(.*?)'", self.request("get", request, f"upload.{self.domain}"))
        return unescape(put), unescape(get)


class PipedClient(Client):
    def __init__(self, internet: Internet, account: str, command: Sequence[str]) -> None:
        super().__init__(account)
        self.process = internet.spawn(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.log_in()

    def send(self, xml: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{xml}\n".encode())

    def read(self) -> str:
        assert self.process.stdout
        assert select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0], f"{self.jid} has {self.received}"
        data = self.process.stdout.read(65536)
        assert data, f"the connection of {self.jid} has closed after {self.received}"
        return data.decode()


class TcpClient(PipedClient):
    def __init__(self, internet: Internet, account: str, is_direct_tls: bool = False) -> None:
        domain = account.split("@")[1]
        transport = [f"{domain}:5223"] if is_direct_tls else ["-starttls", "xmpp", f"{domain}:5222"]
        verification = ["-verify_return_error", "-verify_quiet", "-verify_hostname", domain]
        super().__init__(internet, account, ["openssl", "s_client", "-quiet", *verification, *transport])

    def open_stream(self) -> None:
        namespaces = "xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'"
        self.send(f"<stream:stream {namespaces} to='{self.domain}' version='1.0'>")


class WebSocketClient(PipedClient):
    def __init__(self, internet: Internet, account: str, host: str, header: str = "Accept: */*") -> None:
        install("python3-websocket")
        options = ["--raw", "--origin", f"https://{host}", "--headers", header, "--subprotocols", "xmpp"]
        super().__init__(internet, account, ["wsdump", f"wss://{host}/ws", *options])

    def open_stream(self) -> None:
        self.send(f"<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{self.domain}' version='1.0'/>")


class BoshClient(Client):
    """Has one request open at a time."""

    def __init__(self, internet: Internet, account: str, host: str, header: str = "Accept: */*") -> None:
        super().__init__(account)
        self.internet = internet
        self.options = [f"https://{host}/http-bind", "--header", f"Origin: https://{host}", "--header", header]
        self.request_id = 0
        self.session = ""
        self.log_in()

    def post(self, attributes: str = "", content: str = "") -> str:
        self.request_id += 1
        namespaces = "xmlns='http://jabber.org/protocol/httpbind' xmlns:xmpp='urn:xmpp:xbosh'"
        body = f"<body {namespaces} rid='{self.request_id}' {self.session} {attributes}>{content}</body>"
        response = self.internet.curl(*self.options, "--data-binary", "@-", stdin=body)
        assert "terminate" not in response, response
        return response

    def open_stream(self) -> None:
        if self.session:
            self.received += self.post(f"to='{self.domain}' xmpp:restart='true'")
        else:
            self.received += self.post(f"to='{self.domain}' hold='1' wait='60' ver='1.11' xmpp:version='1.0'")
            self.session = self.expect("sid='.*?'")[0]

    def send(self, xml: str) -> None:
        # Without a stanza to answer, the server would hold the request.
        ping = "<iq xmlns='jabber:client' type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>"
        self.received += self.post(content=xml + ping if xml.startswith("<message") else xml)

    def read(self) -> str:
        return self.post()
