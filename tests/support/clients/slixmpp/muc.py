"""The use cases of XEP-0045, one by one, as slixmpp sees them: each in a room of its own that Romeo has made.

    muc.py PORT_OF_ROMEO PORT_OF_JULIET DOMAIN PASSWORD CERTIFICATE

Prints a line for each case, and why it fails where it does. Exits with 0 if none does. Waits for events alone; the only time limits are
those that turn a hang into a failure.
"""

import asyncio
import sys
import traceback

from converse import PATIENCE
from rooms import Occupant, refused

CASES = []


def case(section, what):
    """A use case: the section that it is of, and what the room does."""

    def add(play):
        CASES.append((section, what, play))
        return play

    return add


class Stage:
    """A room, and those who play in it. Romeo owns it."""

    def __init__(self, romeo, juliet, room):
        self.romeo, self.juliet, self.room = romeo, juliet, room

    async def open(self, **config):
        await self.romeo.rooms.join_muc_wait(self.room, "romeo")
        await self.romeo.configure(self.room, **config)

    async def both(self, **config):
        await self.open(**config)
        await self.enter()

    async def enter(self, nick="juliet", **how):
        return await self.juliet.rooms.join_muc_wait(self.room, nick, **how)

    def occupant(self, nick):
        return f"{self.room}/{nick}"

    def say(self, who, body, nick=None):
        kind = "chat" if nick else "groupchat"
        who.send_message(self.occupant(nick) if nick else self.room, body, mtype=kind)

    async def presence(self, who, of, act, kind=None):
        """The presence of an occupant that somebody gets because of something."""
        return await self.event(
            who,
            "groupchat_presence",
            act,
            lambda it: it["from"].full == self.occupant(of) and (kind is None or it["type"] == kind),
        )

    async def event(self, who, name, act, matches=lambda it: True):
        """What somebody gets in this room because of something."""
        come = asyncio.get_running_loop().create_future()

        def take(it):
            if not come.done() and it["from"].bare == self.room and matches(it):
                come.set_result(it)

        with who.event_handler(name, take):
            doing = act()
            if asyncio.iscoroutine(doing) or asyncio.isfuture(doing):
                await doing
            return await asyncio.wait_for(come, PATIENCE)

    async def message_refused(self, who, condition, act):
        error = await self.event(who, "message_error", act)
        assert error["error"]["condition"] == condition, f"{error['error']['condition']} in place of {condition}"


def codes(presence):
    return set(presence["muc"]["status_codes"])


@case("6.1", "the server tells of the service")
async def service(it):
    found = await it.romeo.plugin["xep_0030"].get_items(it.romeo.boundjid.domain)
    assert any(jid == it.room.split("@")[1] for jid, _, _ in found["disco_items"]["items"]), f"{found}"


@case("6.2", "the service says what it is")
async def features(it):
    info = (await it.romeo.plugin["xep_0030"].get_info(it.room.split("@")[1]))["disco_info"]
    assert ("conference", "text") in {identity[:2] for identity in info["identities"]}, f"{info}"
    assert "http://jabber.org/protocol/muc" in info["features"], f"{info}"


@case("6.3", "public rooms are listed, hidden ones are not")
async def listed(it):
    async def is_listed():
        found = await it.juliet.plugin["xep_0030"].get_items(it.room.split("@")[1])
        return any(jid == it.room for jid, _, _ in found["disco_items"]["items"])

    await it.open(publicroom="1")
    assert await is_listed()
    await it.romeo.configure(it.room, publicroom="0")
    assert not await is_listed()


@case("6.4", "a room says how it is configured")
async def information(it):
    await it.open(roomname="Verona", membersonly="1", moderatedroom="1")
    info = (await it.juliet.plugin["xep_0030"].get_info(it.room))["disco_info"]
    assert {"muc_membersonly", "muc_moderated", "muc_unsecured"} <= set(info["features"]), f"{info}"
    assert [identity[3] for identity in info["identities"]] == ["Verona"], f"{info}"


