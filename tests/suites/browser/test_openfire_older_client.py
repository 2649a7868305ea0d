"""Openfire's REST API through version 0.2.0 of the PyPI client, which sends the plug-in's older JSON shapes."""

import ofrestapi as client
import pytest
from deployment import PASSWORD, SECRET, Server
from ofrestapi import exception


def test_users_and_groups(server: Server) -> None:
    users, groups = client.Users(server.console, SECRET), client.Groups(server.console, SECRET)
    assert users.add_user("romeo", PASSWORD, props={"house": "Montague"}) and users.update_user("romeo", name="R")
    assert users.get_users("rom")["users"][0]["properties"] == [{"key": "house", "value": "Montague"}]
    assert users.add_user_roster_item("romeo", "juliet@localhost")
    assert users.update_user_roster_item("romeo", "juliet@localhost", "J", 3, ["Loves"])
    assert users.get_user_roster("romeo")["rosterItem"][0]["groups"] == ["Loves"]
    assert users.delete_user_roster_item("romeo", "juliet@localhost")
    assert groups.add_group("Verona", "Town") and users.add_user_groups("romeo", ["Verona", "Exiles"])
    assert groups.update_group("Verona", "City") and users.delete_user_groups("romeo", ["Exiles"])
    assert users.get_user_groups("romeo") == {"groupnames": ["Verona"]}
    assert groups.delete_group("Exiles") and groups.get_groups()["groups"][0]["description"] == "City"
    assert users.lock_user("romeo") and users.unlock_user("romeo") and users.delete_user("romeo")
    with pytest.raises(exception.UserNotFoundException):
        users.get_user("romeo")


def test_rooms_sessions_and_properties(server: Server) -> None:
    rooms, sessions, messages, system = (
        it(server.console, SECRET) for it in (client.Muc, client.Sessions, client.Messages, client.System)
    )
    assert rooms.add_room("garden", "Garden", "Green") and rooms.update_room("garden", members=["a@far.example"])
    assert rooms.grant_user_role("garden", "romeo", "admins") and rooms.revoke_user_role("garden", "romeo", "admins")
    (room,) = rooms.get_rooms()["chatRooms"]
    assert room["members"] == ["a@far.example"] and len(room["broadcastPresenceRoles"]) == 3
    assert rooms.get_room_users("garden") == {"participants": []} and rooms.delete_room("garden")
    assert sessions.close_user_sessions("romeo") and sessions.get_user_sessions("romeo") == {"sessions": []}
    assert messages.send_broadcast("Hear ye") and messages.get_unread_messages("romeo@localhost")["count"] == 0
    assert system.update_prop("size", 3) and system.get_prop("size")["value"] == "3" and system.delete_prop("size")
    with pytest.raises(exception.PropertyNotFoundException):
        system.get_prop("size")
