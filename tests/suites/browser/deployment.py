"""`vesta serve` on free loopback ports."""

import base64
import socket
import ssl

from harness import TARGET, free_port
from vesta_process import Process

PASSWORD = "a rose by any other name"
SECRET = "shared with scripts"
SCREENSHOTS = TARGET / "screenshots"


class Server(Process):
    def __init__(self, directory, settings=""):
        web, console, self.starttls = free_port(), free_port(), free_port()
        self.console = f"http://localhost:{console}"
        self.web = f"http://localhost:{web}"
        (directory / "secret").write_text(SECRET)
        settings = f"""
            clients = {{ starttls = ["127.0.0.1:{self.starttls}"], direct_tls = [] }}
            console.http = "127.0.0.1:{console}"
            console.openfire_secret_file = "{directory / "secret"}"
            web.http = ["127.0.0.1:{web}"]
            web.https = ["127.0.0.1:{free_port()}"]
            web.chat_directory = "{directory / "chat"}"
            {settings}
            """
        super().__init__(directory, settings)

    def add_user(self, account):
        self.ctl("user", "add", account, text=f"{PASSWORD}\n")

    def connect(self, account):
        return Client(self.starttls, account)


class Client:
    """A logged-in XMPP connection that sends and expects raw text."""

    def __init__(self, port, account):
        user, domain = account.split("@")
        header = self.open_tls_stream(port, domain)
        plain = base64.b64encode(f"\0{user}\0{PASSWORD}".encode()).decode()
        self.send(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>", "<success")
        self.send(header, "</stream:features>")
        bind = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>Gajim.pc</resource></bind>"
        self.send(f"<iq type='set' id='bind'>{bind}</iq>", "</iq>")
        self.send("<presence/>", "<presence")

    def open_tls_stream(self, port, domain):
        """Connects, and returns the stream header."""
        header = f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{domain}' version='1.0'>"
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self.send(header, "</stream:features>")
        self.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "<proceed")
        self.socket = ssl._create_unverified_context().wrap_socket(self.socket, server_hostname=domain)
        self.send(header, "</stream:features>")
        return header

    def send(self, text, expected=""):
        self.socket.sendall(text.encode())
        received = b""
        while expected.encode() not in received:
            more = self.socket.recv(65536)
            if not more:
                raise ConnectionError(received.decode())
            received += more
        return received.decode(errors="replace")
