"""A minimal resumable session of a generated account, without TLS. It is cheap enough to hold by the ten thousand."""

import asyncio
import hashlib
import hmac
import re
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator
from secrets import token_hex
from typing import Self

from rows import HOST, SALTED_PASSWORD, user

HEADER = f"<stream:stream to='{HOST}' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>"
SASL = "urn:ietf:params:xml:ns:xmpp-sasl"
STREAM_MANAGEMENT = "urn:xmpp:sm:3"
CLIENT_KEY = hmac.digest(SALTED_PASSWORD, b"Client Key", "sha256")
STANZA_START = re.compile(r"<(?:message|presence|iq)[ >/]")


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


class Session:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    @classmethod
    async def log_in(cls, server: str, number: int, status: str = "") -> Self:
        host, port = server.split(":")
        # Many source addresses keep the ephemeral ports from running out.
        source = (f"127.1.0.{number % 64 + 1}", 0)
        session = cls(*await asyncio.open_connection(host, int(port), local_addr=source))
        await session.exchange(HEADER, "</stream:features>")
        await session.authenticate(user(number).partition("@")[0])
        await session.exchange(HEADER, "</stream:features>")
        await session.exchange("<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</iq>")
        await session.exchange(f"<enable xmlns='{STREAM_MANAGEMENT}' resume='true'/>", "/>")
        session.send(f"<presence><status>{status}</status></presence>")
        return session

    async def authenticate(self, name: str) -> None:
        first = f"n={name},r={token_hex(8)}"
        request = f"<auth xmlns='{SASL}' mechanism='SCRAM-SHA-256'>{encode(f'n,,{first}')}</auth>"
        reply = await self.exchange(request, "</challenge>")
        challenge = b64decode(reply.partition(">")[2].partition("<")[0]).decode()
        final = f"c=biws,{challenge.partition(',')[0]}"
        signature = hmac.digest(hashlib.sha256(CLIENT_KEY).digest(), f"{first},{challenge},{final}".encode(), "sha256")
        proof = b64encode(bytes(a ^ b for a, b in zip(CLIENT_KEY, signature, strict=True))).decode()
        await self.exchange(f"<response xmlns='{SASL}'>{encode(f'{final},p={proof}')}</response>", "</success>")

    async def exchange(self, request: str, end: str) -> str:
        self.send(request)
        async with asyncio.timeout(120):
            return (await self.reader.readuntil(end.encode())).decode()

    def send(self, text: str) -> None:
        self.writer.write(text.encode())

    async def incoming(self) -> AsyncIterator[str]:
        """Yields what the server sends, and acknowledges it. Small stanzas on loopback arrive whole."""
        stanza_count = 0
        while text := (await self.reader.read(1 << 20)).decode():
            stanza_count += len(STANZA_START.findall(text))
            if "<r " in text:
                self.send(f"<a xmlns='{STREAM_MANAGEMENT}' h='{stanza_count}'/>")
            yield text

    def close(self) -> None:
        self.send("</stream:stream>")
        self.writer.close()
