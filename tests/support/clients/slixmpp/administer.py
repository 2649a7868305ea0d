"""Juliet administers the rooms of the service by commands (XEP-0050); Romeo may not.

    administer.py PORT_OF_ROMEO PORT_OF_JULIET DOMAIN PASSWORD CERTIFICATE

Exits with 0 if all was seen. Waits for events alone; the only time limit is the one that turns a hang into a failure.
"""

import asyncio
import sys

from converse import PATIENCE
from rooms import Occupant, refused


async def commands(client, service):
    found = await client.plugin["xep_0050"].get_commands(service)
    return {name: node for _, node, name in found["disco_items"]["items"]}


async def carry_out(client, service, node, **fields):
    """A command from its form to its end."""
    asked = await client.plugin["xep_0050"].send_command(service, node)
    assert asked["command"]["status"] == "executing", f"{asked}"
    form = asked["command"]["form"]
    assert set(fields) <= set(form.get_fields()), f"{form}"
    answer = client.plugin["xep_0004"].make_form(ftype="submit")
    for name, value in fields.items():
        answer.add_field(var=name, value=value)
    session = asked["command"]["sessionid"]
    done = await client.plugin["xep_0050"].send_command(service, node, action="complete", payload=answer, sessionid=session)
    assert done["command"]["status"] == "completed", f"{done}"


async def administer(ports, domain, password, certificate):
    romeo = Occupant(f"romeo@{domain}/orchard", password, certificate)
    juliet = Occupant(f"juliet@{domain}/balcony", password, certificate)
    for client, port in zip((romeo, juliet), ports):
        client.register_plugin("xep_0050")
        client.connect("127.0.0.1", int(port))
    await asyncio.gather(romeo.ready.wait(), juliet.ready.wait())
    service, room = f"rooms.{domain}", f"tomb@rooms.{domain}"

    assert not await commands(romeo, service)
    known = await commands(juliet, service)
    await refused("forbidden", romeo.plugin["xep_0050"].send_command(service, known["Create a room"]))

    await carry_out(juliet, service, known["Create a room"], room="tomb", owner=f"romeo@{domain}", name="The tomb")
    await romeo.configure(room, publicroom="0")
    listed = await juliet.plugin["xep_0050"].send_command(service, known["All rooms"])
    assert {"room": room, "name": "The tomb"} in listed["command"]["form"].get_items(), f"{listed}"

    await romeo.rooms.join_muc_wait(room, "romeo")
    await carry_out(juliet, service, known["Destroy a room"], room=room, reason="Dawn")
    await romeo.wait_for("unavailable", "romeo", "none", (110,))
    await refused("item-not-found", romeo.rooms.get_room_config(room))
    await asyncio.gather(romeo.disconnect(), juliet.disconnect())


async def main():
    romeos, juliets, *rest = sys.argv[1:]
    await asyncio.wait_for(administer((romeos, juliets), *rest), PATIENCE)


if __name__ == "__main__":
    asyncio.run(main())
