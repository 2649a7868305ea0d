"""A component that adds itself to each sender's roster (XEP-0356) and echoes. Arguments: domain, secret, port."""

import asyncio
import sys

from slixmpp import JID, ComponentXMPP


async def main():
    component = ComponentXMPP(sys.argv[1], sys.argv[2], "127.0.0.1", int(sys.argv[3]))
    component.register_plugin("xep_0356")

    async def echo(message):
        privileges, sender = component["xep_0356"], JID(message["from"].bare)
        await privileges.set_roster(sender, {message["to"].bare: {"name": "Bot", "subscription": "none", "groups": []}})
        contacts = (await privileges.get_roster(sender))["roster"]["items"]
        message.reply(f"{message['body']}, with {len(contacts)} contact").send()

    component.add_event_handler("message", echo)
    component.connect()
    await component.disconnected


asyncio.run(main())
