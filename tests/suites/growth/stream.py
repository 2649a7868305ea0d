"""A minimal client. Unlike slixmpp, it is cheap enough for thousands of sessions, and its caller controls resumption."""

import socket
import xml.etree.ElementTree as ET
from base64 import b64encode
from itertools import count

from rows import GUEST_HOST, HOST, PASSWORD

from xmpp import MUC, UNVERIFIED

SM = "urn:xmpp:sm:3"
STANZAS = {f"{{jabber:client}}{it}" for it in ("iq", "message", "presence")}
TIMEOUT_SECONDS = 120


def name_of(element):
    return element.tag.rpartition("}")[2]


class Stream:
    """Authenticates as an account, or without one as a guest."""

    def __init__(self, deployment, account=None):
        self.deployment = deployment
        self.account = account
        self.domain = account.partition("@")[2] if account else GUEST_HOST
        self.ids = count()
        self.handled = 0
        self.resumption_id = None
        self.connect()

    def connect(self):
        host, port = self.deployment.clients.split(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.open()
        self.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>")
        self.expect("proceed")
        self.socket = UNVERIFIED.wrap_socket(self.socket, server_hostname=self.domain)
        self.open()
        if self.account:
            credentials = b64encode(f"\0{self.account.partition('@')[0]}\0{PASSWORD}".encode()).decode()
            self.send(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{credentials}</auth>")
        else:
            self.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>")
        self.expect("success")
        self.open()

    def open(self):
        self.parser = ET.XMLPullParser(["start", "end"])
        self.depth = 0
        namespaces = "xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'"
        self.send(f"<stream:stream {namespaces} to='{self.domain}' version='1.0'>")
        self.expect("features")

    def send(self, text):
        self.socket.sendall(text.encode())

    def read(self):
        """The next child of the stream's root, or the root at its end."""
        while True:
            for event, element in self.parser.read_events():
                self.depth += 1 if event == "start" else -1
                if event == "end" and self.depth <= 1:
                    return element
            data = self.socket.recv(65536)
            assert data, f"the server has closed the connection of {self.account}"
            self.parser.feed(data)

    def wait_for(self, is_wanted):
        while True:
            element = self.read()
            self.handled += element.tag in STANZAS
            if is_wanted(element):
                return element
            assert name_of(element) not in ("error", "failed", "failure"), ET.tostring(element)
            if name_of(element) == "r":
                self.acknowledge()

    def expect(self, name):
        return self.wait_for(lambda it: name_of(it) == name)

    def acknowledge(self):
        self.send(f"<a xmlns='{SM}' h='{self.handled}'/>")

    def iq(self, payload, to=None, kind="set"):
        request = f"request{next(self.ids)}"
        recipient = f"to='{to}'" if to else ""
        self.send(f"<iq type='{kind}' id='{request}' {recipient}>{payload}</iq>")
        answer = self.wait_for(lambda it: it.get("id") == request)
        assert answer.get("type") == "result", (payload, ET.tostring(answer))
        return answer

    def ping(self):
        self.iq("<ping xmlns='urn:xmpp:ping'/>", self.domain, "get")

    def bind(self, resource):
        """Starts a session that is available and can be resumed."""
        answer = self.iq(f"<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{resource}</resource></bind>")
        self.jid = answer.findtext(".//{*}jid")
        self.send(f"<enable xmlns='{SM}' resume='true'/>")
        self.resumption_id = self.expect("enabled").get("id")
        self.handled = 0
        self.send("<presence/>")
        self.iq("<query xmlns='jabber:iq:roster'/>", kind="get")
        return self

    def say(self, to, kind="chat"):
        self.send(f"<message to='{to}' type='{kind}' id='{next(self.ids)}'><body>hello</body></message>")

    def join(self, room, nick):
        self.send(f"<presence to='{room}/{nick}'><x xmlns='{MUC}'/></presence>")
        self.wait_for(lambda it: it.get("from", "").startswith(room) and it.find("{*}subject") is not None)

    def enable_push(self, app_server=f"user0@{HOST}/push"):
        """Lets the session hibernate after its connection is lost."""
        self.iq(f"<enable xmlns='urn:xmpp:push:0' jid='{app_server}' node='{self.jid}'/>")

    def drop(self):
        """Loses the connection."""
        self.socket.close()

    def resume(self):
        self.connect()
        self.send(f"<resume xmlns='{SM}' previd='{self.resumption_id}' h='{self.handled}'/>")
        self.expect("resumed")
        self.ping()

    def log_out(self):
        self.ping()
        self.acknowledge()
        self.send("</stream:stream>")
        while self.socket.recv(65536):
            pass
        self.socket.close()
