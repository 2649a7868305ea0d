"""An OMEMO device (XEP-0384) for one version of the protocol: python-omemo, connected to a slixmpp client.

slixmpp-omemo cannot decrypt the content of version 2, so this module has its own PEP requests and XEP-0420 envelope.
"""

import secrets
import xml.etree.ElementTree as ET

import oldmemo
import oldmemo.etree
import omemo
import twomemo
import twomemo.etree
from slixmpp.exceptions import IqError

CLIENT = "{jabber:client}"
SCE = "{urn:xmpp:sce:1}"
STORE_HINT = "{urn:xmpp:hints}store"


class Legacy:
    """XEP-0384 0.3. The plaintext is the body alone."""

    namespace = "eu.siacs.conversations.axolotl"
    devices_node = f"{namespace}.devicelist"
    backend = oldmemo.Oldmemo
    etree = oldmemo.etree

    def bundle_location(self, device_id):
        """Returns the node and the item's id."""
        return f"{self.namespace}.bundles:{device_id}", "current"

    def bundle_options(self):
        return {}

    async def parse_message(self, element, sender, own_jid, manager):
        return await self.etree.parse_message(element, sender, own_jid, manager)

    def wrap(self, body, sender, to):
        return body.encode()

    def unwrap(self, plaintext, sender, to, is_groupchat):
        return plaintext.decode()


class Version2:
    """XEP-0384 0.8 and later. The plaintext is an XEP-0420 envelope."""

    namespace = "urn:xmpp:omemo:2"
    devices_node = f"{namespace}:devices"
    backend = twomemo.Twomemo
    etree = twomemo.etree

    def bundle_location(self, device_id):
        """Returns the node and the item's id."""
        return f"{self.namespace}:bundles", str(device_id)

    def bundle_options(self):
        return {"pubsub#max_items": "max"}

    async def parse_message(self, element, sender, own_jid, manager):
        return self.etree.parse_message(element, sender)

    def wrap(self, body, sender, to):
        envelope = ET.Element(f"{SCE}envelope")
        content = ET.SubElement(envelope, f"{SCE}content")
        ET.SubElement(content, f"{CLIENT}body").text = body
        ET.SubElement(envelope, f"{SCE}rpad").text = secrets.token_urlsafe(secrets.randbelow(150))
        ET.SubElement(envelope, f"{SCE}from", jid=sender)
        ET.SubElement(envelope, f"{SCE}to", jid=to)
        return ET.tostring(envelope, encoding="unicode").encode()

    def unwrap(self, plaintext, sender, to, is_groupchat):
        """Checks the affixes against XEP-0384 §5.5.1, and returns the body."""
        envelope = ET.fromstring(plaintext)
        if envelope.tag != f"{SCE}envelope":
            raise ValueError(f"the plaintext is {envelope.tag}, not an envelope")
        if envelope.find(f"{SCE}rpad") is None:
            raise ValueError("the envelope has no <rpad/>")
        if is_groupchat and envelope.find(f"{SCE}to") is None:
            raise ValueError("the envelope of a groupchat message has no <to/>")
        for name, expected in (("from", sender), ("to", to)):
            affix = envelope.find(f"{SCE}{name}")
            if affix is not None and affix.get("jid", "").partition("/")[0] != expected:
                raise ValueError(f"the envelope's <{name}/> is {affix.get('jid')}, not {expected}")
        body = envelope.findtext(f"{SCE}content/{CLIENT}body")
        if body is None:
            raise ValueError("the envelope has no body")
        return body


VERSIONS = {"legacy": Legacy(), "2": Version2()}


class MemoryStorage(omemo.Storage):
    def __init__(self):
        super().__init__()
        self.values = {}

    async def _load(self, key):
        return omemo.Just(self.values[key]) if key in self.values else omemo.Nothing()

    async def _store(self, key, value):
        self.values[key] = value

    async def _delete(self, key):
        self.values.pop(key, None)


async def publish(client, node, item_id, payload, options):
    """Publishes an item to a node of the client's account that anybody can read."""
    form = client.plugin["xep_0004"].make_form("submit")
    form.add_field("FORM_TYPE", "hidden", value="http://jabber.org/protocol/pubsub#publish-options")
    form.add_field("pubsub#access_model", value="open")
    for name, value in options.items():
        form.add_field(name, value=value)
    await client.plugin["xep_0060"].publish(client.boundjid.bare, node, item_id, payload, options=form)


