"""The echo bot with xmpppy."""

import sys

import xmpp

jid, password, room = sys.argv[1:]
account = xmpp.JID(jid)
client = xmpp.Client(account.getDomain(), debug=["socket"])


def answer(_, message):
    if message.getBody() != "ping":
        return
    kind = message.getType()
    recipient = room if kind == "groupchat" else message.getFrom()
    client.send(xmpp.Message(recipient, "pong", typ=kind))


if not client.connect():
    sys.exit("cannot connect")
if not client.auth(account.getNode(), password):
    sys.exit("cannot log in")
client.RegisterHandler("message", answer)
client.sendInitPresence()
for contact in client.getRoster().getItems():
    if contact != jid:
        client.send(xmpp.Message(contact, "hi", typ="chat"))
join = xmpp.Presence(f"{room}/romeo")
join.setTag("x", namespace=xmpp.NS_MUC)
client.send(join)
while client.Process(1):
    pass
