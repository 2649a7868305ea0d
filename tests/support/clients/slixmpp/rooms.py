"""What slixmpp takes rooms for (XEP-0045, XEP-0249, XEP-0313, XEP-0410, XEP-0421, XEP-0425): Romeo makes one and looks after it, Juliet
enters, talks, and is sent away.

    rooms.py PORT_OF_ROMEO PORT_OF_JULIET DOMAIN PASSWORD CERTIFICATE

Exits with 0 if all was seen. Waits for events alone; the only time limit is the one that turns a hang into a failure.
"""

import asyncio
import sys

from converse import PATIENCE, Client
from slixmpp import JID
from slixmpp.exceptions import IqError, PresenceError


class Occupant(Client):
    """A client that knows rooms."""

    def __init__(self, jid, password, certificate):
        super().__init__(jid, password, certificate)
        for plugin in ("xep_0045", "xep_0199", "xep_0313", "xep_0359", "xep_0421", "xep_0425"):
            self.register_plugin(plugin)
        self.rooms = self.plugin["xep_0045"]
        self.add_event_handler("groupchat_message", lambda it: self.see("said", it["from"].resource, it["body"]))
        self.add_event_handler("groupchat_subject", lambda it: self.see("subject", it["subject"]))
        self.add_event_handler("groupchat_invite", lambda it: self.see("invited", it["from"].bare))
        self.add_event_handler("groupchat_decline", lambda it: self.see("declined", it["muc"]["decline"]["from"].bare))
        self.add_event_handler("groupchat_config_status", lambda it: self.see("configured"))
        self.add_event_handler("moderated_message", lambda it: self.see("taken back", it["retract"]["id"]))
        self.add_event_handler("groupchat_presence", self.see_presence)

    def see_presence(self, presence):
        codes = tuple(sorted(presence["muc"]["status_codes"]))
        self.see(presence["type"], presence["from"].resource, presence["muc"]["role"], codes)

    async def configure(self, room, **fields):
        form = await self.rooms.get_room_config(room)
        answer = self.plugin["xep_0004"].make_form(ftype="submit")
        answer.add_field(var="FORM_TYPE", ftype="hidden", value="http://jabber.org/protocol/muc#roomconfig")
        for name, value in fields.items():
            name = f"muc#roomconfig_{name}"
            assert name in form.get_fields(), f"{name} is not in the form"
            answer.add_field(var=name, value=value)
        await self.rooms.set_room_config(room, answer)


async def refused(condition, what):
    """Somebody is refused, for this reason."""
    try:
        await what
    except (IqError, PresenceError) as error:
        got = error.condition
        assert got == condition, f"{got} in place of {condition}"
    else:
        raise AssertionError(f"nobody was refused with {condition}")


async def enter(romeo, juliet, room):
    own, _, _, _ = await romeo.rooms.join_muc_wait(room, "romeo")
    assert {110, 201} <= set(own["muc"]["status_codes"]), "the room is new"
    await refused("item-not-found", juliet.rooms.join_muc_wait(room, "juliet"))
    await romeo.configure(room, roomname="Verona", changesubject="0")
    romeo.send_message(room, "Hist!", mtype="groupchat")
    await romeo.wait_for("said", "romeo", "Hist!")
    await refused("conflict", juliet.rooms.join_muc_wait(room, "romeo"))
    _, subject, occupants, history = await juliet.rooms.join_muc_wait(room, "juliet", maxstanzas=5)
    assert not subject["subject"] and [it["body"] for it in history] == ["Hist!"], f"{subject} {history}"
    assert [it["from"].resource for it in occupants if it["from"].resource != "juliet"] == ["romeo"], f"{occupants}"