@case("6.5", "occupants know of each other")
async def items(it):
    await it.both()
    found = await it.juliet.plugin["xep_0030"].get_items(it.room)
    assert {jid for jid, _, _ in found["disco_items"]["items"]} == {it.occupant("romeo"), it.occupant("juliet")}


@case("6.6", "who is outside learns nothing of an occupant")
async def outsider(it):
    await it.open()
    await refused("bad-request", it.juliet.plugin["xep_0030"].get_info(it.occupant("romeo")))


@case("6.6", "an occupant learns what another one's client is")
async def client(it):
    await it.both()
    info = await it.juliet.plugin["xep_0030"].get_info(it.occupant("romeo"))
    assert info["disco_info"]["features"], f"{info}"


@case("7.2.2", "who enters hears of the others, and last of themselves")
async def entering(it):
    await it.open()
    own, _, others, _ = await it.enter()
    assert 110 in codes(own) and others[0]["from"].resource == "romeo", f"{own} {others}"


@case("7.2.3", "a room where all see real addresses says so, and shows them")
async def non_anonymous(it):
    await it.open(whois="anyone")
    own, _, others, _ = await it.enter()
    assert 100 in codes(own) and others[0]["muc"]["jid"] == it.romeo.boundjid, f"{own} {others}"


@case("7.2.4", "elsewhere only moderators see them")
async def semi_anonymous(it):
    await it.open(whois="moderators")
    entering = asyncio.ensure_future(it.presence(it.romeo, "juliet", lambda: None))
    _, _, others, _ = await it.enter()
    assert not others[0]["muc"]["jid"].full, f"{others}"
    assert (await entering)["muc"]["jid"] == it.juliet.boundjid


@case("7.2.5", "a password is asked for")
async def password(it):
    await it.open(passwordprotectedroom="1", roomsecret="wherefore")
    await refused("not-authorized", it.enter())
    await refused("not-authorized", it.enter(password="therefore"))
    await it.enter(password="wherefore")


@case("7.2.6", "only members enter a room for members")
async def members_only(it):
    await it.open(membersonly="1")
    await refused("registration-required", it.enter())
    await it.romeo.rooms.set_affiliation(it.room, "member", jid=it.juliet.boundjid.bare)
    own, _, _, _ = await it.enter()
    assert own["muc"]["affiliation"] == "member", f"{own}"


@case("7.2.7", "who is banned stays outside")
async def banned(it):
    await it.open()
    await it.romeo.rooms.set_affiliation(it.room, "outcast", jid=it.juliet.boundjid.bare)
    await refused("forbidden", it.enter())


@case("7.2.8", "a nick is one occupant's")
async def conflict(it):
    await it.open()
    await refused("conflict", it.enter("romeo"))


@case("7.2.9", "a full room lets nobody in but those who look after it")
async def full(it):
    await it.open(maxusers="1")
    await refused("service-unavailable", it.enter())
    await it.romeo.rooms.set_affiliation(it.room, "admin", jid=it.juliet.boundjid.bare)
    await it.enter()


@case("7.2.10", "a room that is not configured yet is locked")
async def locked(it):
    own, _, _, _ = await it.romeo.rooms.join_muc_wait(it.room, "romeo")
    assert 201 in codes(own), f"{own}"
    await refused("item-not-found", it.enter())


@case("7.2.12", "a room says that it keeps what is said")
async def logged(it):
    await it.open(enablelogging="1")
    own, _, _, _ = await it.enter()
    assert 170 in codes(own), f"{own}"


@case("7.2.14", "who enters hears as much of what was said as they ask for")
async def history(it):
    await it.open()
    for body in ("But, soft!", "what light", "through yonder window breaks?"):
        said = lambda it, body=body: it["body"] == body
        await it.event(it.romeo, "groupchat_message", lambda: it.say(it.romeo, body), said)
    _, _, _, heard = await it.enter(maxstanzas=2)
    assert [message["body"] for message in heard] == ["what light", "through yonder window breaks?"], f"{heard}"


