"""One OMEMO device that a test controls through standard input and output.

    omemo_peer.py PORT JID PASSWORD legacy|2

The server is on 127.0.0.1, and its certificates are not verified. Each input line is a JSON object with a `command`,
and each output line is one with an `event`. The peer exits at the end of its input.

    command                              event
    (at the start)                       ready(device_id, fingerprint)
    join(room, nick)                     joined
    encrypt(to, readers, type, body)     encrypted(index): the stanza is kept, not sent
    send(index)                          sent: a test can omit, repeat and reorder this command
    (a message with a payload arrives)   message(from, body), or held(index) after `hold`
    hold                                 holding
    decrypt(index)                       message(from, body)
    upload(text)                         uploaded(link): an aesgcm: link (XEP-0454)
    download(link)                       downloaded(text)

A command or a decryption that fails prints error(reason).
"""

import asyncio
import contextlib
import copy
import json
import logging
import sys

import omemo
import slixmpp
from omemo_device import VERSIONS, Device
from omemo_media import download, unverified_tls, upload

TIMEOUT_S = 60
PLUGINS = ("xep_0004", "xep_0030", "xep_0045", "xep_0060")

log = logging.getLogger("omemo_peer")


def emit(event, fields=None):
    print(json.dumps({"event": event} | (fields or {})), flush=True)


@contextlib.contextmanager
def reporting_errors():
    try:
        yield
    except Exception as error:
        log.exception("reporting an error")
        emit("error", {"reason": f"{type(error).__name__}: {error}"})


class Peer:
    def __init__(self, client, device):
        self.client = client
        self.device = device
        self.outgoing = []
        self.held = []
        self.is_holding = False
        # python-omemo's sessions are not safe for concurrent use.
        self.lock = asyncio.Lock()

    async def execute(self, request):
        match request:
            case {"command": "join", "room": room, "nick": nick}:
                muc = self.client.plugin["xep_0045"]
                await muc.join_muc_wait(slixmpp.JID(room), nick, maxstanzas=0, timeout=TIMEOUT_S)
                emit("joined")
            case {"command": "encrypt", "to": to, "readers": readers, "type": kind, "body": body}:
                self.outgoing.append(await self.device.encrypt(body, to, kind, readers))
                emit("encrypted", {"index": len(self.outgoing) - 1})
            case {"command": "send", "index": index}:
                stanza = copy.copy(self.outgoing[index])
                stanza["id"] = self.client.new_id()
                stanza.send()
                emit("sent")
            case {"command": "hold"}:
                self.is_holding = True
                emit("holding")
            case {"command": "decrypt", "index": index}:
                await self.decrypt(*self.held[index])
            case {"command": "upload", "text": text}:
                emit("uploaded", {"link": await upload(self.client, text)})
            case {"command": "download", "link": link}:
                emit("downloaded", {"text": await download(link)})
            case _:
                raise ValueError(f"unknown command or missing field: {request}")

    async def receive(self, stanza):
        if stanza["type"] == "error":
            log.warning("a message has bounced: %s", stanza)
            return
        sender = stanza["from"].bare
        if stanza["type"] == "groupchat":
            muc = self.client.plugin["xep_0045"]
            nick = stanza["from"].resource
            real_jid = muc.get_jid_property(slixmpp.JID(sender), nick, "jid")
            if real_jid is None:
                raise ValueError(f"the real JID of {stanza['from']} is unknown")
            if slixmpp.JID(real_jid) == self.client.boundjid:
                return
            sender = slixmpp.JID(real_jid).bare

        if stanza.xml.find("{*}encrypted/{*}payload") is None:
            # An empty message is addressed to the account, and may be for another of its devices.
            with contextlib.suppress(omemo.MessageNotForUs):
                await self.device.decrypt(stanza, sender)
        elif self.is_holding:
            self.held.append((stanza, sender))
            emit("held", {"index": len(self.held) - 1})
        else:
            await self.decrypt(stanza, sender)

    async def decrypt(self, stanza, sender):
        body = await self.device.decrypt(stanza, sender)
        emit("message", {"from": sender, "body": body})

    async def read_messages(self, inbox):
        while True:
            stanza = await inbox.get()
            async with self.lock:
                with reporting_errors():
                    await self.receive(stanza)

    async def read_commands(self):
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            async with self.lock:
                with reporting_errors():
                    await self.execute(json.loads(line))


async def main(port, jid, password, version_name):
    version = VERSIONS[version_name]
    client = slixmpp.ClientXMPP(jid, password, ssl_context=unverified_tls())
    client.enable_direct_tls = False
    for plugin in PLUGINS:
        client.register_plugin(plugin)
    inbox = asyncio.Queue()
    is_encrypted = slixmpp.MatchXPath(f"{{jabber:client}}message/{{{version.namespace}}}encrypted")
    client.register_handler(slixmpp.Callback("OMEMO", is_encrypted, inbox.put_nowait))
    client.connect("127.0.0.1", int(port))
    await client.wait_until("session_start", TIMEOUT_S)

    device = await Device.create(client, version)
    client.send_presence()
    # The server answers after it has processed the presence.
    await client.get_roster()
    device_id, fingerprint = await device.identity()
    emit("ready", {"device_id": device_id, "fingerprint": fingerprint})

    peer = Peer(client, device)
    messages = asyncio.create_task(peer.read_messages(inbox))
    await peer.read_commands()
    messages.cancel()
    await client.disconnect()


logging.basicConfig(level=logging.WARNING)
asyncio.run(main(*sys.argv[1:]))
