"""What slixmpp takes the extensions for that a phone beside a desktop needs: copies (XEP-0280), a client that sleeps (XEP-0352), the
archive in pages (XEP-0313, XEP-0059), and messages to somebody who is away (XEP-0160, XEP-0203).

    conform.py PORT_OF_ROMEO PORT_OF_JULIET DOMAIN PASSWORD CERTIFICATE

Juliet's phone is at Romeo's port, her balcony at her own. Exits with 0 if all was seen. Waits for events alone; the only time limit is
the one that turns a hang into a failure.
"""

import asyncio
import sys

from converse import PATIENCE, Client


class Device(Client):
    """A client with those extensions."""

    def __init__(self, jid, password, certificate):
        super().__init__(jid, password, certificate)
        for plugin in ("xep_0199", "xep_0203", "xep_0280", "xep_0313", "xep_0352"):
            self.register_plugin(plugin)
        self.add_event_handler("carbon_received", lambda it: self.see("copy", it["carbon_received"]["body"]))
        self.add_event_handler("carbon_sent", lambda it: self.see("copy", it["carbon_sent"]["body"]))
        self.add_event_handler("presence_available", lambda it: it["status"] and self.see("status", it["status"]))
        self.add_event_handler("message", lambda it: it["delay"]["stamp"] and self.see("late", it["body"]))

    async def all_until(self, *what):
        """What is seen up to this."""
        seen = []
        while what not in seen:
            seen.append(await self.seen.get())
        return seen

    async def archive(self, **options):
        """The bodies in the archive, read in pages of two."""
        pages = self.plugin["xep_0313"].iterate(rsm={"max": 2}, **options)
        return [it["mam_result"]["forwarded"]["stanza"]["body"] async for it in pages]


async def copies(romeo, balcony, phone):
    await phone.plugin["xep_0280"].enable()
    romeo.send_message(balcony.boundjid.full, "Hist!", mtype="chat")
    await phone.wait_for("copy", "Hist!")
    balcony.send_message(romeo.boundjid.full, "My sweet?", mtype="chat")
    await phone.wait_for("copy", "My sweet?")


async def sleep(romeo, balcony, phone):
    phone.plugin["xep_0352"].send_inactive()
    # The answer says that the server has heard it.
    await phone.plugin["xep_0199"].ping()
    for status in ("at the window", "on the balcony"):
        balcony.send_presence(pstatus=status)
        await balcony.wait_for("status", status)
    romeo.send_message(phone.boundjid.full, "Awake?", mtype="chat")
    seen = await phone.all_until("message", romeo.boundjid.full, "Awake?")
    assert [what[1] for what in seen if what[0] == "status"] == ["on the balcony"], f"the phone saw {seen}"
    phone.plugin["xep_0352"].send_active()


async def read_archive(phone):
    messages = ["Hist!", "My sweet?", "Awake?"]
    assert await phone.archive() == messages
    assert await phone.archive(reverse=True) == messages[::-1]


async def be_away(romeo, balcony, phone, come_back):
    romeo.send_presence_subscription(pto=balcony.boundjid.bare, ptype="subscribe")
    await romeo.wait_for("available", phone.boundjid.full)
    for device in (balcony, phone):
        await device.disconnect()
        await romeo.wait_for("unavailable", device.boundjid.full)
    messages = ["Parting", "is such", "sweet sorrow"]
    for body in messages:
        romeo.send_message(balcony.boundjid.bare, body, mtype="chat")
    back = await come_back()
    seen = await back.all_until("late", messages[-1])
    assert [what[1] for what in seen if what[0] == "late"] == messages, f"she saw {seen}"
    return back


async def conform(ports, domain, password, certificate):
    async def login(address, port):
        device = Device(address, password, certificate)
        device.connect("127.0.0.1", int(port))
        await device.ready.wait()
        return device

    romeo = await login(f"romeo@{domain}/orchard", ports[0])
    balcony = await login(f"juliet@{domain}/balcony", ports[1])
    phone = await login(f"juliet@{domain}/phone", ports[0])
    await copies(romeo, balcony, phone)
    await sleep(romeo, balcony, phone)
    await read_archive(phone)
    back = await be_away(romeo, balcony, phone, lambda: login(f"juliet@{domain}/chamber", ports[1]))
    await asyncio.gather(romeo.disconnect(), back.disconnect())


async def main():
    romeos, juliets, domain, password, certificate = sys.argv[1:]
    await asyncio.wait_for(conform((romeos, juliets), domain, password, certificate), PATIENCE)


if __name__ == "__main__":
    asyncio.run(main())
