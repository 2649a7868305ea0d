"""slixmpp behind a blocking interface."""

import asyncio
import ssl
import xml.etree.ElementTree as ET

import slixmpp

TIMEOUT_S = 30
# slixmpp would otherwise load the system's certificates for each client, which takes longer than a login.
UNVERIFIED = ssl._create_unverified_context()
PUBSUB = "http://jabber.org/protocol/pubsub"
MUC = "http://jabber.org/protocol/muc"


class Refused(Exception):
    """A login has failed."""


def wait(awaitable):
    return asyncio.get_event_loop().run_until_complete(asyncio.wait_for(awaitable, TIMEOUT_S))


def text(element, name):
    return element.findtext(f".//{{*}}{name}")


def find_all(element, name):
    return element.findall(f".//{{*}}{name}")


def form(element):
    return {
        it.get("var").split("#")[-1].removeprefix("roomconfig_"): [value.text for value in it.findall("{*}value")]
        for it in find_all(element, "field")
    }


class Client:
    def __init__(self, port, jid, password, mechanism=None):
        self.client = slixmpp.ClientXMPP(jid, password, sasl_mech=mechanism, ssl_context=UNVERIFIED)
        self.received, failures = [], []
        self.client.auto_authorize, self.client.enable_direct_tls = None, False
        self.client.add_filter("in", lambda stanza: self.received.append(stanza.xml) or stanza)
        outcome = asyncio.Queue()
        self.client.add_event_handler("session_start", lambda _: outcome.put_nowait(True))
        self.client.add_event_handler("failed_auth", lambda failure: failures.append(failure["condition"]))
        for event in ("failed_all_auth", "disconnected"):
            self.client.add_event_handler(event, lambda _: outcome.put_nowait(False))
        self.client.connect("127.0.0.1", port)
        if not wait(outcome.get()):
            self.client.abort()
            raise Refused(*failures)

    def iq(self, payload, to=None, kind="get"):
        request = self.client.make_iq(id=self.client.new_id(), ito=to, itype=kind)
        request.append(ET.fromstring(payload))
        try:
            return wait(request.send()).xml
        except slixmpp.exceptions.IqError as error:
            return error.iq.xml

    def exchange(self, stanza):
        """Sends a stanza, and returns all that arrives until the server has handled it."""
        self.received.clear()
        self.client.send_raw(stanza)
        self.iq("<ping xmlns='urn:xmpp:ping'/>", self.client.boundjid.domain)
        return list(self.received)

    def expect(self, is_wanted, count=1):
        async def watch():
            while len(found := [it for it in self.received if is_wanted(it)]) < count:
                await asyncio.sleep(0.02)
            return found

        return wait(watch())

    def reaches(self, recipient):
        """Whether a chat message arrives, or else bounces."""
        token = self.client.new_id()
        self.exchange(f"<message id='{token}' to='{recipient.client.boundjid}' type='chat'><body>hi</body></message>")

        def outcomes():
            return [it for it in self.received + recipient.received if it.get("id") == token]

        self.expect(lambda _: outcomes())
        return outcomes()[0].get("type") != "error"

    def roster(self):
        items = find_all(self.iq("<query xmlns='jabber:iq:roster'/>"), "item")
        return {
            it.get("jid"): (it.get("name"), it.get("subscription"), it.get("ask"), sorted(group.text for group in it))
            for it in items
        }

    def vcard(self, of=None):
        return self.iq("<vCard xmlns='vcard-temp'/>", of)

    def private(self, element):
        return self.iq(f"<query xmlns='jabber:iq:private'>{element}</query>")

    def items(self, node, at=None):
        return self.iq(f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>", at)

    def blocked(self):
        return sorted(it.get("jid") for it in find_all(self.iq("<blocklist xmlns='urn:xmpp:blocking'/>"), "item"))

    def archive(self, of=None):
        self.received.clear()
        assert self.iq("<query xmlns='urn:xmpp:mam:2'/>", of, "set").get("type") == "result"
        return [forwarded for it in self.received for forwarded in find_all(it, "forwarded")]

    def offline(self, count):
        self.exchange("<presence/>")
        return self.expect(lambda it: it.tag.endswith("}message") and text(it, "body") is not None, count)

    def join(self, occupant, password=""):
        """The messages up to the subject, or the error."""
        self.exchange(f"<presence to='{occupant}'><x xmlns='{MUC}'><password>{password}</password></x></presence>")
        self.expect(lambda it: it.get("type") == "error" or it.find("{*}subject") is not None)
        return [it for it in self.received if it.get("type") in ("groupchat", "error")]

    def affiliations(self, room):
        lists = (
            self.iq(f"<query xmlns='{MUC}#admin'><item affiliation='{name}'/></query>", room)
            for name in ("owner", "admin", "member", "outcast")
        )
        return {
            it.get("jid").split("@")[0]: (it.get("affiliation"), it.get("nick"))
            for result in lists
            for it in find_all(result, "item")
        }

    def room_configuration(self, room):
        return form(self.iq(f"<query xmlns='{MUC}#owner'/>", room))
