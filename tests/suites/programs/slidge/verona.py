"""A Slidge gateway to Verona, a chat network that a test plays. Slidge does all of the XMPP.

The gateway reads the network's events from standard input, and writes the user's actions to standard output, one JSON object
per line. It serves one user, whose only contact is Romeo. Both are in the group `garden`.
"""

import asyncio
import base64
import io
import json
import os
import sys

from PIL import Image
from slidge import BaseGateway, BaseSession
from slidge.command.register import AltRegistrationFlow, RegistrationType
from slidge.contact import LegacyContact, LegacyRoster
from slidge.group import LegacyBookmarks, LegacyMUC, LegacyParticipant
from slidge.util.types import Avatar, LegacyAttachment, MucType
from slixmpp.exceptions import XMPPError

CONTACT = "romeo"
GROUP = "garden"


def report(action, **details):
    print(json.dumps({"action": action, **details}), flush=True)


def portrait():
    png = io.BytesIO()
    Image.new("RGB", (32, 32), "red").save(png, "PNG")
    return Avatar(data=png.getvalue())


class Recipient:
    async def on_message(self, message):
        if not message.attachments:
            report("message", to=self.legacy_id, text=message.body)
        for attachment in message.attachments:
            async with attachment.get() as response:
                content = await response.read()
            report("file", to=self.legacy_id, content=content.decode())

    async def on_displayed(self, legacy_msg_id, thread):
        report("read", chat=self.legacy_id, id=legacy_msg_id)


class Contact(Recipient, LegacyContact):
    async def update_info(self):
        if self.legacy_id != CONTACT:
            raise XMPPError("item-not-found")
        self.name = "Romeo"
        self.is_friend = True
        self.set_vcard(full_name="Romeo Montague")
        await self.set_avatar(portrait())
        self.online(status="Under the balcony")

    async def on_message(self, message):
        await super().on_message(message)
        # The network's id of the message, by which a test refers to it.
        return message.body


class Roster(LegacyRoster[Contact]):
    async def fill(self):
        yield await self.by_legacy_id(CONTACT)


class Group(Recipient, LegacyMUC[LegacyParticipant]):
    async def update_info(self):
        if self.legacy_id != GROUP:
            raise XMPPError("item-not-found")
        self.name = "The garden"
        self.type = MucType.GROUP

    async def backfill(self, after=None, before=None):
        """Verona keeps no history."""

    async def fill_participants(self):
        yield await self.get_participant_by_legacy_id(CONTACT)


class Bookmarks(LegacyBookmarks[Group]):
    async def fill(self):
        group = await self.by_legacy_id(GROUP)
        await group.add_to_bookmarks()


class Session(BaseSession[Roster, Bookmarks]):
    async def login(self):
        self.xmpp.user_session = self
        return f"Connected in process {os.getpid()}"

    async def logout(self):
        """There is no connection to close."""

    async def on_presence(self, resource, show, status, resources, merged_resource):
        report("presence", status=status)

    async def on_avatar(self, bytes_, hash_, type_, width, height):
        if bytes_:
            report("avatar", content=base64.b64encode(bytes_).decode())

    async def handle(self, event):
        contact = await self.contacts.by_legacy_id(CONTACT)
        group = await self.bookmarks.by_legacy_id(GROUP)
        match event["event"]:
            case "message":
                contact.send_text(event["text"], event.get("id"))
            case "own message":
                contact.send_text(event["text"], carbon=True)
            case "file":
                attachment = LegacyAttachment(name=event["name"], data=event["content"].encode())
                await contact.send_file(attachment)
            case "read":
                contact.displayed(event["id"])
            case "group message":
                participant = await group.get_participant_by_contact(contact)
                participant.send_text(event["text"], event.get("id"))
            case "own group read":
                participant = await group.get_user_participant()
                participant.displayed(event["id"])
            case "group left":
                await group.remove_from_bookmarks()
                await self.bookmarks.remove(group)
            case unknown:
                raise ValueError(f"unknown event: {unknown}")


class Gateway(BaseGateway[Session]):
    COMPONENT_NAME = "Verona"
    COMPONENT_TYPE = "verona"
    GROUPS = True
    ALTERNATIVE_REGISTRATION_FLOWS = (AltRegistrationFlow(RegistrationType.QRCODE, "Scan a code", "Use your phone."),)

    def __init__(self):
        super().__init__()
        self.user_session = None
        self.listener = self.create_task(self.listen(), name="events of Verona")

    async def validate(self, user_jid, registration_form):
        """Verona accepts any password."""

    async def get_qr_text(self, user):
        return f"verona:link/{user.jid.bare}"

    async def listen(self):
        lines = asyncio.StreamReader()
        await self.loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
        async for line in lines:
            event = json.loads(line)
            if event["event"] == "code scanned":
                await self.confirm_qr(event["user"])
            else:
                await self.user_session.handle(event)