async def fetch(client, jid, node, item_id):
    """Returns the item's payload, or None if the node or the item does not exist."""
    try:
        result = await client.plugin["xep_0060"].get_item(jid, node, item_id)
    except IqError as error:
        if error.condition == "item-not-found":
            return None
        raise
    return result.xml.find("{*}pubsub/{*}items/{*}item/*")


def manager_class(client, version):
    """python-omemo calls these methods before it returns the instance, so the class itself must know the client."""

    class Manager(omemo.SessionManager):
        @staticmethod
        async def _upload_bundle(bundle):
            node, item_id = version.bundle_location(bundle.device_id)
            payload = version.etree.serialize_bundle(bundle)
            try:
                await publish(client, node, item_id, payload, version.bundle_options())
            except IqError:
                # ejabberd 23.01 accepts only the access model as a publish option.
                await publish(client, node, item_id, payload, {})

        @staticmethod
        async def _download_bundle(namespace, bare_jid, device_id):
            element = await fetch(client, bare_jid, *version.bundle_location(device_id))
            if element is None:
                raise omemo.BundleNotFound(f"device {device_id} of {bare_jid} has no bundle")
            return version.etree.parse_bundle(element, bare_jid, device_id)

        @staticmethod
        async def _delete_bundle(namespace, device_id):
            await client.plugin["xep_0060"].retract(client.boundjid.bare, *version.bundle_location(device_id))

        @staticmethod
        async def _upload_device_list(namespace, device_list):
            await publish(client, version.devices_node, "current", version.etree.serialize_device_list(device_list), {})

        @staticmethod
        async def _download_device_list(namespace, bare_jid):
            element = await fetch(client, bare_jid, version.devices_node, "current")
            return {} if element is None else version.etree.parse_device_list(element)

        @staticmethod
        async def _send_message(message, bare_jid):
            stanza = client.make_message(bare_jid, mtype="chat")
            stanza.append(version.etree.serialize_message(message))
            stanza.append(ET.Element(STORE_HINT))
            stanza.send()

        async def _evaluate_custom_trust_level(self, device):
            return omemo.TrustLevel.TRUSTED

        async def _make_trust_decision(self, undecided, identifier):
            raise omemo.TrustDecisionFailed("every device is trusted already")

    return Manager


class Device:
    """Keeps its keys in memory, and trusts every device blindly. All JIDs are bare."""

    def __init__(self, client, version, manager):
        self.client = client
        self.jid = client.boundjid.bare
        self.version = version
        self.manager = manager

    @classmethod
    async def create(cls, client, version):
        """Generates keys and publishes them. The client needs the plugins xep_0004 and xep_0060."""
        storage = MemoryStorage()
        manager = await manager_class(client, version).create(
            [version.backend(storage)],
            storage,
            client.boundjid.bare,
            initial_own_label=None,
            undecided_trust_level_name="blind",
        )
        # Until this call, python-omemo defers empty messages and the deletion of used pre-keys.
        await manager.after_history_sync()
        return cls(client, version, manager)

    async def identity(self):
        """Returns the device's id and fingerprint."""
        device, _ = await self.manager.get_own_device_information()
        return device.device_id, "".join(self.manager.format_identity_key(device.identity_key))

    async def encrypt(self, body, to, kind, readers):
        """Returns a message for all devices of the readers, and for the other devices of this account."""
        namespace = self.version.namespace
        for jid in {self.jid, *readers}:
            await self.manager.refresh_device_list(namespace, jid)
        plaintext = self.version.wrap(body, self.jid, to)
        messages, errors = await self.manager.encrypt(frozenset(readers), {namespace: plaintext})
        if errors:
            raise ValueError(f"cannot encrypt for every device: {set(errors)}")

        [message] = messages
        stanza = self.client.make_message(to, "This message is encrypted with OMEMO.", mtype=kind)
        stanza.append(self.version.etree.serialize_message(message))
        stanza.append(ET.Element("{urn:xmpp:eme:0}encryption", namespace=namespace))
        stanza.append(ET.Element(STORE_HINT))
        return stanza

    async def decrypt(self, stanza, sender):
        """Returns the body, or None for an empty message."""
        element = stanza.xml.find(f"{{{self.version.namespace}}}encrypted")
        message = await self.version.parse_message(element, sender, self.jid, self.manager)
        plaintext, _, _ = await self.manager.decrypt(message)
        if plaintext is None:
            return None
        is_groupchat = stanza["type"] == "groupchat"
        to = stanza["from"].bare if is_groupchat else self.jid
        return self.version.unwrap(plaintext, sender, to, is_groupchat)
