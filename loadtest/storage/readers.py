"""Clients that read the archive. Each query returns its number of messages."""

import json
import re
import socket
import ssl
import sys
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

from harness import Server

PAGE_SIZE = 50
STREAM = (
    "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='localhost' version='1.0'>"
)


class Owner:
    """An account that queries its own archive (XEP-0313)."""

    def __init__(self, server: Server, number: int) -> None:
        host, port = server.facts["starttls"].split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.exchange(STREAM, "</stream:features>")
        self.exchange("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "<proceed[^>]*>")
        context = ssl.create_default_context(cafile=server.data.parent / "clients.pem")
        self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        self.exchange(STREAM, "</stream:features>")
        secret = b64encode(f"\0load{number}\0loadtest".encode()).decode()
        self.exchange(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{secret}</auth>", "<success")
        self.exchange(STREAM, "</stream:features>")
        self.exchange("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</bind></iq>")

    def exchange(self, request: str, end: str) -> str:
        self.socket.sendall(request.encode())
        response = ""
        while not re.search(end, response):
            received = self.socket.recv(1 << 16).decode()
            response += received
            if not received or "<error" in response or "<failure" in response:
                sys.exit(f"{request} failed: {response}")
        return response

    def last_page(self, filters: dict[str, str]) -> int:
        fields = {"FORM_TYPE": "urn:xmpp:mam:2"} | filters
        form = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items())
        request = (
            f"<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>{form}</x>"
            f"<set xmlns='http://jabber.org/protocol/rsm'><max>{PAGE_SIZE}</max><before/></set></query></iq>"
        )
        return self.exchange(request, "<fin .*</iq>").count("<forwarded")

    def search(self, text: str) -> int:
        return self.last_page({"{urn:xmpp:fulltext:0}fulltext": text})

    def close(self) -> None:
        self.socket.close()


class Administrator:
    """Searches the whole domain through the REST API, which also writes an audit entry."""

    def __init__(self, server: Server) -> None:
        token = json.loads(server.ctl("token", "create", "benchmark", "administrator"))["token"]
        self.headers = {"Authorization": f"Bearer {token}"}
        self.address = urlsplit(server.facts["console"]).netloc

    def search(self, text: str) -> int:
        with closing(HTTPConnection(self.address)) as connection:
            path = f"/api/v1/archive?domain=localhost&reason=benchmark&limit={PAGE_SIZE}&text={text}"
            connection.request("GET", path, headers=self.headers)
            page = json.load(connection.getresponse())
        if "items" not in page:
            sys.exit(f"The search for {text} failed: {page}")
        return len(page["items"])
