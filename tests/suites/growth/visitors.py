"""The soak's load: accounts, sessions, guests, rooms and nodes that come and go."""

from clients import ITEM, NODES, ROOMS, pubsub
from rows import HOST, PASSWORD, form, user
from stream import Stream

from xmpp import MUC

# The generated accounts that visitors talk to. They stay.
RESIDENTS = range(10, 30)
LOBBY = f"lobby@{ROOMS}"
NEWS = "news"


class Visitor:
    """A new account with a phone, a room and a node; a guest; and a new session of a resident. No name is used twice.

    The visitor's number decides how each of them ends.
    """

    def __init__(self, deployment, number):
        self.deployment = deployment
        self.number = number
        self.name = f"visitor{number:06}"
        self.account = f"{self.name}@{HOST}"
        self.room = f"room-{self.name}@{ROOMS}"
        self.node = f"node-{self.name}"
        self.has_persistent_room = number % 3 == 0

    def arrive(self):
        self.deployment.call("user.add", account=self.account, password=PASSWORD)
        self.phone = Stream(self.deployment, self.account).bind("phone")
        self.resident = Stream(self.deployment, user(RESIDENTS[self.number % len(RESIDENTS)])).bind(f"for-{self.name}")
        self.guest = Stream(self.deployment).bind(f"guest-{self.name}")
        self.become_contacts()
        self.use_rooms()
        self.use_nodes()
        self.phone.drop()
        self.resident.say(self.account)
        self.phone.resume()
        self.phone.enable_push()
        self.phone.drop()

    def become_contacts(self):
        self.phone.send(f"<presence to='{self.resident.account}' type='subscribe'/>")
        self.resident.wait_for(lambda it: it.get("type") == "subscribe" and it.get("from") == self.account)
        self.resident.send(f"<presence to='{self.account}' type='subscribed'/>")
        self.phone.say(self.resident.account)
        self.guest.say(self.account)
        self.phone.iq(f"<vCard xmlns='vcard-temp'><FN>{self.name}</FN></vCard>")

    def use_rooms(self):
        self.phone.join(self.room, self.name)
        settings = form({"muc#roomconfig_persistentroom": int(self.has_persistent_room)})
        self.phone.iq(f"<query xmlns='{MUC}#owner'>{settings}</query>", self.room)
        self.resident.join(self.room, "resident")
        self.resident.say(self.room, "groupchat")
        self.guest.join(LOBBY, f"guest-{self.name}")
        self.guest.say(LOBBY, "groupchat")

    def use_nodes(self):
        self.phone.iq(pubsub(f"<create node='{self.node}'/>"), NODES)
        self.resident.iq(pubsub(f"<subscribe node='{self.node}' jid='{self.resident.account}'/>"), NODES)
        self.phone.iq(pubsub(f"<publish node='{self.node}'>{ITEM}</publish>"), NODES)
        self.phone.iq(pubsub(f"<subscribe node='{NEWS}' jid='{self.account}'/>"), NODES)
        self.phone.iq(pubsub(f"<publish node='urn:example'>{ITEM}</publish>"))

    def leave(self):
        """The phone sleeps by now."""
        self.resident.say(self.account)
        self.resident.say(self.room, "groupchat")
        self.resident.iq(f"<query xmlns='jabber:iq:roster'><item jid='{self.account}' subscription='remove'/></query>")
        if self.number % 2:
            self.phone.resume()
            self.phone.log_out()
            self.guest.log_out()
            self.resident.drop()
        else:
            self.guest.drop()
            self.resident.log_out()
        if self.has_persistent_room:
            self.deployment.call("room.close", room=self.room)
        self.deployment.call("pubsub.delete", node=self.node)
        self.deployment.call("user.erase" if self.number % 5 == 0 else "user.remove", account=self.account)
