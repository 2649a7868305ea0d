"""What a modern messenger does, through slixmpp's plugins: PEP, avatars, bookmarks, pubsub, push and OMEMO.

    messenger.py PORT_OF_ROMEO PORT_OF_JULIET DOMAIN PASSWORD CERTIFICATE
"""

import asyncio
import hashlib
import sys

from converse import PATIENCE, Client
from omemo.storage import Just, Nothing, Storage
from slixmpp import JID
from slixmpp.plugins import register_plugin
from slixmpp.plugins.xep_0402.stanza import Conference
from slixmpp.xmlstream import ET
from slixmpp.xmlstream.handler import Callback
from slixmpp.xmlstream.matcher import StanzaPath
from slixmpp_omemo import XEP_0384

PLUGINS = ("0048", "0049", "0054", "0060", "0084", "0115", "0163", "0172", "0402", "0384")
IMAGE = bytes(range(256)) * 40


class Memory(Storage):
    def __init__(self):
        super().__init__()
        self.values = {}

    async def _load(self, key):
        return Just(self.values[key]) if key in self.values else Nothing()

    async def _store(self, key, value):
        self.values[key] = value

    async def _delete(self, key):
        self.values.pop(key, None)


class Omemo(XEP_0384):
    """Trusts every device blindly, and keeps its keys in memory."""

    _btbv_enabled = True

    def plugin_init(self):
        self.memory = Memory()
        super().plugin_init()

    @property
    def storage(self):
        return self.memory

    async def _prompt_manual_trust(self, manually_trusted, identifier):
        raise AssertionError("no device needs a decision")


class Messenger(Client):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        for number in PLUGINS:
            self.register_plugin(f"xep_{number}")
        self.has_keys, self.messages = asyncio.Event(), asyncio.Queue()
        self.add_event_handler("omemo_initialized", lambda _: self.has_keys.set())
        self.add_event_handler("message", self.messages.put_nowait)
        self.add_event_handler("pubsub_publish", lambda it: self.see("item", it["from"].bare, *describe(it)))

    async def start(self, event):
        await self.plugin["xep_0115"].update_caps(broadcast=False)
        await super().start(event)


def describe(message):
    items = message["pubsub_event"]["items"]
    return items["node"], items["item"]["id"]


async def personal_events(romeo, juliet):
    await juliet.plugin["xep_0172"].publish_nick("Jules")
    romeo.send_presence_subscription(pto=juliet.boundjid.bare, ptype="subscribe")
    while (await romeo.seen.get())[:3] != ("item", juliet.boundjid.bare, "http://jabber.org/protocol/nick"):
        pass
    digest = hashlib.sha1(IMAGE).hexdigest()
    await juliet.plugin["xep_0084"].publish_avatar(IMAGE)
    await juliet.plugin["xep_0084"].publish_avatar_metadata({"id": digest, "type": "image/png", "bytes": len(IMAGE)})
    await romeo.wait_for("item", juliet.boundjid.bare, "urn:xmpp:avatar:metadata", digest)
    card = await romeo.plugin["xep_0054"].get_vcard(JID(juliet.boundjid.bare))
    assert card["vcard_temp"]["PHOTO"]["BINVAL"] == IMAGE


async def bookmarks(juliet):
    conference = Conference()
    conference["name"] = "The ball"
    await juliet.plugin["xep_0060"].publish(None, "urn:xmpp:bookmarks:1", "ball@rooms.example", conference)
    for method in ("xep_0049", "xep_0223"):
        old = await juliet.plugin["xep_0048"].get_bookmarks(method=method)
        assert 'jid="ball@rooms.example"' in str(old), old


async def service(romeo, juliet, domain):
    address, pubsub = f"pubsub.{domain}", juliet.plugin["xep_0060"]
    await pubsub.create_node(address, "news")
    await romeo.plugin["xep_0060"].subscribe(address, "news")
    await pubsub.publish(address, "news", "1", ET.fromstring("<entry xmlns='urn:example'>Peace</entry>"))
    await romeo.wait_for("item", address, "news", "1")
    items = await romeo.plugin["xep_0060"].get_items(address, "news")
    assert [it["payload"].text for it in items["pubsub"]["items"]] == ["Peace"]
    await pubsub.delete_node(address, "news")


async def encrypt(sender, recipient, text):
    to = JID(recipient.boundjid.bare)
    await sender.plugin["xep_0384"].refresh_device_lists({to}, force_download=True)
    encrypted, errors = await sender.plugin["xep_0384"].encrypt_message(sender.make_message(to, text, mtype="chat"), to)
    assert not errors, errors
    assert text not in str(encrypted)
    encrypted.send()
    while True:
        message = await recipient.messages.get()
        if recipient.plugin["xep_0384"].is_encrypted(message):
            plain, _ = await recipient.plugin["xep_0384"].decrypt_message(message)
            if plain["body"] == text:
                return


async def push(romeo, juliet):
    """Romeo's client is also the app server."""
    requests = asyncio.Queue()
    romeo.register_handler(Callback("push", StanzaPath("iq@type=set/pubsub/publish"), requests.put_nowait))
    enable = ET.Element("{urn:xmpp:push:0}enable", jid=romeo.boundjid.full, node="device")
    await juliet.make_iq_set(enable).send()
    await juliet.disconnect()
    await romeo.wait_for("unavailable", juliet.boundjid.full)
    romeo.send_message(juliet.boundjid.bare, "Awake?", mtype="chat")
    request = await requests.get()
    assert request["pubsub"]["publish"]["node"] == "device" and "Awake" not in str(request), request


async def play(ports, domain, *credentials):
    register_plugin(Omemo)
    romeo, juliet = (Messenger(f"{name}@{domain}/phone", *credentials) for name in ("romeo", "juliet"))
    for client, port in zip((romeo, juliet), ports, strict=True):
        client.connect("127.0.0.1", int(port))
        await asyncio.gather(client.ready.wait(), client.has_keys.wait())
    # Before they are contacts, which needs the keys' nodes to be open.
    await encrypt(romeo, juliet, "With love's light wings")
    await encrypt(juliet, romeo, "If they do see thee")
    await personal_events(romeo, juliet)
    await bookmarks(juliet)
    await service(romeo, juliet, domain)
    await push(romeo, juliet)
    await romeo.disconnect()


asyncio.run(asyncio.wait_for(play(sys.argv[1:3], *sys.argv[3:]), PATIENCE))