@case("7.4", "what is said comes back under the same id")
async def reflected(it):
    await it.both()
    message = it.juliet.make_message(it.room, "Ay me!", mtype="groupchat")
    message["id"] = "ay-me"
    for who in (it.romeo, it.juliet):
        again = message if who is it.romeo else it.juliet.make_message(it.room, "Ay me!", mtype="groupchat")
        again["id"] = "ay-me"
        heard = await it.event(who, "groupchat_message", again.send)
        assert heard["id"] == "ay-me" and heard["from"].resource == "juliet", f"{heard}"


@case("7.4", "who is outside says nothing")
async def outside(it):
    await it.open()
    await it.message_refused(it.juliet, "not-acceptable", lambda: it.say(it.juliet, "Hist! Romeo, hist!"))


@case("7.5", "a private message to nobody comes back")
async def to_nobody(it):
    await it.both()
    await it.message_refused(it.juliet, "item-not-found", lambda: it.say(it.juliet, "Nurse!", "nurse"))


@case("7.6", "a nick changes for all to see")
async def nick(it):
    await it.both()
    change = lambda: it.juliet.rooms.set_self_nick(it.room, "capulet")
    gone = await it.presence(it.romeo, "juliet", change, "unavailable")
    assert 303 in codes(gone) and gone["muc"]["item_nick"] == "capulet", f"{gone}"


@case("7.6", "not to one that somebody has")
async def nick_taken(it):
    await it.both()
    await refused("conflict", it.enter("romeo"))


@case("7.7", "presence changes for all to see")
async def availability(it):
    await it.both()
    away = lambda: it.juliet.send_presence(pto=it.occupant("juliet"), pshow="away", pstatus="to Friar Laurence")
    # Romeo may not have seen her enter yet.
    seen = await it.event(it.romeo, "groupchat_presence", away, lambda seen: seen["show"] == "away")
    assert (seen["from"].resource, seen["status"]) == ("juliet", "to Friar Laurence"), f"{seen}"


@case("7.8.2", "the room passes an invitation on, with what opens it")
async def invitation(it):
    await it.open(passwordprotectedroom="1", roomsecret="wherefore")
    invite = lambda: it.romeo.rooms.invite(it.room, it.juliet.boundjid.bare, "Come")
    invited = await it.event(it.juliet, "groupchat_invite", invite)
    assert invited["muc"]["invite"]["from"] == it.romeo.boundjid.bare, f"{invited}"
    assert invited["muc"].xml.findtext("{http://jabber.org/protocol/muc#user}password") == "wherefore", f"{invited}"


@case("7.8.2", "into a room for members only those invite who make members")
async def may_not_invite(it):
    await it.open(membersonly="1")
    await it.romeo.rooms.set_affiliation(it.room, "member", jid=it.juliet.boundjid.bare)
    await it.enter()
    invite = lambda: it.juliet.rooms.invite(it.room, f"nurse@{it.juliet.boundjid.domain}")
    await it.message_refused(it.juliet, "forbidden", invite)


@case("7.10", "who registers is a member, with a nick")
async def registered(it):
    await it.both()
    form = await it.juliet.plugin["xep_0077"].get_registration(jid=it.room)
    assert "muc#register_roomnick" in form["register"]["form"].get_fields(), f"{form}"
    answer = it.juliet.make_iq_set(ito=it.room)
    fields = answer["register"]["form"]
    fields["type"] = "submit"
    fields.add_field(var="FORM_TYPE", ftype="hidden", value="http://jabber.org/protocol/muc#register")
    fields.add_field(var="muc#register_roomnick", value="capulet")
    await answer.send()
    assert await it.romeo.rooms.get_affiliation_list(it.room, "member") == [it.juliet.boundjid.bare]
    await refused("conflict", it.romeo.rooms.join_muc_wait(it.room, "capulet"))


@case("7.13", "who has no voice asks for it, and the moderators are told")
async def voice_request(it):
    await it.both(moderatedroom="1")
    ask = lambda: it.juliet.rooms.request_voice(it.room, "participant")
    asked = await it.event(it.romeo, "message_xform", ask)
    assert asked["form"].get_values()["muc#roomnick"] == "juliet", f"{asked}"