async def talk(romeo, juliet, room):
    juliet.send_message(room, "Romeo!", mtype="groupchat")
    for one in (romeo, juliet):
        await one.wait_for("said", "juliet", "Romeo!")
    romeo.rooms.set_subject(room, "The balcony")
    await juliet.wait_for("subject", "The balcony")
    juliet.send_message(JID(f"{room}/romeo"), "My sweet?", mtype="chat")
    await romeo.wait_for("message", f"{room}/juliet", "My sweet?")
    assert await juliet.rooms.set_self_nick(room, "capulet") == "capulet"
    await romeo.wait_for("available", "capulet", "participant", ())
    archived = [it["mam_result"]["forwarded"]["stanza"]["body"] async for it in juliet.plugin["xep_0313"].iterate(room)]
    assert archived[:2] == ["Hist!", "Romeo!"], f"{archived}"
    await juliet.plugin["xep_0199"].send_ping(JID(f"{room}/capulet"))
    await refused("item-not-found", juliet.plugin["xep_0199"].send_ping(JID(f"{room}/nurse")))


async def moderate(romeo, juliet, room):
    juliet.send_message(room, "Nurse!", mtype="groupchat")
    spoken = asyncio.get_running_loop().create_future()
    with romeo.event_handler("groupchat_message", lambda it: it["body"] == "Nurse!" and spoken.set_result(it)):
        message = await spoken
    assert message["occupant-id"]["id"], "nobody can tell who it was"
    await romeo.plugin["xep_0425"].moderate(room, message["stanza_id"]["id"], "Not so loud")
    await juliet.wait_for("taken back", message["stanza_id"]["id"])
    await romeo.configure(room, moderatedroom="1")
    await romeo.rooms.set_role(room, "capulet", "visitor")
    await juliet.wait_for("available", "capulet", "visitor", (110,))
    asked = asyncio.get_running_loop().create_future()
    with romeo.event_handler("message_xform", asked.set_result):
        juliet.rooms.request_voice(room, "participant")
        form = (await asked)["form"]
    assert form.get_values()["muc#roomnick"] == "capulet", f"{form}"
    await romeo.rooms.set_role(room, "capulet", "participant")
    await juliet.wait_for("available", "capulet", "participant", (110,))
    assert await romeo.rooms.get_roles_list(room, "participant") == ["capulet"]


async def close(romeo, juliet, room):
    await romeo.rooms.set_role(room, "capulet", "none", reason="Banished")
    await juliet.wait_for("unavailable", "capulet", "none", (110, 307))
    await romeo.configure(room, membersonly="1", moderatedroom="0")
    await refused("registration-required", juliet.rooms.join_muc_wait(room, "juliet"))
    # It takes itself to be in a room until it leaves, and hears no invitation there.
    juliet.rooms.leave_muc(room, "juliet")
    romeo.rooms.invite(room, juliet.boundjid.bare, "Come")
    await juliet.wait_for("invited", room.bare)
    await juliet.rooms.join_muc_wait(room, "juliet")
    assert await romeo.rooms.get_affiliation_list(room, "member") == [JID(juliet.boundjid.bare)]
    await romeo.rooms.set_affiliation(room, "outcast", jid=juliet.boundjid.bare)
    await juliet.wait_for("unavailable", "juliet", "none", (110, 301))
    await refused("forbidden", juliet.rooms.join_muc_wait(room, "juliet"))
    await refused("forbidden", juliet.rooms.destroy(room))
    await romeo.rooms.destroy(room, "Parting")
    await refused("item-not-found", romeo.rooms.get_room_config(room))


async def live(ports, domain, password, certificate):
    romeo = Occupant(f"romeo@{domain}/orchard", password, certificate)
    juliet = Occupant(f"juliet@{domain}/balcony", password, certificate)
    for client, port in zip((romeo, juliet), ports):
        client.connect("127.0.0.1", int(port))
    await asyncio.gather(romeo.ready.wait(), juliet.ready.wait())
    room = JID(f"verona@rooms.{domain}")
    for scene in (enter, talk, moderate, close):
        print(f"== {scene.__name__}", flush=True)
        await scene(romeo, juliet, room)
    await asyncio.gather(romeo.disconnect(), juliet.disconnect())


async def main():
    romeos, juliets, domain, password, certificate = sys.argv[1:]
    await asyncio.wait_for(live((romeos, juliets), domain, password, certificate), PATIENCE)


if __name__ == "__main__":
    asyncio.run(main())
