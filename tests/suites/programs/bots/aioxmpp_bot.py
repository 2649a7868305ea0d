"""The echo bot with aioxmpp."""

import asyncio
import sys

import aioxmpp
import aioxmpp.dispatcher


def text_message(kind, text, to=None):
    message = aioxmpp.Message(kind, to=to)
    message.body[None] = text
    return message


def is_ping(message):
    return "ping" in message.body.values()


async def main(jid, password, room_jid):
    client = aioxmpp.PresenceManagedClient(aioxmpp.JID.fromstr(jid), aioxmpp.make_security_layer(password))
    roster = client.summon(aioxmpp.RosterClient)
    rooms = client.summon(aioxmpp.MUCClient)
    dispatcher = client.summon(aioxmpp.dispatcher.SimpleMessageDispatcher)

    def answer(message):
        if is_ping(message):
            client.enqueue(text_message(aioxmpp.MessageType.CHAT, "pong", message.from_))

    def answer_in_room(message, *_, **__):
        if is_ping(message):
            room.send_message(text_message(aioxmpp.MessageType.GROUPCHAT, "pong"))

    dispatcher.register_callback(aioxmpp.MessageType.CHAT, None, answer)
    async with client.connected():
        for contact in roster.items:
            await client.send(text_message(aioxmpp.MessageType.CHAT, "hi", contact))
        room, joined = rooms.join(aioxmpp.JID.fromstr(room_jid), "romeo")
        room.on_message.connect(answer_in_room)
        await joined
        await asyncio.Event().wait()


asyncio.run(main(*sys.argv[1:]))
