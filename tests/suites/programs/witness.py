"""The other side of a program's conversation: slixmpp behind a blocking interface."""

import asyncio
import ssl
import threading
import urllib.request
import xml.etree.ElementTree as ET
from xml.sax.saxutils import escape

import slixmpp
from harness import until

TIMEOUT_S = 60
MUC = "http://jabber.org/protocol/muc"


def body_of(stanza):
    return stanza.findtext("{jabber:client}body")


def is_from(stanza, jid):
    """A bare JID also matches each of its resources."""
    sender = stanza.get("from", "")
    return jid in (sender, sender.split("/")[0])


class Witness:
    """Has its own thread, so that it answers requests while the test waits for a program.

    `received` has every element that has arrived, as an ElementTree element. The witness approves subscription requests.
    """

    def __init__(self, jid, password):
        self.jid = jid
        self.password = password
        self.received = []
        self.client = None
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def wait(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(TIMEOUT_S)

    def record(self, stanza):
        self.received.append(stanza.xml)
        return stanza

    def log_in(self, port, ca):
        async def connect():
            context = ssl.create_default_context(cafile=ca)
            self.client = slixmpp.ClientXMPP(self.jid, self.password, ssl_context=context)
            self.client.enable_direct_tls = False
            self.client.auto_subscribe = False
            self.client.add_filter("in", self.record)
            self.client.connect("127.0.0.1", port)
            await self.client.wait_until("session_start", TIMEOUT_S)

        self.wait(connect())
        self.roster()
        self.send("<presence/>")
        self.expect(lambda it: it.tag.endswith("}presence") and is_from(it, self.client.boundjid.full))

    def close(self):
        async def abort():
            if self.client:
                self.client.abort()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self.wait(abort())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
        for element in self.received:
            print(f"{self.jid} received:", ET.tostring(element, encoding="unicode"))

    def send(self, xml):
        self.loop.call_soon_threadsafe(self.client.send_raw, xml)

    def send_message(self, to, body, kind="chat"):
        self.send(f"<message to='{to}' type='{kind}'><body>{escape(body)}</body></message>")

    def iq(self, payload, to=None, kind="get"):
        """Returns the result or the error."""

        async def ask():
            request = self.client.make_iq(id=self.client.new_id(), ito=to, itype=kind)
            request.append(ET.fromstring(payload))
            try:
                response = await request.send()
            except slixmpp.exceptions.IqError as error:
                response = error.iq
            return response.xml

        return self.wait(ask())

    def roster(self):
        """The roster's `<item/>` elements, by JID."""
        result = self.iq("<query xmlns='jabber:iq:roster'/>")
        return {item.get("jid"): item for item in result.findall(".//{*}item")}

    def expect(self, is_wanted):
        """Waits for a matching element, and returns the first. It may have arrived before the call."""
        until(lambda: any(map(is_wanted, self.received)), TIMEOUT_S)
        return next(filter(is_wanted, self.received))

    def expect_message(self, sender, text=""):
        """Waits for a message whose body contains the text."""

        def is_wanted(stanza):
            body = body_of(stanza)
            if body is None or stanza.get("type") == "error":
                return False
            return is_from(stanza, sender) and text in body

        return self.expect(is_wanted)

    def expect_presence(self, sender, kind=None):
        return self.expect(lambda it: it.tag.endswith("}presence") and is_from(it, sender) and it.get("type") == kind)

    def download(self, sender):
        """Waits for a message with a link, and returns the file's content."""
        url = body_of(self.expect_message(sender, "://"))
        # A new context, because each test has another CA in the trust store.
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context())
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        with opener.open(url, timeout=TIMEOUT_S) as response:
            return response.read()

    def join(self, room, nickname):
        self.send(f"<presence to='{room}/{nickname}'><x xmlns='{MUC}'/></presence>")
        return self.expect_presence(f"{room}/{nickname}")

    def create_room(self, room, nickname):
        """Joins a new room, and accepts its default configuration so that others can join."""
        self.join(room, nickname)
        result = self.iq(f"<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>", room, "set")
        assert result.get("type") == "result"