@case("7.14", "who leaves says why")
async def leaving(it):
    await it.both()
    leave = lambda: it.juliet.rooms.leave_muc(it.room, "juliet", "Parting is such sweet sorrow")
    left = await it.presence(it.romeo, "juliet", leave, "unavailable")
    assert left["status"] == "Parting is such sweet sorrow" and left["muc"]["role"] == "none", f"{left}"


@case("8.1", "the subject is for moderators, unless the room says otherwise")
async def subject(it):
    await it.both(changesubject="0")
    change = lambda: it.juliet.rooms.set_subject(it.room, "The tomb")
    await it.message_refused(it.juliet, "forbidden", change)
    await it.romeo.configure(it.room, changesubject="1")
    told = await it.event(it.romeo, "groupchat_subject", change, lambda told: told["subject"])
    assert (told["from"].resource, told["subject"]) == ("juliet", "The tomb"), f"{told}"


@case("8.2", "a moderator removes somebody")
async def kicked(it):
    await it.both()
    kick = lambda: it.romeo.rooms.set_role(it.room, "juliet", "none", reason="Banished")
    gone = await it.presence(it.juliet, "juliet", kick, "unavailable")
    assert {110, 307} <= codes(gone) and gone["muc"]["role"] == "none", f"{gone}"


@case("8.2", "but nobody of a greater affiliation, and a participant nobody")
async def not_kicked(it):
    await it.both()
    kick = lambda: it.juliet.rooms.set_role(it.room, "romeo", "none")
    await refused("forbidden", kick())
    await it.romeo.rooms.set_role(it.room, "juliet", "moderator")
    await refused("not-allowed", kick())


@case("8.3, 8.4", "voice is given and taken")
async def voice(it):
    await it.both(moderatedroom="1")
    speak = lambda: it.say(it.juliet, "O Romeo, Romeo!")
    await it.message_refused(it.juliet, "forbidden", speak)
    await it.romeo.rooms.set_role(it.room, "juliet", "participant")
    await it.event(it.romeo, "groupchat_message", speak)
    await it.romeo.rooms.set_role(it.room, "juliet", "visitor")
    await it.message_refused(it.juliet, "forbidden", speak)


@case("8.4", "not from those who look after the room")
async def voice_stays(it):
    await it.both()
    await it.romeo.rooms.set_role(it.room, "juliet", "moderator")
    await refused("not-allowed", it.juliet.rooms.set_role(it.room, "romeo", "visitor"))


@case("9.1", "an administrator bans somebody, who is removed")
async def ban(it):
    await it.both()
    act = lambda: it.romeo.rooms.set_affiliation(it.room, "outcast", jid=it.juliet.boundjid.bare)
    gone = await it.presence(it.juliet, "juliet", act, "unavailable")
    assert {110, 301} <= codes(gone) and gone["muc"]["affiliation"] == "outcast", f"{gone}"


@case("9.1", "not an owner, and not themselves")
async def no_ban(it):
    await it.open()
    owner, admin = it.romeo.boundjid.bare, it.juliet.boundjid.bare
    await refused("conflict", it.romeo.rooms.set_affiliation(it.room, "outcast", jid=owner))
    await it.romeo.rooms.set_affiliation(it.room, "admin", jid=admin)
    await refused("not-allowed", it.juliet.rooms.set_affiliation(it.room, "outcast", jid=owner))


@case("9.2", "the list of the banned is for administrators")
async def ban_list(it):
    await it.both()
    outcast = f"tybalt@{it.romeo.boundjid.domain}"
    await it.romeo.rooms.set_affiliation(it.room, "outcast", jid=outcast)
    assert await it.romeo.rooms.get_affiliation_list(it.room, "outcast") == [outcast]
    await refused("forbidden", it.juliet.rooms.get_affiliation_list(it.room, "outcast"))


@case("9.3, 9.4", "who is a member no longer leaves a room for members")
async def member(it):
    await it.open(membersonly="1")
    become = lambda what: it.romeo.rooms.set_affiliation(it.room, what, jid=it.juliet.boundjid.bare)
    await become("member")
    await it.enter()
    gone = await it.presence(it.juliet, "juliet", lambda: become("none"), "unavailable")
    assert {110, 321} <= codes(gone), f"{gone}"


