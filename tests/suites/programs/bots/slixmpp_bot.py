"""The echo bot with Debian's slixmpp."""

import sys

import slixmpp

jid, password, room = sys.argv[1:]
client = slixmpp.ClientXMPP(jid, password)
client.register_plugin("xep_0045")


async def start(_):
    await client.get_roster()
    client.send_presence()
    for contact in client.client_roster:
        if contact != jid:
            client.send_message(contact, "hi", mtype="chat")
    await client.plugin["xep_0045"].join_muc_wait(slixmpp.JID(room), "romeo")


def answer(message):
    if message["body"] == "ping":
        message.reply("pong").send()


client.add_event_handler("session_start", start)
client.add_event_handler("message", answer)
client.connect()
client.loop.run_until_complete(client.disconnected)