@case("9.6, 9.8", "administrators make moderators, moderators do not")
async def moderator(it):
    await it.both()
    made = await it.presence(it.juliet, "juliet", lambda: it.romeo.rooms.set_role(it.room, "juliet", "moderator"))
    assert made["muc"]["role"] == "moderator", f"{made}"
    assert set(await it.romeo.rooms.get_roles_list(it.room, "moderator")) == {"romeo", "juliet"}
    await refused("forbidden", it.juliet.rooms.set_role(it.room, "juliet", "participant"))


@case("10.1.1", "a room is made by entering it, not by asking")
async def not_there(it):
    await refused("item-not-found", it.romeo.rooms.get_room_config(it.room))


@case("10.1.3", "whoever cancels the form of a new room has none")
async def cancelled(it):
    await it.romeo.rooms.join_muc_wait(it.room, "romeo")
    gone = await it.presence(it.romeo, "romeo", lambda: it.romeo.rooms.cancel_config(it.room), "unavailable")
    assert gone["muc"]["role"] == "none", f"{gone}"
    await refused("item-not-found", it.romeo.rooms.get_room_config(it.room))


@case("10.2", "only owners configure, and all hear of it")
async def configured(it):
    await it.both()
    await refused("forbidden", it.juliet.rooms.get_room_config(it.room))
    change = lambda: it.romeo.configure(it.room, roomname="Mantua")
    told = await it.event(it.juliet, "groupchat_config_status", change)
    assert 104 in codes(told), f"{told}"


@case("10.3, 10.4", "owners make owners, and the last one stays")
async def owners(it):
    await it.both()
    one, other = it.romeo.boundjid.bare, it.juliet.boundjid.bare
    await refused("conflict", it.romeo.rooms.set_affiliation(it.room, "admin", jid=one))
    await it.romeo.rooms.set_affiliation(it.room, "owner", jid=other)
    await it.juliet.rooms.set_affiliation(it.room, "none", jid=one)
    await refused("forbidden", it.romeo.rooms.get_room_config(it.room))


@case("10.9", "an owner ends the room, and says where to meet")
async def destroyed(it):
    await it.both()
    elsewhere = f"mantua@{it.room.split('@')[1]}"
    await refused("forbidden", it.juliet.rooms.destroy(it.room))
    end = lambda: it.romeo.rooms.destroy(it.room, "Exile", elsewhere)
    gone = await it.presence(it.juliet, "juliet", end, "unavailable")
    destroy = gone["muc"].xml.find("{http://jabber.org/protocol/muc#user}destroy")
    assert destroy is not None and destroy.get("jid") == elsewhere, f"{gone}"
    await refused("item-not-found", it.romeo.rooms.get_room_config(it.room))


async def play(ports, domain, password, certificate):
    romeo = Occupant(f"romeo@{domain}/orchard", password, certificate)
    juliet = Occupant(f"juliet@{domain}/balcony", password, certificate)
    for client, port in zip((romeo, juliet), ports):
        client.register_plugin("xep_0077")
        client.see = lambda *what: None
        client.connect("127.0.0.1", int(port))
    await asyncio.wait_for(asyncio.gather(romeo.ready.wait(), juliet.ready.wait()), PATIENCE)
    failed = 0
    for number, (section, what, act) in enumerate(CASES):
        try:
            await asyncio.wait_for(act(Stage(romeo, juliet, f"scene-{number}@rooms.{domain}")), PATIENCE)
            print(f"§{section}: {what}", flush=True)
        except Exception:  # pylint: disable=broad-except
            failed += 1
            print(f"FAILED §{section}: {what}\n{traceback.format_exc()}", flush=True)
    print(f"{len(CASES)} cases, {failed} failed", flush=True)
    await asyncio.gather(romeo.disconnect(), juliet.disconnect())
    return failed


if __name__ == "__main__":
    romeos, juliets, *rest = sys.argv[1:]
    sys.exit(asyncio.run(play((romeos, juliets), *rest)) > 0)
